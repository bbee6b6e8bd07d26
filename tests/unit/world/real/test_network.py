from __future__ import annotations

from functools import partial

import pytest

from ha.world import Address
from ha.world.real import pod_network
from ha.world.real.network import actual_port


@pytest.mark.parametrize(
    ("port", "first_free", "expected"), [(80, 1024, 20080), (80, 0, 80), (1024, 1024, 1024), (0, 1024, 0)]
)
def test_ports_that_need_root_are_moved(port: int, first_free: int, expected: int) -> None:
    assert actual_port(port, first_free) == expected


def test_commands_get_the_address_of_their_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_network, "actual_port", partial(actual_port, first_free=1024))  # as without root
    cases = {
        "0.0.0.0:80": "127.9.1.2:20080",
        "127.0.0.1:8080": "127.9.1.2:8080",
        "127.9.0.10:53": "127.9.0.10:20053",
        "127.0.0.53:53": "127.0.0.53:53",
        "192.0.2.1:443": "192.0.2.1:443",
    }
    assert {given: str(pod_network.translate(Address.parse(given), "127.9.1.2")) for given in cases} == cases
