"""The status of a member of the real etcd."""

from __future__ import annotations

from pathlib import Path

import msgspec

from ha import http
from ha.cluster.view import MemberStatus, exact_status, member_status
from ha.world import Address
from tests.e2e.model.etcd.real_etcd import LOOPBACK, free_ports, real_etcd


async def test_exact_status_has_leader_and_term_of_the_same_moment(tmp_path: Path) -> None:
    async with real_etcd(tmp_path) as address:
        client = http.Client(LOOPBACK, address)
        status = await member_status(client, timeout_s=5)
        assert status is not None
        lagging = msgspec.structs.replace(status, term=status.term - 1, leader_id="0")
        assert await exact_status(client, lagging, timeout_s=5) == status
        await client.aclose()


async def test_exact_status_is_none_without_a_response() -> None:
    status = MemberStatus(member_id="1", leader_id="1", term=3, revision=1)
    (port,) = free_ports(1)
    client = http.Client(LOOPBACK, Address("127.0.0.1", port))
    assert await exact_status(client, status, timeout_s=1) is None
