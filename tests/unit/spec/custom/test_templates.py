import pytest

from ha.spec import ClientSpec, RoleSpec, SystemSpec
from ha.spec.custom.templates import Scope, TemplateError, expand

SYSTEM = SystemSpec(
    name="mine",
    roles={"db": RoleSpec(count=3, command=["db"]), "lock-service": RoleSpec(count=2, command=["lock"])},
    client=ClientSpec(type="redis"),
    promises=["durable"],
    here="/my {data} $(x)",
)
ADDRESSES = {node: f"10.0.0.{i}" for i, node in enumerate(SYSTEM.node_roles, start=1)}


def on(node: str, template: str) -> str:
    return expand(template, Scope(SYSTEM, node, ADDRESSES, "/data"))


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{node} {index} {address}:80 {data}/x", "db-2 2 10.0.0.2:80 /data/x"),
        ("{here}/a", "/my {data} $(x)/a"),
        ("{peers} {others}", "10.0.0.1,10.0.0.2,10.0.0.3 10.0.0.1,10.0.0.3"),
        ("{peers.lock-service} {address.lock-service-2}", "10.0.0.4,10.0.0.5 10.0.0.5"),
        ("{others|{node}=http://{address}:2380}", "db-1=http://10.0.0.1:2380,db-3=http://10.0.0.3:2380"),
        (r"{peers.lock-service|server.{index}={address}|\n}", "server.1=10.0.0.4\nserver.2=10.0.0.5"),
        ('[{others|{"id": {index}}|, }]', '[{"id": 1}, {"id": 3}]'),
        ("{first||replicaof {address.db-1}}", "replicaof 10.0.0.1"),
        ("{first|--bootstrap}", ""),
        ("{peers|{first|a|b}|}", "abb"),
        ('{"a":{"b":{index}}}', '{"a":{"b":2}}'),
        ("cluster { port: 1 } {name: x} ${HOME} {} }{", "cluster { port: 1 } {name: x} ${HOME} {} }{"),
        ("${index} ${data} ${port} ${x:-{index}} {first||${node}}", "${index} ${data} ${port} ${x:-2} ${node}"),
        ("{{key}} ${{home}} {{a|b}}", "{key} ${home} {a|b}"),
    ],
)
def test_expansion(template: str, text: str) -> None:
    assert on("db-2", template) == text


def test_the_first_node_of_each_role_is_first() -> None:
    assert [on(node, "{first|a|b}") for node in ADDRESSES] == ["a", "b", "b", "a", "b"]


@pytest.mark.parametrize(
    ("template", "allowed"),
    [
        ("{adress}", "{address}"),
        ("{peers.etcd}", "{peers.lock-service}"),
        ("{address.db-4}", "{address.db-3}"),
        ("{peers|{nod}}", "{node}"),
        ("{first|{nod}|b}", "{node}"),
        ("{data|x}", "{data}"),
        ("{first}", "{first|TEXT}"),
        ("{peers|a|b|c}", "{peers|FORMAT|SEPARATOR}"),
        ("{peers|{address}", ""),
        ("{peers|{peers|{peers|x}}}", "2 levels"),
        pytest.param("{peers|" + "x" * 50_000 + "}", "100,000", id="long"),
    ],
)
def test_a_mistake_names_what_is_allowed(template: str, allowed: str) -> None:
    with pytest.raises(TemplateError) as caught:
        on("db-2", template)
    assert allowed in caught.value.allowed
