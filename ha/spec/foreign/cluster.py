"""Puts one Topology together from the files of a cluster. The content of a file shows which tool it belongs to."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from posixpath import relpath

from ha.spec import parse
from ha.spec.foreign import kind, kubeadm
from ha.spec.foreign.draft import Draft
from ha.spec.foreign.fields import api_group, child, items, text
from ha.spec.foreign.settings import Setting
from ha.spec.kubernetes.config_lines import Named, read_config
from ha.spec.kubernetes.haproxy import HaproxyFile, read_haproxy
from ha.spec.kubernetes.keepalived import KeepalivedFile, read_keepalived
from ha.spec.parse import Node
from ha.spec.problems import ROOT, Problem, SpecError

_ALLOWED = "a file of kubeadm, kind, HAProxy or keepalived"
_GROUPS = (*kubeadm.API_GROUPS, "kubelet.config.k8s.io", "kubeproxy.config.k8s.io")
_YAML = re.compile(r"""(?m)^[ \t]*["']?apiVersion["']?\s*:""")
_KEEPALIVED = re.compile(r"(?m)^[ \t]*(vrrp_instance|vrrp_script|global_defs|virtual_server)[\s{]")
_HAPROXY = re.compile(r"(?m)^[ \t]*(global|defaults|frontend|backend|listen)\s")


def read_cluster(paths: Sequence[Path], directory: Path) -> Draft:
    """`directory`: where the topology will be. Raises SpecError."""
    draft = Draft()
    texts = {path: read_config(path) for path in paths}
    configs = [path for path in texts if not _YAML.search(texts[path])]  # a ConfigMap may contain their sections
    routers = {path: read_keepalived(texts[path], str(path)) for path in configs if _KEEPALIVED.search(texts[path])}
    balancers = [path for path in configs if path not in routers and _HAPROXY.search(texts[path])]
    if balancers[1:]:
        raise _unusable(balancers[1], 1, f"{balancers[0]} configures HAProxy too", "one file for all load balancers")
    for path in texts:
        if path not in (*routers, *balancers):
            _add_yaml(draft, path)  # it also reports a file of no known tool
    if balancers:
        _add_haproxy(draft, balancers[0], texts[balancers[0]], directory)
    if routers:
        _add_keepalived(draft, routers, directory)
        if not balancers:
            draft.assumptions.append("They run HAProxy as in kubeadm's guide. Add your haproxy.cfg if you have one.")
    kubeadm.carry_over(draft, has_front=bool(balancers or routers))
    return draft


def _unusable(path: Path, line: int, message: str, allowed: str = _ALLOWED) -> SpecError:
    return SpecError([Problem(file=str(path), field=ROOT, line=line, message=message, allowed=allowed)])


def _add_haproxy(draft: Draft, path: Path, config: str, directory: Path) -> None:
    found = read_haproxy(config, str(path))
    draft.api_hosts = found.hosts
    draft.assumptions.append(f"The API servers are those of the proxy at {path}:{found.backend.line}.")
    draft.set("load_balancer.config", relpath(path.resolve(), directory.resolve()))
    if draft.counts.setdefault("control-plane", len(found.servers)) != len(found.servers):
        draft.assumptions.append(f"The control planes are those of kind. {path} lists {len(found.servers)}.")
    draft.counts["load-balancer"] = 1
    _list_unapplied(draft, path, found)


def _add_keepalived(draft: Draft, files: Mapping[Path, KeepalivedFile], directory: Path) -> None:
    """`files`: that of the first load balancer, or of each."""
    paths = list(files)
    first, *peers = (relpath(path.resolve(), directory.resolve()) for path in paths)
    draft.set("virtual_ip.config", first)
    if peers:
        origin = Setting(paths[-1], 1, "vrrp_instance", parse.Mapping({}, 1))
        draft.set("virtual_ip.peer_configs", peers, origin)
    draft.counts["load-balancer"] = count = 1 + (len(peers) or files[paths[0]].peers or 1)
    draft.assumptions.append(f"load-balancer nodes: {count}. They share no machine with a control plane.")
    for path, found in files.items():
        _list_unapplied(draft, path, found, found.scripts)


def _list_unapplied(
    draft: Draft, path: Path, found: HaproxyFile | KeepalivedFile, scripts: Sequence[Named] = ()
) -> None:
    reasons = {"": found.left_out, "only --real applies it": found.unmodelled, "a built-in check replaces it": scripts}
    for reason, settings in reasons.items():
        draft.unapplied += [Problem(file=str(path), line=line, field=name, message=reason) for line, name in settings]


def _add_yaml(draft: Draft, path: Path) -> None:
    documents = []
    for document in parse.parse_all(path):
        stored = child(document, "data", "ClusterConfiguration")  # the ConfigMap kubeadm-config
        documents += _embedded(path, stored) if stored else [document]
    if not documents:
        raise _unusable(path, 1, "the file is empty")
    if not any(api_group(one) in (*_GROUPS, *kind.API_GROUPS) for one in documents):
        version = child(documents[0], "apiVersion")
        found = f"the apiVersion {version}" if version else "no apiVersion, and no section of HAProxy or keepalived"
        raise _unusable(path, (version or documents[0]).line, f"found {found}")
    for document in documents:
        if api_group(document) in kind.API_GROUPS:
            _add_kind(draft, path, document)
        else:
            kubeadm.add_document(draft, path, document)


def _embedded(path: Path, node: Node) -> list[Node]:
    """Return the documents in a text. Their lines are right for a block, which begins below its ``|``."""
    if not isinstance(node, parse.Scalar):
        raise _unusable(path, node.line, f"found {node}", "YAML as a block of text, after a |")
    return parse.parse_text(path, "\n" * node.line + node.text)


def _add_kind(draft: Draft, path: Path, cluster: Node) -> None:
    """Only the first control plane runs ``kubeadm init``, so only its patches configure the whole cluster."""
    if draft.counts:
        raise _unusable(path, cluster.line, "found a second cluster of kind", "one")
    roles, _ = kind.read_nodes(path, cluster)
    nodes = Setting(path, cluster.line, "nodes", child(cluster, "nodes") or cluster)
    for role in dict.fromkeys(("control-plane", *roles)):
        draft.count(role, roles[role], nodes)
    draft.counts.setdefault("worker", 0)
    parts = {f"Cluster.nodes[{i}]": node for i, node in enumerate(items(cluster, "nodes"))}
    first = next((key for key, node in parts.items() if text(node, "role") != "worker"), None)
    for key, node in {"Cluster": cluster, **parts}.items():
        draft.settings.add(path, key, node)
        draft.settings.take("Cluster.nodes" if node is cluster else f"{key}.role")
        for patch in items(node, "kubeadmConfigPatches") if key in ("Cluster", first) else []:
            draft.settings.take(f"{key}.kubeadmConfigPatches")
            for document in _embedded(path, patch):
                draft.settings.add(path, text(document, "kind") or f"{key}.kubeadmConfigPatches[]", document)
