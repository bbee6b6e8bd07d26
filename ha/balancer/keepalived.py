"""Runs the real keepalived in place of `ha.balancer.vrrp`, by replacing its own process with the executable.

The configuration differs from that of kubeadm's guide (kubernetes/kubeadm, docs/ha-considerations.md) in four points:

* It uses VRRP 3, which allows intervals below a second.
* A node that returns does not take the address back (``nopreempt``). That would break all connections a second time.
* The holder repeats its gratuitous ARP. Otherwise clients may keep using the loser of a split brain for half a minute.
* The track script only connects to the load balancer, once a second. The guide's needs 30 s to give up the address.

It needs a network of namespaces, in which it keeps the capabilities NET_ADMIN and NET_RAW.
"""

from __future__ import annotations

import msgspec
import trio

from ha.balancer import vrrp
from ha.world import Host

_FILE = "keepalived.conf"
_PID_FILES = {"--pid": "keepalived.pid", "--vrrp_pid": "vrrp.pid"}


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    binary: str
    """Path of the executable."""
    election: vrrp.Config


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Replace this process with keepalived. Raises OSError if the executable cannot run."""
    task_status.started()
    await host.disk.replace(_FILE, configuration(config.election, host.address).encode())
    argv = [config.binary, "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--dont-respawn", "-f", _FILE]
    for flag, file in _PID_FILES.items():
        if file in host.disk.list(""):
            host.disk.remove(file)  # after a kill, the old pid may belong to another process
        argv.append(f"{flag}=/proc/self/cwd/{file}")  # it reads a relative path as one below /run
    host.log("executing keepalived", argv=argv)
    host.processes.execute(argv, network_admin=True)


def configuration(config: vrrp.Config, address: str) -> str:
    """The configuration file, for keepalived 2.0 or newer on a node with this address."""
    return f"""\
global_defs {{
    vrrp_version 3
}}

vrrp_script load_balancer {{
    script "/bin/bash -c 'exec 2>/dev/null 3<>/dev/tcp/{address}/{config.tracked_port}'"
    init_fail
}}

vrrp_instance control_plane {{
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 51
    priority {config.priority}
    advert_int {config.advert_interval_s:.2f}
    garp_master_refresh {config.garp_refresh_s:.0f}
    virtual_ipaddress {{
        {config.address}/32
    }}
    track_script {{
        load_balancer
    }}
}}
"""
