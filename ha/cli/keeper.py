"""The keeper: the background process that owns a cluster of ``ha up`` until SIGTERM.

`ha.cli.clusters` starts it. It owns the name as soon as it holds its lock, and only then deletes the files of the
previous cluster of that name. What it prints goes to its log, where ``ha up`` reads the last line as progress.
"""

from __future__ import annotations

import shutil
import sys
from functools import partial
from pathlib import Path
from secrets import randbelow

import msgspec

from ha.cli.interrupts import InterruptedByUserError, run_interruptible
from ha.cli.local_clusters import KeeperArguments, LocalCluster, local_cluster
from ha.cluster.keep import describe
from ha.cluster.system import KUBERNETES
from ha.experiment import worlds
from ha.experiment.keep import ServePage, serve_system
from ha.spec import Topology
from ha.system import NotReadyError
from ha.world.real import daemon
from ha.world.real.namespaces.refusals import NamespacesRefusedError
from ha.world.real.zygote.process import ZygoteProcess


def _main(arguments: KeeperArguments) -> int:
    cluster = local_cluster(arguments.name)
    lock = daemon.hold(cluster.lock)
    if lock is None:
        print(cluster.explain())
        return 1
    with lock:
        Path(arguments.log).replace(cluster.log)
        if cluster.directory.exists():
            shutil.rmtree(cluster.directory)
        cluster.directory.mkdir(mode=0o700)  # it contains the Secrets of the cluster
        return _keep(arguments.topology, cluster)


def _load_page() -> ServePage:
    from ha.live.server import serve_page  # noqa: PLC0415  (after the fork: numpy starts threads)

    return serve_page


def _keep(topology: Topology, cluster: LocalCluster) -> int:
    work = partial(
        serve_system,
        KUBERNETES,
        topology,
        cluster.name,
        describe=describe,
        open_world=partial(worlds.real, KUBERNETES.programs, zygote=ZygoteProcess.fork(cluster.directory)),
        directory=cluster.directory,
        seed=randbelow(2**31),
        identity=daemon.identity(),
        on_wait=partial(print, "waiting:", flush=True),
        load_page=_load_page,
    )
    try:
        run_interruptible(work)
    except (NotReadyError, NamespacesRefusedError) as error:
        print(error)
        return 1
    except InterruptedByUserError:
        pass
    return 0


if __name__ == "__main__":
    sys.exit(_main(msgspec.json.decode(sys.argv[1], type=KeeperArguments)))
