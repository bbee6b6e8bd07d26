"""The replicated log: a hardened PySyncObj with a journal, a transport and a driver. Stock PySyncObj, for comparison.

Read in this order:

* `interface`: what callers use. `ENGINES` below has the two engines.
* `replica`: the driver, which connects everything below.
* `core`: consensus (roles, votes, elections, commit rule), sans-IO, with the list of PySyncObj's bugs and their fixes.
* `ticking`: the same core with etcd's timers and leadership transfer, for ``behaviour: upstream``.
* `replication`: the leader's half of it. `membership`: founding a cluster, and replacing a disk.
* `adapter`: the only file that knows PySyncObj's private names.
* `journal`, `records`: what is durable, and its format on disk. `snapshots`, `state`: the replicated state.
* `sessions`: proposals are applied exactly once. `waiting`: how callers and the driver wait.
* `transport`, `frames`, `messages`: how members communicate.
* `stock`: the other engine, unmodified PySyncObj.
"""

from collections.abc import Mapping
from types import MappingProxyType

from ha.raft.errors import (
    JournalCorruptError,
    NoLeaderError,
    OutcomeUnknownError,
    OverloadedError,
    RaftError,
    RequestTimeoutError,
    TooLargeError,
)
from ha.raft.interface import MAX_COMMAND_BYTES, Engine, PeerStatistics, Role, StateMachine, Status
from ha.raft.replica import Replica
from ha.raft.stock.replica import StockReplica

__all__ = [
    "ENGINES",
    "MAX_COMMAND_BYTES",
    "Engine",
    "JournalCorruptError",
    "NoLeaderError",
    "NotInTimeError",
    "OutcomeUnknownError",
    "OverloadedError",
    "PeerStatistics",
    "RaftError",
    "Replica",
    "RequestTimeoutError",
    "Role",
    "StateMachine",
    "Status",
    "TooLargeError",
]

ENGINES: Mapping[str, type[Replica | StockReplica]] = MappingProxyType(
    {"pysyncobj": Replica, "pysyncobj-stock": StockReplica}
)
"""By the names that topologies use."""
NotInTimeError = RequestTimeoutError
"""Its name in the first release."""
