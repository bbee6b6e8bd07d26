"""Connects PySyncObj to its member's host, by replacing globals of its modules. No method is overridden or replaced.

    syncobj.monotonicTime     the member's own clock (`Clock`), through `ha.model.raft.adapter`
    syncobj.random            ``host.random``
    syncobj.os                whether a dump exists
    syncobj.logger            ``host.log``; serializer.logger as well
    journal.ResizableFile     the journal's memory map: `ha.model.raft.stock.files`
    journal.open, .shutil     the term file
    serializer.open, .atomicReplace, .gzip    the dump; compressed without a date
    syncobj.pickle, serializer.pickle, journal.loads    as before, but they load plain data only

Several members share one process in the simulated world. PySyncObj uses the clock, random numbers and log of the member
whose `HostContext` was entered last. The files of a member are recognised by their `FilePath`. In all other cases a
replacement calls the original, for other users of PySyncObj in the process.
"""

from __future__ import annotations

import gzip
import pickle
import sys
from collections.abc import Callable
from functools import partial
from io import BytesIO
from types import ModuleType, SimpleNamespace
from typing import IO, Any

import trio
from pysyncobj import journal, serializer, syncobj
from pysyncobj import pickle as stock_pickle

from ha.model.raft.adapter import Peer, use_clock
from ha.model.raft.stock.files import FilePath, JournalFile
from ha.world import Host

STEP_S = 50e-6
"""Roughly how long PySyncObj takes to pickle, compress and send one message (measured: 12 + 5 µs for the first two)."""
_PLAIN = {
    ("__builtin__", "set"),
    ("builtins", "set"),
    ("_codecs", "encode"),
    (Peer.__module__, "Peer"),
    ("pysyncobj.node", "Node"),
    ("pysyncobj.node", "TCPNode"),
}


class Clock:
    """trio's clock, but it advances with each reading.

    Only the clock ends some of PySyncObj's loops: while a snapshot is written, it floods its followers with empty
    messages for a whole heartbeat. In virtual time such a loop would never end. So if trio's clock did not advance
    since the last reading, the result is one step later: the time that the work in between takes. The driver then
    waits until trio's clock has caught up, because the process would have been busy until then.
    """

    def __init__(self) -> None:
        self.latest = trio.current_time()

    def __call__(self) -> float:
        """Return seconds that strictly increase."""
        now = trio.current_time()
        self.latest = now if now > self.latest else self.latest + STEP_S
        return self.latest


class HostContext:
    """The host of one member. Every call of the member's PySyncObj must happen inside this context."""

    def __init__(self, host: Host, clock: Clock) -> None:
        self.random, self.log, self._clock = host.random, host.log, clock
        self._outer: tuple[HostContext | None, Callable[[], float]] | None = None

    def __enter__(self) -> None:
        global _current  # noqa: PLW0603  (PySyncObj reaches its host only through globals)
        assert self._outer is None, "a member cannot be entered twice"
        self._outer = _current, use_clock(self._clock)
        _current = self

    def __exit__(self, *_: object) -> None:
        global _current
        assert self._outer is not None
        _current, clock = self._outer
        self._outer = None
        use_clock(clock)


_current: HostContext | None = None


class _Random:
    def __init__(self, original: ModuleType) -> None:
        self._original = original

    def random(self) -> float:
        random: Callable[[], float] = self._original.random if _current is None else _current.random.random
        return random()


class _Logger:
    """Writes to the log of the current member, or to the original logger."""

    def __init__(self, original: Any) -> None:  # noqa: ANN401  (PySyncObj is untyped)
        self._original = original

    def _log(self, level: str, message: str, *values: object) -> None:
        if _current is None:
            getattr(self._original, level)(message, *values)
            return
        error = sys.exc_info()[1]
        fields = {"error": repr(error)} if error is not None else {}
        _current.log(message % values if values else message, **fields)

    def __getattr__(self, level: str) -> Callable[..., None]:
        return partial(self._log, level)


def _open(path: str, mode: str = "r") -> IO[Any]:
    if isinstance(path, FilePath):
        return path.files.open(path, mode)
    return open(path, mode)  # noqa: PTH123  (another user of PySyncObj)


def _rename(original: Callable[[str, str], object], old: str, new: str) -> None:
    if isinstance(new, FilePath):
        new.files.rename(old, new)
    else:
        original(old, new)


def _exists(original: Callable[[str], bool], path: str) -> bool:
    return path.files.exists(path) if isinstance(path, FilePath) else original(path)


def _journal_file(original: Callable[..., object], path: str, **options: object) -> object:
    return JournalFile(path) if isinstance(path, FilePath) else original(path, **options)


class _PlainUnpickler(pickle.Unpickler):
    """Loads plain data only. PySyncObj unpickles the messages of its peers, which could run code otherwise."""

    def find_class(self, module: str, name: str) -> Any:  # noqa: ANN401  (as the original)
        if (module, name) not in _PLAIN:
            raise pickle.UnpicklingError(f"{module}.{name} is not plain data")
        return super().find_class(module, name)


def _load(file: IO[bytes]) -> object:
    return _PlainUnpickler(file).load()


def _loads(data: bytes) -> object:
    return _load(BytesIO(data))


syncobj.random = _Random(syncobj.random)
syncobj.os = SimpleNamespace(path=SimpleNamespace(isfile=partial(_exists, syncobj.os.path.isfile)))
syncobj.logger = _Logger(syncobj.logger)
syncobj.pickle = SimpleNamespace(dumps=stock_pickle.dumps, loads=_loads)
journal.ResizableFile = partial(_journal_file, journal.ResizableFile)
journal.open = _open
journal.shutil = SimpleNamespace(move=partial(_rename, journal.shutil.move))
journal.loads = _loads
serializer.logger = _Logger(serializer.logger)
serializer.open = _open
serializer.atomicReplace = partial(_rename, serializer.atomicReplace)
serializer.gzip = SimpleNamespace(GzipFile=partial(gzip.GzipFile, mtime=0))
serializer.pickle = SimpleNamespace(dump=stock_pickle.dump, load=_load, to_bytes=stock_pickle.to_bytes)
