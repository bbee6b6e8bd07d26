"""Sets of fields and their text, and merges of lists."""

from typing import Any

import pytest

from ha.model.kube.kinds import POD, SERVICE
from ha.model.kube.schemas import schema_of
from ha.model.kube.structured_merge import (
    add_parents,
    compare,
    decode_fields,
    encode_fields,
    fields_of,
    format_path,
    merge,
    remove,
)

SCHEMA = schema_of(POD)
CONTAINER = 'k:{"name":"web"}'
WEB = ("f:spec", "f:containers", CONTAINER)


def pod(*names: str, **spec: Any) -> dict[str, Any]:
    return {"spec": {"containers": [{"name": name} for name in names], **spec}}


def names_of(value: Any) -> list[str]:
    return [container["name"] for container in value["spec"]["containers"]]


def test_fields_end_at_atomic_values() -> None:
    value = {
        "metadata": {"labels": {"app": "web"}, "finalizers": ["x/y"]},
        "spec": {"nodeSelector": {"disk": "ssd"}, "securityContext": {}, "tolerations": [{"key": "a"}]},
    }
    assert encode_fields(fields_of(value, SCHEMA)) == {
        "f:metadata": {"f:labels": {"f:app": {}}, "f:finalizers": {'v:"x/y"': {}}},
        "f:spec": {"f:nodeSelector": {}, "f:securityContext": {}, "f:tolerations": {}},
    }


def test_key_of_an_item_has_defaults() -> None:
    found = fields_of({"spec": {"ports": [{"port": 80}]}}, schema_of(SERVICE))
    assert ("f:spec", "f:ports", 'k:{"port":80,"protocol":"TCP"}') in found


def test_text_of_a_set_is_reversible() -> None:
    fields = fields_of(pod("web"), SCHEMA)
    tree = encode_fields(fields)
    assert tree == {"f:spec": {"f:containers": {CONTAINER: {".": {}, "f:name": {}}}}}
    assert decode_fields(tree) == fields
    assert decode_fields({}) == frozenset()


@pytest.mark.parametrize("tree", [[], {"spec": {}}, {"f:spec": 1}, {"k:1": {}}, {"k:{": {}}, {"v:x": {}}])
def test_invalid_text_of_a_set(tree: object) -> None:
    with pytest.raises(ValueError, match=r"path element|expected an object|unexpected"):
        decode_fields(tree)


def test_path_for_people() -> None:
    assert format_path((*WEB, "f:image")) == '.spec.containers[name="web"].image'
    assert format_path(("f:metadata", "f:finalizers", 'v:"x/y"')) == '.metadata.finalizers[="x/y"]'


def test_difference() -> None:
    old, new = pod("web", nodeName="a", hostname="h"), pod("web", "b", nodeName="b")
    found = compare(old, new, SCHEMA)
    added = ("f:spec", "f:containers", 'k:{"name":"b"}')
    assert found.added == {added, (*added, "f:name")}
    assert (found.modified, found.removed) == ({("f:spec", "f:nodeName")}, {("f:spec", "f:hostname")})
    assert not compare(new, new, SCHEMA)


@pytest.mark.parametrize(
    ("live", "config", "merged"),
    [
        ("ab", "b", "ab"),
        ("axb", "ab", "axb"),
        ("axb", "ba", "bax"),
        ("a", "ba", "ba"),
        ("", "ab", "ab"),
        ("ab", "", "ab"),
        ("ab", "cd", "abcd"),
    ],
)
def test_order_of_a_merged_list(live: str, config: str, merged: str) -> None:
    assert names_of(merge(pod(*live), pod(*config), SCHEMA)) == list(merged)


def test_merge_keeps_the_fields_of_an_item() -> None:
    live = {"spec": {"containers": [{"name": "web", "image": "a"}], "tolerations": [{"key": "a"}]}}
    config = {"spec": {"containers": [{"name": "web", "tty": True}], "tolerations": [{"key": "b"}]}}
    assert merge(live, config, SCHEMA) == {
        "spec": {"containers": [{"name": "web", "image": "a", "tty": True}], "tolerations": [{"key": "b"}]}
    }


def test_remove_deletes_what_becomes_empty() -> None:
    value = {"metadata": {"labels": {"a": "1"}, "name": "x"}, "spec": {"securityContext": {}, "nodeName": "n"}}
    removed = frozenset({("f:metadata", "f:labels", "f:a"), ("f:spec", "f:nodeName")})
    assert remove(value, removed, SCHEMA) == {"metadata": {"name": "x"}, "spec": {"securityContext": {}}}


def test_parents_are_named_members() -> None:
    found = add_parents(frozenset({(*WEB, "f:image")}), SCHEMA)
    assert found == {("f:spec",), ("f:spec", "f:containers"), (*WEB, "f:image")}
