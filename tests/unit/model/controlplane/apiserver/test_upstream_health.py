"""Upstream's health checks, and its exit if etcd does not serve at the start."""

from __future__ import annotations

import pytest
import trio

from ha.model.controlplane import apiserver
from ha.model.controlplane.apiserver.starting import StartError
from ha.model.etcd.connections import Keepalive
from tests.fakes.apiserver import api_server
from tests.fakes.world import FakeWorld


@pytest.mark.parametrize(("path", "checks"), [("/livez", 1), ("/healthz", 1), ("/readyz", 2)])
async def test_each_etcd_check_fails_after_its_timeout(world: FakeWorld, path: str, checks: int) -> None:
    async with api_server(world, etcd_keepalive=Keepalive()) as api:
        await trio.sleep(1)
        api.etcd.silent = True
        began_s = trio.current_time()
        assert (await api.request("GET", path)).status == 500
        assert trio.current_time() - began_s == pytest.approx(2 * checks, abs=0.1)
        assert (await api.request("GET", f"{path}?exclude=etcd&exclude=etcd-readiness")).status == 200


async def test_late_failure_does_not_replace_a_newer_success(world: FakeWorld) -> None:
    async with api_server(world, etcd_keepalive=Keepalive()) as api, trio.open_nursery() as nursery:

        async def expect(status: int) -> None:
            assert (await api.request("GET", "/livez")).status == status

        await trio.sleep(1)
        api.etcd.read_delay_s = 5
        nursery.start_soon(expect, 500)
        await trio.sleep(0.5)
        await expect(200)  # rate-limited
        api.etcd.read_delay_s = 0
        await trio.sleep(1)
        await expect(200)
        api.etcd.read_delay_s = 5
        await trio.sleep(0.8)
        await expect(200)  # rate-limited, after the first read has timed out


async def test_only_a_restarted_server_exits_without_etcd(world: FakeWorld) -> None:
    config = apiserver.Config(name="kube-apiserver", etcd=["10.0.0.9:2379"], etcd_keepalive=Keepalive())
    with trio.move_on_after(25):
        await apiserver.serve(world.host("cp-1", "kube-apiserver"), config)
    async with api_server(world, etcd_keepalive=Keepalive()):
        await trio.sleep(1)
    began_s = trio.current_time()
    with pytest.RaisesGroup(StartError):
        await apiserver.serve(world.host("cp-1", "kube-apiserver"), config)
    assert trio.current_time() - began_s == pytest.approx(20)
