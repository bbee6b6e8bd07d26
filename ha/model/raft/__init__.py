"""The replicated log: a hardened PySyncObj with a journal, a transport and a driver. Stock PySyncObj, for comparison.

Read in this order:

* `interface`: what callers use. `ENGINES` below has the two engines.
* `replica`: the driver, which connects everything below.
* `core`: consensus, sans-IO, with the list of PySyncObj's bugs and their fixes. `elections`: its votes and timers.
* `ticking`: the same core with etcd's timers, for ``behaviour: upstream``.
* `replication`: the leader's half of it. `admission`: founding a cluster, and replacing a disk.
* `configuration`: the rules of membership changes. `reconfiguration` is the core's half, `membership` the driver's.
* `bootstrap`: joining a cluster, restoring one from a state, and forcing a new one.
* `adapter`: the only file that knows PySyncObj's private names.
* `journal`, `records`: what is durable, and its format on disk. `snapshots`, `state`: the replicated state.
* `sessions`: proposals are applied exactly once. `waiting`: how callers and the driver wait.
* `transport`, `handshake`, `frames`, `messages`: how members communicate.
* `stock`: the other engine, unmodified PySyncObj.
"""

from collections.abc import Mapping
from types import MappingProxyType

from ha.model.raft.bootstrap import found_cluster
from ha.model.raft.configuration import Change, Configuration, Objection, Origin, Server
from ha.model.raft.errors import (
    ChangeRefusedError,
    JoinError,
    JournalCorruptError,
    NoLeaderError,
    OutcomeUnknownError,
    OverloadedError,
    RaftError,
    RejoinError,
    RemovedError,
    RequestTimeoutError,
    TooLargeError,
)
from ha.model.raft.interface import MAX_COMMAND_BYTES, Engine, PeerStatistics, Role, StateMachine, Status
from ha.model.raft.replica import Replica
from ha.model.raft.stock.replica import StockReplica

__all__ = [
    "ENGINES",
    "MAX_COMMAND_BYTES",
    "Change",
    "ChangeRefusedError",
    "Configuration",
    "Engine",
    "JoinError",
    "JournalCorruptError",
    "NoLeaderError",
    "NotInTimeError",
    "Objection",
    "Origin",
    "OutcomeUnknownError",
    "OverloadedError",
    "PeerStatistics",
    "RaftError",
    "RejoinError",
    "RemovedError",
    "Replica",
    "RequestTimeoutError",
    "Role",
    "Server",
    "StateMachine",
    "Status",
    "TooLargeError",
    "found_cluster",
]

ENGINES: Mapping[str, type[Replica | StockReplica]] = MappingProxyType(
    {"pysyncobj": Replica, "pysyncobj-stock": StockReplica}
)
"""By the names that topologies use."""
NotInTimeError = RequestTimeoutError
"""Its name in the first release."""
