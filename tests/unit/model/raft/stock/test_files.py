"""PySyncObj's own journal, term file and dump on a simulated disk, to which it never syncs."""

from __future__ import annotations

import msgspec
import pytest
from pysyncobj import journal, serializer
from pysyncobj.journal import FileJournal

from ha.model.raft.stock import patches  # noqa: F401  (replaces the files of PySyncObj)
from ha.model.raft.stock.files import FilePath, Files
from ha.world import Random
from ha.world.sim.disk import ProcessDisk, SimDisk
from ha.world.sim.trace import Trace
from tests.fakes.world import FakeWorld

ENTRIES = [(b"\x01", 1, 0), (b"first", 2, 1), (b"second" * 100, 3, 1), (b"", 4, 2)]


def files(world: FakeWorld) -> Files:
    return Files(world.disk("a"))


def written(world: FakeWorld) -> FileJournal:
    log = FileJournal(files(world).path("raft/journal"))
    for entry in ENTRIES:
        log.add(*entry)
    return log


def reopened(world: FakeWorld) -> list[tuple[bytes, int, int]]:
    return FileJournal(files(world).path("raft/journal"))[:]


def test_a_path_with_a_suffix_is_on_the_same_disk() -> None:
    world = FakeWorld()
    path = files(world).path("raft/journal") + ".meta"
    assert isinstance(path, FilePath)
    assert path == "raft/journal.meta"


@pytest.mark.parametrize("first", range(1, 5))
async def test_deleted_entries_stay_deleted(world, first: int) -> None:
    log = written(world)
    log.deleteEntriesFrom(first)
    log.add(b"new", first + 1, 7)
    assert reopened(world) == log[:] == [*ENTRIES[:first], (b"new", first + 1, 7)]
    log.deleteEntriesTo(1)
    assert reopened(world) == log[:]
    log.clear()
    assert reopened(world) == []


@pytest.mark.parametrize("seed", range(40))
async def test_a_power_failure_leaves_only_complete_records(autojump_clock, seed: int) -> None:
    """The last write may be torn anywhere and followed by zeros."""
    async with FakeWorld(seed=seed) as world:
        written(world)
        await world.power_off("a")
        left = reopened(world)
        assert left == ENTRIES[: len(left)]


@pytest.mark.parametrize("seed", range(40))
async def test_a_power_failure_leaves_an_older_term_or_none(autojump_clock, seed: int) -> None:
    async with FakeWorld(seed=seed) as world:
        log = written(world)
        for term in range(1, 5):
            log.setCurrentTerm(term, f"member-{term}")
        await world.power_off("a")
        log = FileJournal(files(world).path("raft/journal"))
        term = log.getCurrentTerm()
        assert 0 <= term <= 4
        assert log.getVotedForNodeId() == (f"member-{term}" if term else None)


async def test_term_and_vote_survive_a_restart(world) -> None:
    log = written(world)
    for term in range(1, 5):
        log.setCurrentTerm(term, f"member-{term}")
    log = FileJournal(files(world).path("raft/journal"))
    assert (log.getCurrentTerm(), log.getVotedForNodeId()) == (4, "member-4")


async def test_dumps_round_trip_and_are_reproducible(world) -> None:
    path = files(world).path("raft/dump")
    dumps = []
    for _ in range(2):
        keeper = serializer.Serializer(path, 4, False, None, None, None)
        keeper.serialize(([{}, b"state"], ENTRIES[1], ENTRIES[0], set()), 2)
        dumps.append(path.files.open(path, "rb").read())
    assert dumps[0] == dumps[1]
    again = files(world)
    assert again.exists("raft/dump")
    assert not again.exists("raft/other")
    keeper = serializer.Serializer(again.path("raft/dump"), 4, False, None, None, None)
    assert keeper.deserialize()[0] == [{}, b"state"]
    chunks = []
    while not chunks or not chunks[-1][2]:
        chunks.append(keeper.getTransmissionData("peer"))
    receiver = serializer.Serializer(again.path("raft/received"), 4, False, None, None, None)
    assert [receiver.setTransmissionData(chunk) for chunk in chunks] == [False] * (len(chunks) - 1) + [True]
    assert receiver.deserialize() == keeper.deserialize()


async def test_a_missing_file_raises(world) -> None:
    there = files(world)
    with pytest.raises(FileNotFoundError):
        there.open("raft/dump", "rb")
    with pytest.raises(FileNotFoundError):
        there.rename("raft/dump.tmp", "raft/dump")


@pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_other_users_of_the_library_keep_their_files(tmp_path) -> None:
    log = FileJournal(str(tmp_path / "journal"))
    log.add(*ENTRIES[1])
    log.setCurrentTerm(3, "a")
    log._destroy()
    again = journal.FileJournal(str(tmp_path / "journal"))
    assert (again[:], again.getCurrentTerm()) == ([ENTRIES[1]], 3)
    again._destroy()


async def test_file_names_can_be_recorded_as_evidence_of_a_fault() -> None:
    disk = SimDisk(Random(0), Trace(), 0, sync_s=(0, 0))
    FileJournal(Files(ProcessDisk(disk, 0)).path("raft/journal"))
    assert b'"raft/journal"' in msgspec.json.encode(list(disk.files))
