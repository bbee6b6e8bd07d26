"""The text that a run stores of a YAML file that it has loaded."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from math import inf
from pathlib import Path

import yaml

from ha.spec import parse
from ha.spec.foreign import kind
from ha.spec.foreign.fields import api_group
from ha.spec.kubernetes.haproxy import stored_haproxy
from ha.spec.kubernetes.keepalived import stored_keepalived
from ha.spec.problems import SpecError

_CONFIGURATIONS = {"load_balancer": stored_haproxy, "virtual_ip": stored_keepalived}


def stored_document(path: Path) -> str:
    """Return the fields without comments. Of another tool's configuration, only the applied settings remain."""
    text = parse.read_text(path)
    document = parse.only_document(path, parse.parse_text(path, text))
    if api_group(document) in kind.API_GROUPS:
        return kind.stored_cluster(path, document)
    roots = list(yaml.compose_all(text, yaml.SafeLoader))
    configurations = [configuration for root in roots for configuration in _inline_configurations(root)]
    if not configurations and "#" not in text:
        return text
    for node, store in configurations:
        node.style = "|"
        try:
            node.value = store(node.value)
        except SpecError:
            node.value = "# Not stored here, because it has parameters.\n"
    return str(yaml.serialize_all(roots, Dumper=yaml.SafeDumper, width=inf, allow_unicode=True))


def _inline_configurations(
    node: yaml.Node, store: Callable[[str], str] | None = None
) -> Iterator[tuple[yaml.ScalarNode, Callable[[str], str]]]:
    """Yield each text of several lines below a field of `_CONFIGURATIONS`, with the function for it."""
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            of_field = _CONFIGURATIONS.get(key.value) if isinstance(value, yaml.MappingNode) else None
            yield from _inline_configurations(value, of_field or store)
    elif isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _inline_configurations(item, store)
    elif isinstance(node, yaml.ScalarNode) and store is not None and "\n" in node.value:
        yield node, store
