"""How the response of a node is compared with a probe."""

import pytest

from ha.custom.probes import match
from ha.spec.custom.system import Probe


@pytest.mark.parametrize(
    ("fields", "response", "passes"),
    [
        ({}, b"", True),
        ({"equals": "imok"}, b" imok\r\n", True),
        ({"equals": "imok"}, b"imok?", False),
        ({"equals": ""}, b"text", False),
        ({"contains": "master"}, b"*3\r\n$6\r\nmaster\xff", True),
        ({"contains": "master"}, b"slave", False),
        ({"pointer": "/a"}, b'{"a": true}', True),
        ({"pointer": "/a"}, b'{"a": false}', False),
        ({"pointer": "/a"}, b'{"a": "follower"}', False),
        ({"pointer": "/a"}, b"{}", False),
        ({"pointer": "/a"}, b"<html>", False),
        ({"pointer": "/a"}, b'{"a": "\xff"}', False),
        ({"pointer": "/a"}, b"[" * 100_000, False),
        ({"pointer": ""}, b"true", True),
        ({"pointer": "/a~1b/1/~01", "equals": "7"}, b'{"a/b": [0, {"~1": 7}]}', True),
        ({"pointer": "/-1"}, b"[true]", False),
        ({"pointer": "/1"}, b"[true]", False),
        ({"pointer": "/a/0", "equals": "t"}, b'{"a": "text"}', False),
        ({"pointer": "/a", "contains": "lead"}, b'{"a": "leader"}', True),
        ({"pointer": "/a", "contains": "lead"}, b'{"a": "no", "leader": 1}', False),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_response_passes_only_if_it_matches(fields, response, passes):
    result = match(Probe(tcp=1, **fields), response)
    assert result.passed is passes
    assert bool(result.reason) is not passes
