"""Every bug of stock PySyncObj 0.3.17 that `raft.core` lists, by its number there. Tests are named after the fix.

Each runs one schedule on both classes, and asserts that the stock class fails and ours does not.
"""

from __future__ import annotations

import mmap
import pickle

import pytest
import trio
from pysyncobj.journal import FileJournal

from ha.model.raft import JournalCorruptError
from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.messages import Forward, HigherTerm
from ha.world import DiskFull
from tests.fakes.world import FakeWorld
from tests.unit.model.raft.cluster import new_replica, running_cluster
from tests.unit.model.raft.schedules import STEP_S, OurMember, Schedule, StockMember, kind, led_by, numbered

stock_leaks_files = pytest.mark.filterwarnings(
    "ignore:unclosed file:ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning"
)


# -- 1 -----------------------------------------------------------------------------------------------------


@stock_leaks_files
async def test_01_a_vote_is_durable_before_it_is_sent(autojump_clock, tmp_path) -> None:
    """An unsynced file may be empty after a power failure."""
    stock = Schedule("ABC", StockMember, directory=tmp_path)
    stock.deliver([("A", "B", stock.members["B"].request_vote(1))])
    assert stock.take("B", "A", "vote")
    (tmp_path / "B.journal.meta").write_bytes(b"")
    stock.crash("B")
    stock.start("B")
    stock.tick("B")
    stock.deliver([("C", "B", stock.members["B"].request_vote(1))])
    votes = stock.take("B", "C", "vote")
    stock.crash("A", "B", "C")
    assert votes, "stock votes twice in term 1"

    async with FakeWorld() as world:
        disk = world.disk("B")
        journal = await Journal.open(disk, "journal")
        ours = Schedule("ABC", OurMember)
        ours.members["B"] = OurMember(ours, "B", journal=journal)
        ours.members["B"].core.step("A", ours.members["B"].request_vote(1))
        core = ours.members["B"].core
        assert [kind(message) for _, message in core.messages_after_sync] == ["vote"]
        assert not core.messages
        assert journal.is_dirty
        await journal.sync()
        await world.power_off("B")
        ours.members["B"] = OurMember(ours, "B", journal=await Journal.open(disk, "journal"))
        ours.deliver([("C", "B", ours.members["B"].request_vote(1))])
        assert not ours.take("B", "C", "vote")


async def test_01_an_entry_is_durable_before_it_is_acknowledged(cluster) -> None:
    """The followers' disks are too slow, so no majority has the entry."""
    leader = await cluster.leader()
    await cluster.replicas[leader].propose(b"before")
    for name in cluster.followers():
        cluster.world.disk(name).device.sync_s = (50, 50)
    with trio.move_on_after(0.5) as limit:
        await cluster.replicas[leader].propose(b"x")
    assert limit.cancelled_caught
    assert b"x" not in cluster.machines[leader].commands


# -- 2 -----------------------------------------------------------------------------------------------------


def last_index_around_a_resend(member) -> tuple[int, int]:
    """F acknowledges appends, then receives the first one again. Return the last index of its log before and after."""
    schedule = led_by("L", "LFG", member)
    schedule.propose("L", *(command + bytes(10_000) for command in numbered("k", 20)))
    schedule.flush("L")
    sent = schedule.take("L", "F", "append")
    schedule.deliver(sent)
    before = schedule.members["F"].last()
    if member is StockMember:
        schedule.deliver(sent[:1])
    else:
        append = next(message for *_, message in sent if message.entries)
        part = type(append)(*(getattr(append, f) for f in append.__struct_fields__[:-1]), append.entries[:1])
        schedule.deliver([("L", "F", part)])
    return before, schedule.members["F"].last()


def test_02_a_resent_append_keeps_the_matching_suffix() -> None:
    before, after = last_index_around_a_resend(StockMember)
    assert after < before, "stock removes acknowledged entries"
    before, after = last_index_around_a_resend(OurMember)
    assert after == before


# -- 3 -----------------------------------------------------------------------------------------------------


def stale_acknowledgement(member) -> tuple[set[bytes], list[bytes]]:
    """L's term 1, A's term 2, L's term 3; F's acknowledgement of term 1 arrives in term 3."""
    schedule = led_by("L", "LFABC", member)
    schedule.propose("L", *numbered("x", 6))
    schedule.flush("L")
    schedule.deliver(schedule.take("L", "F"))
    delayed = schedule.take("F", "L", "ack")
    schedule.take()
    schedule.elect("A", "BC")
    schedule.settle("ABC")
    schedule.settle("ABCLF")
    schedule.take()
    schedule.elect("L", "BC")
    schedule.take()
    new = numbered("y", 4)
    schedule.propose("L", *new)
    for _ in range(6):
        schedule.tick("L")
        schedule.exchange("L", "B")
        schedule.now += STEP_S
    schedule.take()
    assert not schedule.members["L"].acknowledged() & set(new)
    schedule.deliver(delayed)
    schedule.tick("L")
    acknowledged = schedule.members["L"].acknowledged() & set(new)
    schedule.crash("L", "B")
    schedule.elect("A", "FC")
    schedule.settle("AFC")
    return acknowledged, schedule.members["A"].commands


def test_03_an_acknowledgement_counts_only_in_its_own_term() -> None:
    acknowledged, kept = stale_acknowledgement(StockMember)
    assert acknowledged
    assert not acknowledged & set(kept), "stock acknowledged writes that a minority of failures destroyed"
    acknowledged, kept = stale_acknowledgement(OurMember)
    assert not acknowledged


# -- 4 -----------------------------------------------------------------------------------------------------


def commit_after_a_snapshot_chunk(member) -> tuple[int, set[bytes]]:
    """L has entries that no other member has. F leads and sends L the first chunk of its snapshot.

    Return how far L's commit index moved, and which of these entries L acknowledged.
    """
    options = {"logCompactionBatchSize": 64} if member is StockMember else {}
    schedule = led_by("L", "LFG", member, **options)
    lost = numbered("lost", 10)
    schedule.propose("L", *lost)
    schedule.tick("L")
    schedule.take()
    verified = schedule.members["L"].commit()
    schedule.elect("F", "G")
    schedule.propose("F", *(command + bytes(50) for command in numbered("y", 100)))
    schedule.settle("FG")
    schedule.members["F"].compact()
    schedule.tick("F")
    schedule.take()
    schedule.members["L"].postpone_election()
    for _ in range(6):
        schedule.now += STEP_S
        schedule.tick("F")
        sent = schedule.take("F", "L")
        chunks = [item for item in sent if kind(item[2]) == "snapshot"]
        schedule.deliver(chunks[:1] or sent)
        schedule.deliver(schedule.take("L", "F"))
        schedule.tick("L")
        if chunks:
            break
    assert chunks
    return schedule.members["L"].commit() - verified, schedule.members["L"].acknowledged() & set(lost)


def test_04_a_snapshot_chunk_does_not_commit_unverified_entries(monkeypatch) -> None:
    moved, acknowledged = commit_after_a_snapshot_chunk(StockMember)
    assert moved > 0
    assert acknowledged, "stock acknowledged writes that no other member ever saw"
    monkeypatch.setattr("ha.model.raft.snapshots.CHUNK_BYTES", 64)
    moved, acknowledged = commit_after_a_snapshot_chunk(OurMember)
    assert moved == 0
    assert not acknowledged


# -- 5, 6, 7, 8 --------------------------------------------------------------------------------------------


@stock_leaks_files
def test_05_snapshot_and_log_cannot_disagree_stock(tmp_path) -> None:
    """Killed after the dump was renamed and before the journal was cut."""
    schedule = led_by("L", "LFG", StockMember, directory=tmp_path)
    schedule.propose("L", *numbered("a", 50))
    schedule.settle("LFG")
    schedule.propose("L", *numbered("b", 10))
    schedule.flush("L")
    schedule.exchange("L", "FG")
    schedule.tick("L")
    assert set(numbered("b", 10)) <= schedule.members["L"].acknowledged()
    for name in "FG":
        schedule.members[name].compact()
    schedule.crash("L", "F", "G")
    for name in "FG":
        schedule.start(name)
        schedule.tick(name)
    schedule.elect("F", "G")
    schedule.settle("FG")
    lost = set(numbered("b", 10)) - set(schedule.members["F"].commands)
    schedule.crash("F", "G")
    assert len(lost) == 10, "stock lost acknowledged writes"


@pytest.mark.parametrize("at_s", [0.0, 0.001, 0.006, 0.011, 0.016, 1.0])
async def test_05_snapshot_and_log_cannot_disagree_ours(world, disk, at_s: float) -> None:
    """Power is lost at any moment around a compaction."""
    disk.device.sync_s = (0.005, 0.005)
    journal = await Journal.open(disk, "journal")
    for index in range(2, 50):
        journal.append(b"%d" % index, index, 1)
    await journal.sync()
    journal.compact(40, [b"state ", b"of 40"], 30)
    with trio.move_on_after(at_s):
        await journal.rewrite()
        await journal.sync()
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    covered = again.snapshot.index if again.snapshot else 1
    assert again.first_index <= covered
    assert again.last_index == 49


@stock_leaks_files
def test_06_a_snapshot_survives_a_restart_stock(tmp_path) -> None:
    """A journal file without a dump file: the compacted part of the state was in memory only."""
    schedule = led_by("L", "LFG", StockMember, directory=tmp_path, dump=False)
    schedule.propose("L", *numbered("a", 50))
    schedule.settle("LFG")
    for name in "LFG":
        schedule.members[name].compact()
        schedule.tick(name)
    schedule.crash("L", "F", "G")
    for name in "LFG":
        schedule.start(name)
    schedule.elect("L", "FG")
    schedule.settle("LFG", 20)
    commands = schedule.members["L"].commands
    schedule.crash("L", "F", "G")
    assert commands == [], "stock lost everything that was compacted"


async def test_06_a_snapshot_survives_a_restart_ours(autojump_clock) -> None:
    async with running_cluster("abc", snapshot_every=10) as cluster:
        await cluster.leader()
        for command in numbered("a", 50):
            await cluster.replicas["a"].propose(command)
        for name in "abc":
            await cluster.world.power_off(name)
        await cluster.start()
        await cluster.leader()
        await cluster.replicas["a"].read_barrier()
        assert cluster.machines["a"].commands == numbered("a", 50)


@stock_leaks_files
def test_07_a_damaged_snapshot_stops_the_member_stock(tmp_path) -> None:
    schedule = led_by("L", "LFG", StockMember, directory=tmp_path)
    schedule.propose("L", *numbered("a", 50))
    schedule.settle("LFG")
    for name in "LFG":
        schedule.members[name].compact()
        schedule.tick(name)
    (tmp_path / "F.dump").write_bytes(b"")
    schedule.crash("F")
    schedule.start("F")
    schedule.settle("LFG", 30)
    schedule.propose("L", b"z")
    schedule.settle("LFG", 30)
    commands = schedule.members["F"].commands
    schedule.crash("L", "F", "G")
    assert len(commands) < 51, "stock continues without its state"


async def test_07_a_damaged_snapshot_stops_the_member_ours(disk, journal) -> None:
    journal.install(Snapshot(10, 1, [b"the whole state"]))
    await journal.sync()
    data = disk.read("journal")
    for damaged in (b"", data[:-1], data.replace(b"whole", b"wHole")):
        await disk.replace("journal", damaged)
        with pytest.raises(JournalCorruptError):
            await Journal.open(disk, "journal")


@stock_leaks_files
def test_08_the_log_is_compacted_atomically_stock(tmp_path, monkeypatch) -> None:
    journal = FileJournal(str(tmp_path / "journal"))
    for index in range(1, 101):
        journal.add(b"x", index, 1)
    original = FileJournal.add

    def killed_on_the_way(self, command, index, term):
        if index == 60:
            raise KeyboardInterrupt
        original(self, command, index, term)

    monkeypatch.setattr(FileJournal, "add", killed_on_the_way)
    with pytest.raises(KeyboardInterrupt):
        journal.deleteEntriesTo(50)
    journal._destroy()
    again = FileJournal(str(tmp_path / "journal"))
    again._destroy()
    assert len(again) < 50, "stock lost the entries after it"


async def test_08_the_log_is_compacted_atomically_ours(disk, journal) -> None:
    for index in range(2, 101):
        journal.append(b"x", index, 1)
    await journal.sync()
    journal.compact(50, [b""], 50)
    await journal.rewrite()
    disk.device.sync_s = (1, 1)
    with trio.move_on_after(0.5):
        await journal.sync()
    disk.device.detach(power_lost=False)
    assert (await Journal.open(disk, "journal")).last_index == 100


# -- 9 -----------------------------------------------------------------------------------------------------


def leaders_after_a_repeated_vote(member) -> list[tuple[str, int]]:
    schedule = Schedule("ABCDE", member)
    for name, voters in (("A", "B"), ("C", "DE")):
        schedule.campaign(name, None)
        schedule.deliver(schedule.take(name, voters, "request_vote"))
        votes = schedule.take(voters, name, "vote")
        schedule.deliver(votes + votes)
        schedule.take()
    return [(m.name, m.term()) for m in schedule.members.values() if m.is_leader()]


def test_09_a_vote_counts_once() -> None:
    assert leaders_after_a_repeated_vote(StockMember) == [("A", 1), ("C", 1)], "stock has two leaders in one term"
    assert leaders_after_a_repeated_vote(OurMember) == [("C", 1)]


# -- 10 ----------------------------------------------------------------------------------------------------


def time_to_step_down(member) -> float:
    """L is cut off while F leads and commits. Return how long L remains leader."""
    schedule = led_by("L", "LFG", member)
    schedule.elect("F", "G")
    schedule.take("FG", "L")
    schedule.take("L")
    schedule.propose("F", b"new")
    schedule.settle("FG")
    schedule.take()
    begun = schedule.now
    while schedule.members["L"].is_leader() and schedule.now < begun + 60:
        schedule.now += STEP_S
        schedule.tick("L")
        schedule.take("L")
    return schedule.now - begun


def test_10_a_leader_without_majority_steps_down() -> None:
    assert time_to_step_down(StockMember) > 20, "a deposed stock leader leads for half a minute"
    assert time_to_step_down(OurMember) < 1.2


def test_10_a_read_needs_a_majority() -> None:
    """Stock has only local reads, so a deposed leader returns old state."""
    schedule = led_by("L", "LFG", StockMember)
    schedule.elect("F", "G")
    schedule.take("FG", "L")
    schedule.propose("F", b"new")
    schedule.settle("FG")
    assert schedule.members["L"].is_leader()
    assert b"new" not in schedule.members["L"].commands, "a stock leader would return the old state"

    schedule = led_by("L", "LFG", OurMember)
    core = schedule.members["L"].core
    core.read_index("while alone")
    schedule.tick("L")
    schedule.take("L")
    assert core.take_reads() == []
    core.read_index("with F")
    schedule.tick("L")
    schedule.exchange("L", "F")
    assert core.take_reads() == [("while alone", core.commit_index), ("with F", core.commit_index)]
    core.read_index("deposed")
    schedule.deliver([("F", "L", HigherTerm(core.term + 1))])
    assert core.take_reads() == [("deposed", None)]


# -- 11 ----------------------------------------------------------------------------------------------------


def test_11_a_request_delivered_twice_is_applied_once_stock() -> None:
    """A follower's command is applied, but the response is lost with the leader, so the follower retries."""
    schedule = led_by("L", "LFG", StockMember)
    schedule.propose("F", b"k")
    schedule.tick("F")
    schedule.deliver(schedule.take("F", "L"))
    schedule.flush("L")
    schedule.take("L", "F")
    schedule.deliver(schedule.take("L", "G"))
    schedule.crash("L")
    schedule.elect("G", "F")
    schedule.settle("FG")
    assert schedule.members["F"].outcomes[b"k"] != "ok"
    schedule.propose("F", b"k")
    schedule.settle("FG")
    assert schedule.members["F"].commands == [b"k", b"k"], "stock executes it twice"


async def test_11_a_request_delivered_twice_is_applied_once_ours(cluster) -> None:
    leader = await cluster.leader()
    follower = cluster.followers()[0]
    transport = cluster.replicas[follower]._transport
    original = transport.send

    def send_twice(peer, message) -> None:
        original(peer, message)
        if isinstance(message, Forward):
            original(peer, Forward(message.requests))

    transport.send = send_twice
    await cluster.replicas[follower].propose(b"k")
    await cluster.replicas[leader].propose(b"end")
    await cluster.settle()
    assert cluster.machines[leader].commands == [b"k", b"end"]


# -- 12 ----------------------------------------------------------------------------------------------------


def test_12_a_failing_caller_does_not_repeat_a_command_stock() -> None:
    schedule = led_by("L", "LFG", StockMember)

    def gone(result, failure) -> None:
        raise RuntimeError("the client is gone")

    schedule.members["L"].core.put(b"k", callback=gone)
    for _ in range(6):
        for name in "LFG":
            try:
                schedule.tick(name)
            except RuntimeError:
                continue
        schedule.deliver(schedule.take())
        schedule.now += STEP_S
        for name in "FG":
            schedule.members[name].postpone_election()
    assert [len(schedule.members[name].commands) for name in "LFG"] == [2, 1, 1], "stock's members differ"


async def test_12_a_failing_caller_does_not_repeat_a_command_ours(cluster) -> None:
    leader = await cluster.leader()
    with trio.move_on_after(0.0005) as gone:
        await cluster.replicas[leader].propose(b"k")
    assert gone.cancelled_caught
    await cluster.replicas[leader].propose(b"end")
    await cluster.settle()
    assert [cluster.machines[name].commands.count(b"k") for name in "abc"] == [1, 1, 1]


# -- 13 ----------------------------------------------------------------------------------------------------


def test_13_membership_changes_are_rejected() -> None:
    stock = led_by("L", "LFG", StockMember, dynamicMembershipChange=True)
    for name in "XYZ":
        stock.members["L"].core.addNodeToCluster(name)
    stock.tick("L")
    assert len(stock.members["L"].core.otherNodes) == 5, "stock accepts three changes at once, none committed"

    ours = led_by("L", "LFG", OurMember)
    with pytest.raises(Exception, match="disabled"):
        ours.members["L"].core.addNodeToCluster("X")


# -- 14 ----------------------------------------------------------------------------------------------------


def time_to_rejoin(member) -> float:
    """L returns with 100 entries of its own to a leader that has 200 others. Return how long it takes."""
    schedule = led_by("L", "LFG", member)
    schedule.propose("L", *numbered("x", 100))
    schedule.tick("L")
    schedule.take()
    schedule.elect("F", "G")
    schedule.propose("F", *numbered("y", 200))
    schedule.settle("FG")
    schedule.take()
    begun = schedule.now
    while len(schedule.members["L"].commands) < 200 and schedule.now < begun + 60:
        schedule.settle("LFG", 1)
    return schedule.now - begun


def test_14_a_diverged_log_is_repaired_in_a_few_rounds() -> None:
    assert time_to_rejoin(StockMember) > 5
    assert time_to_rejoin(OurMember) < 1


# -- 15 ----------------------------------------------------------------------------------------------------


def steps_down_when_deposed(member) -> bool:
    schedule = led_by("L", "LFG", member)
    schedule.elect("F", "G")
    schedule.settle("FG")
    schedule.take()
    schedule.now += STEP_S
    schedule.tick("L")
    schedule.exchange("L", "FG")
    return not schedule.members["L"].is_leader()


def test_15_a_deposed_leader_steps_down_at_once() -> None:
    assert not steps_down_when_deposed(StockMember)
    assert steps_down_when_deposed(OurMember)


def is_deposed_by_a_returning_member(member) -> bool:
    """G is cut off, campaigns several times, and returns. Return whether L is deposed."""
    schedule = led_by("L", "LFG", member)
    for _ in range(5):
        schedule.members["G"].expire_election_timer()
        schedule.tick("G")
        schedule.take("G")
        schedule.settle("LF", 2)
        schedule.take("LF", "G")
    schedule.members["G"].expire_election_timer()
    for _ in range(3):
        schedule.tick("G")
        schedule.exchange("G", "LF")
    schedule.tick("L")
    return not schedule.members["L"].is_leader()


def test_15_a_returning_member_does_not_depose_a_healthy_leader() -> None:
    assert is_deposed_by_a_returning_member(StockMember)
    assert not is_deposed_by_a_returning_member(OurMember)


# -- 16 ----------------------------------------------------------------------------------------------------


def test_16_entries_of_any_size_are_replicated() -> None:
    schedule = led_by("L", "LFG", StockMember)
    failed = 0
    for size in range(131_000, 131_072, 12):
        schedule = led_by("L", "LFG", StockMember)
        schedule.propose("L", bytes(size))
        try:
            schedule.settle("LFG", 3)
        except (EOFError, ValueError, pickle.UnpicklingError):
            failed += 1
    assert failed, "stock splits large entries incorrectly"

    for size in (131_000, 131_048, 131_072, (1 << 20) - 1, 1 << 20, (1 << 20) + 1, 3 << 19):
        schedule = led_by("L", "LFG", OurMember)
        schedule.propose("L", bytes(size))
        schedule.settle("LFG", 3)
        assert schedule.members["F"].commands == [bytes(size)]


# -- 17 ----------------------------------------------------------------------------------------------------


class SpinningError(Exception):
    pass


def clock_reads_of_a_tick(member) -> int:
    """G needs a snapshot while the leader takes one. Return how often one tick reads the clock."""
    schedule = led_by("L", "LFG", member)
    schedule.crash("G")
    schedule.propose("L", *numbered("a", 20))
    schedule.settle("LF")
    schedule.members["L"].compact()
    schedule.settle("LF", 1)
    schedule.start("G")
    schedule.now += STEP_S
    schedule.tick("L")
    schedule.deliver(schedule.take("L", "G"))
    schedule.propose("L", b"one more")
    schedule.settle("LF", 4)
    schedule.members["L"].core.forceLogCompaction()
    schedule.tick("L")
    schedule.deliver(schedule.take("G", "L"))
    schedule.now += STEP_S
    schedule.clock_reads = 0
    clock = schedule.clock

    def counting() -> float:
        if schedule.clock_reads > 1000:
            raise SpinningError
        return clock()

    schedule.clock = counting
    schedule.members["L"].core._clock = counting
    schedule.members["L"].connect("G")
    schedule.tick("L")
    return schedule.clock_reads


def test_17_sending_ends_without_the_clock() -> None:
    with pytest.raises(SpinningError):
        clock_reads_of_a_tick(StockMember)
    assert clock_reads_of_a_tick(OurMember) < 50


# -- 18 ----------------------------------------------------------------------------------------------------


def test_18_a_full_disk_raises_oserror_stock(tmp_path) -> None:
    """A full disk kills a process that writes to a memory map: `tests/e2e/world/test_stock_journal.py`."""
    journal = FileJournal(str(tmp_path / "journal"))
    assert isinstance(journal._FileJournal__journalFile._ResizableFile__mm, mmap.mmap), "stock maps its journal"
    journal._destroy()


async def test_18_a_full_disk_raises_oserror_ours(world) -> None:
    world.disk("a").device.disturbances.append(DiskFull("a"))
    with pytest.raises(OSError, match="No space"):
        await new_replica(world, "a").run()


# -- 19 ----------------------------------------------------------------------------------------------------


def test_19_every_proposal_is_answered_stock() -> None:
    """L is deposed, and receives a snapshot that replaces the entries for which its callers wait."""
    schedule = led_by("L", "LFG", StockMember)
    schedule.propose("L", b"k")
    schedule.tick("L")
    schedule.take()
    schedule.elect("F", "G")
    schedule.propose("F", *numbered("y", 50))
    schedule.settle("FG")
    schedule.members["F"].compact()
    schedule.tick("F")
    schedule.take()
    schedule.settle("LFG", 20)
    assert len(schedule.members["L"].commands) == 50
    assert b"k" not in schedule.members["L"].outcomes, "stock never calls back"


async def test_19_every_proposal_is_answered_ours(autojump_clock) -> None:
    """The deposed leader sends the proposal to the new leader."""
    async with running_cluster("abc", snapshot_every=10) as cluster:
        old = await cluster.leader()
        others = "".join(cluster.followers())
        results = []

        async def propose() -> None:
            results.append(await cluster.replicas[old].propose(b"k"))

        async with trio.open_nursery() as nursery:
            cluster.world.partition([old], others)
            nursery.start_soon(propose)
            new = await cluster.leader(among=others)
            for command in numbered("y", 50):
                await cluster.replicas[new].propose(command)
            cluster.world.heal()
        await cluster.settle()
        assert cluster.machines[new].commands == [*numbered("y", 50), b"k"]
        assert results == [51]
