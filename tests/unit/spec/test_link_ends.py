"""The other end of a fault of links, and the limits of a share."""

from __future__ import annotations

import pytest

from ha.spec.load import check_overridden, load_scenario
from ha.spec.override import override
from ha.spec.problems import SpecError

HEAD = "apiVersion: ha/v1\nkind: Experiment\nname: x\nclaim: X.\ntopologies: [external-3]\nduration: 5s\n"


def rejected(tmp_path, fault: str, **options) -> list[str]:
    path = tmp_path / "x.yaml"
    path.write_text(f"{HEAD}workloads: [{{type: register}}]\nfaults: [{{at: 1s, {fault}}}]\n")
    try:
        loaded = load_scenario(path, None)
        check_overridden(override(loaded.scenario, **options), loaded)
    except SpecError as error:
        return [problem.field.removeprefix("faults[0].") for problem in error.problems]
    return []


@pytest.mark.parametrize(
    ("fault", "fields"),
    [
        ("fault: delay, latency: 1ms, target: etcd, from: etcd", []),
        ("fault: partition, target: etcd-followers, from: etcd-followers", []),
        ("fault: partition, target: etcd-leader, from: etcd-leader", ["from"]),
        ("fault: partition, target: etcd-1, from: etcd-1", ["from"]),
        ("fault: partition, target: clients", ["target"]),
        ("fault: packet-loss, target: etcd-1", ["share"]),
        ("fault: packet-loss, target: etcd-1, share: 1", ["share"]),
        ("fault: packet-loss, target: etcd-1, share: 10", ["share"]),
        ("fault: throttle, target: etcd-1, share: 1", []),
        ("fault: throttle, target: etcd-1, share: 0.001", ["share"]),
    ],
)
def test_fields(tmp_path, fault: str, fields: list[str]) -> None:
    assert rejected(tmp_path, fault) == fields


@pytest.mark.parametrize(
    ("options", "fields"), [({}, ["from"]), ({"world": "sim"}, []), ({"network": "namespaces"}, [])]
)
def test_no_fault_reaches_the_clients_on_loopback(tmp_path, options: dict, fields: list[str]) -> None:
    assert rejected(tmp_path, "fault: partition, target: all, from: clients", **options) == fields
