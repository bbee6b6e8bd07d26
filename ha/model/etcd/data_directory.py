"""The data directory of our member. It is ``data``, as for the real etcd, so the same runbook works for both.

    data/raft/             the journal
    data/defragmented/     an empty file, named after the position of the last defragmentation (`ha.model.etcd.quota`)
    data/member/snap/db    a database that ``etcdutl snapshot restore`` wrote

A member without a journal founds a new cluster from the database. Its first journal contains the whole state and is
written atomically. So after a crash there is either no journal, and the import is repeated, or a complete one, and the
database is ignored. After the import the member removes it.

Earlier releases kept the journal in ``raft``, where a runbook that deletes ``data`` would miss it.
"""

from __future__ import annotations

import re

from ha.model.etcd.backup import Backup, decode_backup
from ha.model.etcd.bolt import DamagedDatabaseError
from ha.world import Disk

DATA_DIRECTORY = "data"
JOURNAL_DIRECTORY = f"{DATA_DIRECTORY}/raft"
RESTORED_DIRECTORY = f"{DATA_DIRECTORY}/member"
RESTORED_DATABASE = f"{RESTORED_DIRECTORY}/snap/db"
_DEFRAGMENTED = f"{DATA_DIRECTORY}/defragmented"
_POSITION = re.compile(r"(\d+)-(\d+)")
_OLD_JOURNAL_DIRECTORY = "raft"


async def migrate(disk: Disk) -> None:
    """Move the journal of an earlier release into the data directory. A restored database replaces it.

    It can be repeated after a crash: each copy is atomic, and none is overwritten.
    """
    names = disk.list(_OLD_JOURNAL_DIRECTORY)
    if not names:
        return
    if not _has_database(disk):
        for name in sorted(set(names) - set(disk.list(JOURNAL_DIRECTORY))):
            await disk.replace(f"{JOURNAL_DIRECTORY}/{name}", disk.read(f"{_OLD_JOURNAL_DIRECTORY}/{name}"))
    disk.remove(_OLD_JOURNAL_DIRECTORY)


def read_restored(disk: Disk) -> Backup | None:
    """Return the state to found a cluster from, or None. Raises DamagedDatabaseError."""
    if "journal" in disk.list(JOURNAL_DIRECTORY) or not _has_database(disk):
        return None
    remedy = f"remove the directory {DATA_DIRECTORY}, and create it with `etcdutl snapshot restore`"
    try:
        backup = decode_backup(disk.read(RESTORED_DATABASE))
    except DamagedDatabaseError as error:
        raise DamagedDatabaseError(f"{RESTORED_DATABASE}: {error}; {remedy}") from error
    if not backup.members:
        raise DamagedDatabaseError(f"{RESTORED_DATABASE}: it lists no members; {remedy}")
    return backup


def _has_database(disk: Disk) -> bool:
    directory, _, name = RESTORED_DATABASE.rpartition("/")
    return name in disk.list(directory)


def read_defragmented(disk: Disk) -> tuple[int, int]:
    """Return `Space.defragmented_at`."""
    found = [match for name in disk.list(_DEFRAGMENTED) if (match := _POSITION.fullmatch(name))]
    return max(((int(match[1]), int(match[2])) for match in found), default=(0, 0))


async def write_defragmented(disk: Disk, position: tuple[int, int]) -> None:
    """Store `Space.defragmented_at` durably. Raises OSError."""
    older = [name for name in disk.list(_DEFRAGMENTED) if _POSITION.fullmatch(name)]
    newest = f"{position[0]}-{position[1]}"
    await disk.replace(f"{_DEFRAGMENTED}/{newest}", b"")
    for name in older:
        if name != newest:
            disk.remove(f"{_DEFRAGMENTED}/{name}")
