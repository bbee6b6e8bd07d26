from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator
from pathlib import Path

import pytest
import trio

from ha.model.raft import JournalCorruptError
from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.records import Kind, encode_batch, encode_record
from ha.world import DiskError, File
from ha.world.real.disk import RealDisk
from ha.world.sim.disk import ProcessDisk
from tests.fakes.world import FakeWorld


def descriptors() -> set[Path]:
    return set(Path("/proc/self/fd").iterdir())


async def test_a_new_journal_has_only_the_initial_entry(world) -> None:
    journal = await Journal.open(world.disk("a"), "raft/journal")
    assert [(index, term) for _, index, term in journal.entries] == [(1, 0)]
    assert (journal.term, journal.vote, journal.incarnation) == (0, None, 1)


async def test_everything_synced_survives_a_power_failure(
    world: FakeWorld, disk: ProcessDisk, journal: Journal
) -> None:
    journal.set_term(3, "b")
    for index in range(2, 10):
        journal.append(b"%d" % index, index, 3)
    journal.truncate(6)
    journal.append(b"other", 6, 4)
    await journal.sync()
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    assert again.entries == journal.entries
    assert (again.term, again.vote) == (3, "b")


async def test_each_start_increments_the_incarnation(world) -> None:
    """Even if the power fails right after the start: no two starts share a number."""
    for expected in range(1, 5):
        assert (await Journal.open(world.disk("a"), "journal")).incarnation == expected
        await world.power_off("a")


@pytest.mark.parametrize("seed", range(30))
async def test_a_power_failure_keeps_synced_batches_and_no_partial_one(autojump_clock, seed: int) -> None:
    async with FakeWorld(seed=seed) as world:
        disk = world.disk("a")
        journal = await Journal.open(disk, "journal")
        journal.append(b"synced", 2, 1)
        await journal.sync()
        for index in range(3, 8):
            journal.append(b"x" * 50, index, 1)
        disk.device.disturbances.append(DiskError("a"))
        with pytest.raises(OSError, match="Input/output"):
            await journal.sync()
        disk.device.disturbances.clear()
        await world.power_off("a")
        assert (await Journal.open(disk, "journal")).last_index in (2, 7)


async def test_recovery_removes_a_torn_batch_before_the_next_write(disk) -> None:
    await Journal.open(disk, "journal")
    whole = disk.read("journal")
    await disk.replace("journal", whole + b"torn" + bytes(99))
    journal = await Journal.open(disk, "journal")
    journal.append(b"after", 2, 1)
    await journal.sync()
    assert (await Journal.open(disk, "journal")).entries[-1] == (b"after", 2, 1)


async def test_a_gap_in_the_log_is_an_error(disk) -> None:
    await Journal.open(disk, "journal")
    data = disk.read("journal")
    await disk.replace("journal", data + encode_batch(encode_record(Kind.ENTRY, 9, 1, b"x"), len(data)))
    with pytest.raises(JournalCorruptError, match="entry 9 follows entry 1"):
        await Journal.open(disk, "journal")


async def test_compaction_keeps_the_end_of_the_log(disk, journal) -> None:
    for index in range(2, 50):
        journal.append(b"%d" % index, index, 1)
    journal.set_term(2, "c")
    journal.compact(40, [b"state"], 35)
    await journal.rewrite()
    await journal.sync()
    again = await Journal.open(disk, "journal")
    assert (again.first_index, again.last_index) == (35, 49)
    assert again.snapshot == Snapshot(40, 1, [b"state"])
    assert (again.term, again.vote) == (2, "c")


@pytest.mark.parametrize("stop_at", range(7))
async def test_a_power_failure_during_a_rewrite_loses_nothing(
    world: FakeWorld, disk: ProcessDisk, journal: Journal, stop_at
) -> None:
    for index in range(2, 50):
        journal.append(b"%d" % index, index, 1)

    async def synced() -> None:
        await journal.sync()

    async def recorded() -> None:
        journal.truncate(48)
        journal.append(b"other", 48, 3)
        journal.set_term(3, "b")

    async def compacted() -> None:
        journal.compact(40, [b"state"], 35)

    steps = [synced, compacted, recorded, synced, journal.rewrite, synced]
    for step in steps[:stop_at]:
        await step()
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    assert again.last_index == (1 if stop_at == 0 else 49 if stop_at < 4 else 48)
    assert again.term == (3 if stop_at >= 4 else 0)
    assert again.first_index == (35 if stop_at == 6 else 1)
    assert (again.snapshot is not None) == (stop_at == 6)
    if stop_at >= 4:
        assert again.entries[-1] == (b"other", 48, 3)
        assert again.entries[-14:] == journal.entries[-14:]


async def test_the_journal_stays_usable_during_a_rewrite(world, disk, journal) -> None:
    journal.append(b"2", 2, 1)
    journal.compact(2, [b"state"], 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(journal.rewrite)
        await trio.lowlevel.checkpoint()
        for index in range(3, 6):
            journal.append(b"%d" % index, index, 1)
            await journal.sync()
    await journal.sync()
    journal.append(b"6", 6, 1)
    await journal.sync()
    assert not journal.is_being_rewritten
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    assert [entry[0] for entry in again.entries] == [b"2", b"3", b"4", b"5", b"6"]
    assert again.snapshot == Snapshot(2, 1, [b"state"])


@pytest.mark.parametrize(("steps", "is_written"), [(1, False), (4, True)])
async def test_a_snapshot_installed_during_a_rewrite_wins(
    disk: ProcessDisk, journal: Journal, monkeypatch, steps: int, *, is_written: bool
) -> None:
    """Both while the pieces are taken and while the new file is written."""
    journal.append(b"2", 2, 1)
    prepared: list[str] = []
    prepare = disk.prepare

    def noted(path: str, make: Callable[[], Iterable[bytes]]) -> Awaitable[File]:
        prepared.append(path)
        return prepare(path, make)

    monkeypatch.setattr(disk, "prepare", noted)
    journal.compact(2, [b"old"], 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(journal.rewrite)
        for _ in range(steps):
            await trio.lowlevel.checkpoint()
        assert bool(prepared) == is_written
        journal.install(Snapshot(100, 7, [b"new"]))
        await journal.sync()
    assert not journal.is_being_rewritten
    assert not journal.is_dirty
    again = await Journal.open(disk, "journal")
    assert again.snapshot == Snapshot(100, 7, [b"new"])
    assert (again.first_index, again.last_index) == (100, 100)


async def test_a_rewrite_pauses_longer_than_it_works(autojump_clock, journal) -> None:
    journal.append(b"2", 2, 1)

    def pieces() -> Iterator[bytes]:
        for _ in range(10):
            autojump_clock.jump(0.01)  # the time that it takes to make one
            yield b"piece"

    journal.compact(2, pieces(), 2)
    begun_s = trio.current_time()
    await journal.rewrite()
    assert trio.current_time() - begun_s >= 10 * 0.01 * (1 + 4)


async def test_a_rewrite_leaves_little_for_the_final_sync(
    world: FakeWorld, disk: ProcessDisk, journal: Journal
) -> None:
    journal.append(b"2", 2, 1)
    journal.compact(2, [b"state"], 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(journal.rewrite)
        await trio.lowlevel.checkpoint()
        for index in range(3, 13):
            journal.append(bytes(500_000), index, 1)
    assert journal._next is not None
    assert journal._next.backlog_bytes <= 1 << 20, "the final sync writes too much"
    await journal.sync()
    assert not journal.is_being_rewritten
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    assert again.snapshot == Snapshot(2, 1, [b"state"])
    assert again.entries == journal.entries


async def test_a_fast_writer_cannot_delay_a_rewrite_forever(
    world: FakeWorld, disk: ProcessDisk, journal: Journal
) -> None:
    journal.append(b"2", 2, 1)

    async def record() -> None:
        while True:
            journal.append(bytes(1_000_000), journal.last_index + 1, 1)
            await trio.sleep(sum(disk.device.sync_s) / 2)

    journal.compact(2, [b"state"], 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(record)
        with trio.fail_after(200 * disk.device.sync_s[1]):
            await journal.rewrite()
        nursery.cancel_scope.cancel()
    await journal.sync()
    assert not journal.is_being_rewritten
    await world.power_off("a")
    assert (await Journal.open(disk, "journal")).entries == journal.entries


async def test_a_cancelled_rewrite_leaves_no_file_open(tmp_path, monkeypatch) -> None:
    journal = await Journal.open(RealDisk(tmp_path), "journal")
    journal.append(b"2", 2, 1)
    await journal.sync()
    journal.compact(2, [b"state"], 2)
    for index in range(3, 9):
        journal.append(bytes(500_000), index, 1)
    before = descriptors()
    with trio.CancelScope() as scope:

        def stopping(body: bytes, offset: int) -> bytes:
            scope.cancel()
            return encode_batch(body, offset)

        monkeypatch.setattr(
            "ha.model.raft.journal.encode_batch", stopping
        )  # the first thing after the new file was written
        await journal.rewrite()
    assert scope.cancelled_caught
    assert descriptors() == before
    assert [path.name for path in tmp_path.iterdir()] == ["journal"]
    journal.close()


async def test_entries_after_an_installed_snapshot_survive(
    world: FakeWorld, disk: ProcessDisk, journal: Journal
) -> None:
    journal.install(Snapshot(100, 7, [b"state"]))
    await journal.sync()
    journal.append(b"next", 101, 7)
    await journal.sync()
    await world.power_off("a")
    assert (await Journal.open(disk, "journal")).entries[-1] == (b"next", 101, 7)


async def test_there_is_one_vote_per_term(journal) -> None:
    journal.set_term(1, "b")
    with pytest.raises(AssertionError):
        journal.set_term(1, "c")
    with pytest.raises(AssertionError):
        journal.set_term(0, None)


def test_a_slice_holds_at_least_one_entry_and_stops_at_the_limit() -> None:
    journal = Journal()
    for index in range(2, 12):
        journal.append(bytes(100), index, 1)
    assert [index for _, index, _ in journal.slice(3, 1)] == [3]
    assert [index for _, index, _ in journal.slice(3, 250)] == [3, 4, 5]
    assert len(journal.slice(3, 1 << 20)) == 9


@pytest.mark.parametrize("share", [0.0, 0.3, 0.99])
def test_on_a_real_disk_an_unfinished_batch_is_dropped(tmp_path: Path, share: float) -> None:
    """As when a process is killed during a write. The simulated disk tests power failures."""

    async def die_and_return() -> None:
        journal = await Journal.open(RealDisk(tmp_path), "journal")
        journal.append(b"acknowledged", 2, 1)
        await journal.sync()
        torn = encode_batch(encode_record(Kind.ENTRY, 3, 1, bytes(1500)), journal._end)
        with (tmp_path / "journal").open("r+b") as file:  # the journal's own is not closed: its process is dead
            file.seek(journal._end)
            file.write(torn[: int(share * len(torn))])
        again = await Journal.open(RealDisk(tmp_path), "journal")
        assert again.last_index == 2
        again.append(b"next", 3, 1)
        await again.sync()
        again.close()
        assert (await Journal.open(RealDisk(tmp_path), "journal")).entries[-1] == (b"next", 3, 1)

    trio.run(die_and_return)


async def test_the_commit_index_is_written_with_other_records_and_at_a_stop(
    world: FakeWorld, disk: ProcessDisk, journal: Journal
) -> None:
    for index in range(2, 5):
        journal.append(b"x", index, 1)
    journal.commit_index = 2
    await journal.sync()
    journal.commit_index = 3
    assert not journal.is_dirty
    await world.power_off("a")
    again = await Journal.open(disk, "journal")
    assert again.commit_index == 2
    again.commit_index = 4
    again.write_commit()
    again.close()
    assert (await Journal.open(disk, "journal")).commit_index == 4
