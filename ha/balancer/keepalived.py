"""Runs the real keepalived in place of `ha.balancer.vrrp`, by replacing its own process with the executable.

The configuration differs from that of kubeadm's guide (kubernetes/kubeadm, docs/ha-considerations.md) in four points:

* It uses VRRP 3, which allows intervals below a second.
* A node that returns does not take the address back (``nopreempt``). That would break all connections a second time.
* The holder repeats its gratuitous ARP. Otherwise clients may keep using the loser of a split brain for half a minute.
* It tracks a file, into which a shell loop writes whether the load balancer accepts connections. keepalived cannot run
  a track script here: that needs setgroups(2), which a user namespace forbids, and it takes the failure for a success.

It needs a network of namespaces, in which it keeps the capabilities NET_ADMIN and NET_RAW.
"""

from __future__ import annotations

import msgspec
import trio

from ha.balancer import vrrp
from ha.world import Host

_FILE = "keepalived.conf"
_TRACKED = "load-balancer-down"
_PID_FILES = {"--pid": "keepalived.pid", "--vrrp_pid": "vrrp.pid"}


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    binary: str
    """Path of the executable."""
    election: vrrp.Config


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Replace this process with keepalived. Raises OSError if the executable cannot run."""
    task_status.started()
    await host.disk.replace(_FILE, configuration(config.election).encode())
    await host.disk.replace(_TRACKED, b"1\n")
    argv = [config.binary, "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--dont-respawn", "-f", _FILE]
    for flag, file in _PID_FILES.items():
        if file in host.disk.list(""):
            host.disk.remove(file)  # after a kill, the old pid may belong to another process
        argv.append(f"{flag}=/proc/self/cwd/{file}")  # it reads a relative path as one below /run
    host.log("executing keepalived", argv=argv)
    script = f'{_tracker(config.election, host.address)} & exec "$@"'
    host.processes.execute(["/bin/bash", "-c", script, "keepalived", *argv], network_admin=True)


def _tracker(config: vrrp.Config, address: str) -> str:
    return (
        f"while sleep {config.advert_interval_s:.2f}; do (: </dev/tcp/{address}/{config.tracked_port}) 2>/dev/null; "
        f"echo $? >{_TRACKED}.new; mv {_TRACKED}.new {_TRACKED}; done"
    )


def configuration(config: vrrp.Config) -> str:
    """The configuration file, for keepalived 2.1 or newer."""
    return f"""\
global_defs {{
    vrrp_version 3
}}

track_file load_balancer {{
    file /proc/self/cwd/{_TRACKED}
    weight 0  # any other content than 0 is a fault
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
    track_file {{
        load_balancer
    }}
}}
"""
