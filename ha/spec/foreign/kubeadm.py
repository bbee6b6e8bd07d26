"""Carries a configuration of kubeadm over to a Topology.

A setting that has a field in the topology becomes that field, which the model applies too. Another flag is carried
over only if it is known to tune its program, and only with a plain value. So no address or path of the user's
cluster reaches a program, whatever flags future versions add.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from ha.spec.durations import EXAMPLES, format_duration, parse_duration
from ha.spec.foreign.draft import Draft
from ha.spec.foreign.fields import api_group, child, items, text, valid_name
from ha.spec.foreign.settings import Setting
from ha.spec.parse import Node
from ha.spec.timings import UPSTREAM

NAME = "kubeadm"
API_GROUPS = ("kubeadm.k8s.io",)

_VERSIONS = ("v1beta1", "v1beta2", "v1beta3", "v1beta4")
"""They agree in all fields that are read."""
_CLUSTER = "ClusterConfiguration"
_ETCD = f"{_CLUSTER}.etcd.local.extraArgs"
_API = f"{_CLUSTER}.apiServer.extraArgs"
_MANAGER = f"{_CLUSTER}.controllerManager.extraArgs"
_SCHEDULER = f"{_CLUSTER}.scheduler.extraArgs"
_TIMINGS = (
    (f"{_ETCD}.heartbeat-interval", "etcd_heartbeat", "ms"),
    (f"{_ETCD}.election-timeout", "etcd_election", "ms"),
    (f"{_MANAGER}.node-monitor-period", "node_monitor_period", ""),
    (f"{_MANAGER}.node-monitor-grace-period", "node_monitor_grace", ""),
)
"""The setting, its timing, and its unit if it is a bare number."""
_LEASE = {
    "leader-elect-lease-duration": "lease_duration",
    "leader-elect-renew-deadline": "lease_renew_deadline",
    "leader-elect-retry-period": "lease_retry_period",
}
_SERVING = r"v|profiling|contention-profiling|http2-max-streams-per-connection"
_CANDIDATE = rf"{_SERVING}|leader-elect|{'|'.join(_LEASE)}|kube-api-(qps|burst)"
_TUNING = {
    _ETCD: r"pre-vote|strict-reconfig-check|initial-election-tick-advance|unsafe-no-fsync|metrics|backend-b.*"
    r"|auto-compaction-(mode|retention)|max-(snapshots|wals|txn-ops|request-bytes|concurrent-streams)"
    r"|grpc-keepalive-.*|raft-(read|write)-timeout|experimental-(initial-corrupt-check|corrupt-check-time|compact.*"
    r"|watch-progress-notify-interval|enable-lease-checkpoint.*|stop-grpc-service-on-defrag)",
    _API: rf"{_SERVING}|goaway-chance|shutdown-.*|livez-grace-period|max-(mutating-)?requests-inflight|watch-cache"
    r"|(min-)?request-timeout|etcd-.*-(timeout|interval|period)|enable-priority-and-fairness|event-ttl"
    r"|delete-collection-workers|lease-reuse-duration-seconds|storage-initialization-timeout"
    r"|default-not-ready-toleration-seconds",
    _MANAGER: rf"{_CANDIDATE}|concurrent-.*-syncs|(secondary-)?node-eviction-rate|node-startup-grace-period"
    r"|(large-cluster-size|unhealthy-zone|terminated-pod-gc)-threshold|min-resync-period|controller-start-interval"
    r"|endpoint(slice)?-updates-batch-period",
    _SCHEDULER: _CANDIDATE,
}
_FLAG_FIELDS = {
    _ETCD: "etcd.extra_args",
    _API: "control_plane.extra_args.kube-apiserver",
    _MANAGER: "control_plane.extra_args.kube-controller-manager",
    _SCHEDULER: "control_plane.extra_args.kube-scheduler",
}
_NUMBER = r"(?:[0-9]{1,15}(?:\.[0-9]+)?|\.[0-9]+)"
_WORDS = ("true", "false", "periodic", "revision", "basic", "extensive", "array", "map")
_PLAIN = re.compile(rf"(?i:t|f|{'|'.join(_WORDS)})|-?{_NUMBER}|(?:{_NUMBER}(?:[num]?s|m|h))+")
_REASONS = {
    f"{_CLUSTER}.kubernetesVersion": "--real runs the installed version",
    f"{_CLUSTER}.controlPlaneEndpoint": "ha chooses all addresses",
    **{f"{one}.feature-gates": "they depend on the version" for one in (_ETCD, _API, _MANAGER, _SCHEDULER)},
}


def nearest_file(path: Path, documents: Sequence[Node]) -> str:
    """Return the Topology that ``ha init --from`` writes. Raises SpecError."""
    draft = Draft()
    for document in documents:
        add_document(draft, path, document)
    name = draft.settings.take(f"{_CLUSTER}.clusterName")
    carry_over(draft)
    return "# `ha init --from FILE` writes it.\n" + draft.file(valid_name(name.text if name else "", path)).rstrip()


def add_document(draft: Draft, path: Path, document: Node) -> None:
    """Add the settings of one document. Raises SpecError."""
    version = child(document, "apiVersion")
    if version and api_group(document) in API_GROUPS and text(version).partition("/")[2] not in _VERSIONS:
        raise Setting(path, version.line, "apiVersion", version).error("v1beta3 or v1beta4; see kubeadm config migrate")
    if not (kind := text(document, "kind")):
        raise Setting(path, document.line, "", document).error(f"a document with a kind, such as {_CLUSTER}")
    draft.settings.add(path, kind, document)


def carry_over(draft: Draft, *, has_front: bool = False) -> None:
    """Take all settings that have a place in the topology. Raises SpecError."""
    settings = draft.settings
    if "control-plane" not in draft.counts and (found := settings.take(f"{_API}.apiserver-count")):
        draft.count("control-plane", _whole(found), found)
    _members(draft)
    is_shared = settings.text(f"{_CLUSTER}.controlPlaneEndpoint") or settings.below("JoinConfiguration.controlPlane")
    draft.assume("control-plane", 3 if is_shared or has_front else 1)
    draft.assume("worker", 2)
    if draft.counts["control-plane"] > 1 and not has_front:
        draft.assumptions.append("One load balancer, as in kubeadm's guide. For kube-vip, set load_balancer.placement.")
    for flag, field in (("quota-backend-bytes", "quota"), ("snapshot-count", "snapshot_count")):
        if (found := settings.take(f"{_ETCD}.{flag}")) and (number := _whole(found)):  # 0 is etcd's default
            draft.set(f"etcd.{field}", number, found)
    _control_plane_timings(draft)
    _node_timings(draft)
    implied = {_API: _toleration(draft)}
    for component, field in _FLAG_FIELDS.items():
        if flags := [*implied.get(component, ()), *_tuning_flags(draft, component)]:
            draft.set(field, flags)
    for key, reason in _REASONS.items():
        if found := settings.take(key):
            settings.leave_out(found, reason)


def _members(draft: Draft) -> None:
    settings = draft.settings
    if external := settings.below(f"{_CLUSTER}.etcd.external"):
        endpoints = external.get("endpoints") or next(iter(external.values()))
        if not (urls := set(map(text, items(endpoints.value)))):
            raise endpoints.error("etcd.external with a list of endpoints")
        settings.take(endpoints.key)
        for unused in settings.below(f"{_CLUSTER}.etcd.local").values():
            settings.leave_out(unused, "etcd is external")
        _place_members(draft, urls, endpoints)
        draft.assumptions.append("etcd has its default flags. Add yours as etcd.extra_args.")
    elif "," in settings.text(key := f"{_API}.etcd-servers") and (servers := settings.take(key)):
        draft.count("control-plane", servers.text.count(",") + 1, servers)
        draft.set("control_plane.etcd_servers", "every-member")
    elif (peers := settings.below(_ETCD).get("initial-cluster")) and "," in peers.text:
        draft.count("control-plane", len({peer.partition("=")[0] for peer in peers.text.split(",")}), peers)


def _place_members(draft: Draft, urls: set[str], endpoints: Setting) -> None:
    """Kubespray declares its etcd as external, even if the members run on the control planes.

    Its ConfigMap names those only in certSANs. That is the last resort, because some people list all machines there.
    """
    hosts = {re.sub(r"^\w+://|:[0-9]+/?$|[][]", "", url) for url in urls}
    known = {*draft.api_hosts, draft.settings.text("InitConfiguration.localAPIEndpoint.advertiseAddress")} - {""}
    if not known and (names := draft.settings.below(f"{_CLUSTER}.apiServer").get("certSANs")):
        known = hosts if len(hosts) > 1 and hosts <= set(map(text, items(names.value))) else set()
    if hosts <= {"127.0.0.1", "::1", "localhost"}:
        draft.assumptions.append("Each control plane runs a member, because etcd's endpoint is local.")
    elif hosts & known and draft.count("control-plane", len(urls), endpoints) == len(urls):
        draft.set("control_plane.etcd_servers", "every-member")
        draft.assumptions.append("Each member runs on a control plane, because API servers and etcd share an address.")
    else:
        draft.set("etcd.topology", "external")
        draft.count("etcd", len(urls), endpoints)
        draft.assumptions.append("Each endpoint of etcd is one member, which shares no machine with a control plane.")


def _control_plane_timings(draft: Draft) -> None:
    settings = draft.settings
    for key, timing, unit in _TIMINGS:
        if found := settings.take(key):
            _set_timing(draft, timing, _seconds(found, unit), found)
    rate = settings.text(key := f"{_MANAGER}.node-eviction-rate")
    if re.fullmatch(_NUMBER, rate) and float(rate) > 1e-6 and (found := settings.take(key)):
        _set_timing(draft, "node_eviction_period", 1 / float(rate), found)
    manager, scheduler = (
        {name: getattr(UPSTREAM, timing) for name, timing in _LEASE.items()}
        | {name: _seconds(found) for name, found in settings.below(one).items() if name in _LEASE}
        for one in (_MANAGER, _SCHEDULER)
    )
    if manager == scheduler:  # a timing holds for both; otherwise they stay flags
        for name, value_s in manager.items():
            for found in filter(None, [settings.take(f"{one}.{name}") for one in (_MANAGER, _SCHEDULER)]):
                _set_timing(draft, _LEASE[name], value_s, found)


def _node_timings(draft: Draft) -> None:
    """In these documents, zero stands for the default."""
    mode = draft.settings.text("KubeProxyConfiguration.mode") or "iptables"
    for key, timing, unit in (
        ("KubeletConfiguration.nodeStatusUpdateFrequency", "node_status_update", ""),
        ("KubeletConfiguration.nodeLeaseDurationSeconds", "node_lease_duration", "s"),
        (f"KubeProxyConfiguration.{mode}.minSyncPeriod", "proxy_min_sync", ""),
    ):
        if (found := draft.settings.take(key)) and (value_s := _seconds(found, unit)):
            _set_timing(draft, timing, value_s, found)
            if timing == "node_lease_duration":
                _set_timing(draft, "node_lease_renew", value_s / 4, found)


def _toleration(draft: Draft) -> list[str]:
    """One timing sets both tolerations. Return the flag that keeps the other one, if it differs."""
    if (unreachable := draft.settings.take(f"{_API}.default-unreachable-toleration-seconds")) is None:
        return []
    _set_timing(draft, "pod_eviction_toleration", _whole(unreachable), unreachable)
    not_ready = draft.settings.take(f"{_API}.default-not-ready-toleration-seconds")
    other_s = _whole(not_ready) if not_ready else round(UPSTREAM.pod_eviction_toleration)
    return [] if other_s == _whole(unreachable) else [f"--default-not-ready-toleration-seconds={other_s}"]


def _tuning_flags(draft: Draft, component: str) -> list[str]:
    flags = []
    for name, setting in draft.settings.below(component).items():
        if re.fullmatch(r"[-a-z0-9]+", name) and re.fullmatch(_TUNING[component], name):
            if not _PLAIN.fullmatch(setting.text):
                raise setting.error(f"a number, a duration, or one of {', '.join(_WORDS)}")
            flags.append(f"--{name}={setting.text}")
            draft.settings.take(setting.key)
    return flags


def _set_timing(draft: Draft, timing: str, value_s: float, origin: Setting) -> None:
    draft.set(f"timings.{timing}", format_duration(value_s), origin)


def _whole(setting: Setting) -> int:
    if not re.fullmatch(r"[0-9]{1,15}", setting.text):
        raise setting.error("a whole number")
    return int(setting.text)


def _seconds(setting: Setting, unit: str = "") -> float:
    try:
        return parse_duration(f"{_whole(setting)}{unit}" if unit else setting.text)
    except ValueError:
        raise setting.error(f"a duration such as {EXAMPLES}") from None
