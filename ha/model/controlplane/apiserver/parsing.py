"""Parses JSON and YAML from clients, with a limit on nesting.

The code that handles objects is recursive. Without the limit, deep YAML would even overflow the stack of the C parser.
"""

from __future__ import annotations

from contextlib import suppress

import orjson
import yaml

from ha.model.kube import errors

DEPTH_MAX = 100
_TOO_DEEP = f"exceeded max depth of {DEPTH_MAX}"


def limit_depth(value: object) -> object:
    """Return a decoded value. Raises ApiError (400) if it is nested too deeply."""
    level = [value]
    for _ in range(DEPTH_MAX):
        members = (item.values() if isinstance(item, dict) else item for item in level if isinstance(item, dict | list))
        if not (level := [inner for items in members for inner in items]):
            return value
    raise errors.bad_request(_TOO_DEEP)


def parse_json(body: bytes) -> object:
    """Raises JSONDecodeError, ApiError (400)."""
    value: object = orjson.loads(body)
    return value if body.count(b"{") + body.count(b"[") < DEPTH_MAX else limit_depth(value)


def parse_yaml(body: bytes) -> object:
    """Raises ApiError (400). Nearly all clients send JSON, which is faster to parse."""
    with suppress(orjson.JSONDecodeError):
        return parse_json(body)
    try:
        depth = 0
        for event in yaml.parse(body, _Loader):
            depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
            if depth >= DEPTH_MAX:
                raise errors.bad_request(_TOO_DEEP)
            if isinstance(event, yaml.AliasEvent):
                raise errors.bad_request("error decoding YAML: aliases are not supported")
        decoded = yaml.load(body, _Loader)  # noqa: S506  (a safe loader)
        return orjson.loads(orjson.dumps(decoded, option=orjson.OPT_NON_STR_KEYS))
    except (yaml.YAMLError, AttributeError, LookupError, TypeError, ValueError) as error:  # as for "!!bool x"
        raise errors.bad_request(f"error decoding YAML: {error}") from error


class _Loader(yaml.CSafeLoader):
    """Loads only the types that JSON has. So a date stays a string."""

    yaml_implicit_resolvers = {  # noqa: RUF012  (declared by the base class)
        first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:timestamp"]
        for first, resolvers in yaml.CSafeLoader.yaml_implicit_resolvers.items()
    }
