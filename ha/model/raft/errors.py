"""Errors of the replicated log. `definite` means that the command certainly had no effect."""

from __future__ import annotations

from ha.model.raft.configuration import Objection


class RaftError(Exception):
    """A request to the replicated log failed."""

    definite: bool = False


class NoLeaderError(RaftError):
    """No leader was found in time; nothing was proposed."""

    definite = True


class RequestTimeoutError(RaftError):
    """The request timed out. Its command may have been applied, or be applied later."""


class TooLargeError(RaftError):
    """The command exceeds the size limit of a log entry; nothing was proposed."""

    definite = True


class OverloadedError(RaftError):
    """Too many proposals are pending; this one was not added."""

    definite = True


class OutcomeUnknownError(RaftError):
    """The command was proposed but its result is lost: it may have been applied, or be applied later."""


class ChangeRefusedError(RaftError):
    """The leader refused a change of the membership."""

    definite = True

    def __init__(self, objection: Objection) -> None:
        super().__init__(objection)
        self.objection = objection


class RemovedError(Exception):
    """The member was removed from the cluster. Its disk can never take part again."""


class JoinError(Exception):
    """A member with an empty disk found no cluster that expects it."""


class RejoinError(Exception):
    """The disk was empty, and the cluster has changed since it was founded. Start again, to join an existing one."""


class JournalCorruptError(Exception):
    """The journal is damaged where it was durable, so a start could lose acknowledged data.

    A restart does not help: the member needs an empty disk, which its peers fill again (`ha.model.raft.admission`). The
    message names the file and the byte.
    """
