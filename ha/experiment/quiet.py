"""Quiet periods: between faults, the nodes must become ready and serve their clients again.

Only requests that began in the period count. Each workload needs a write and a read, if it ever had one that succeeded.
"""

from __future__ import annotations

import trio

from ha.check.before import frequent_error
from ha.check.summary import group_of, is_failed
from ha.experiment.recording import Recording
from ha.history import Operation
from ha.system import NotReadyError, Running
from ha.world import Host, NotAttestedError

_POLL_S = 0.02


class QuietPeriods:
    """Implements `ha.chaos.moments.Recovery` for a load that begins now."""

    def __init__(self, running: Running, host: Host, recording: Recording) -> None:
        self._running, self._host, self._recording = running, host, recording
        self._read = len(recording.operations)
        self._served_s: dict[tuple[str, str], float] = {}
        """By workload and group: when the latest request that succeeded began."""

    async def wait_served(self, since_s: float | None = None) -> None:
        since_s = self._recording.now_s() if since_s is None else since_s
        while self._unserved(since_s) or not self._served_s:
            await trio.sleep(_POLL_S)

    async def wait_recovered(self) -> None:
        """Raises NotReadyError if the system fails to, and NotAttestedError if too few requests were sent to tell."""
        running, operations = self._running, self._recording.operations
        since_s, first = self._recording.now_s(), len(operations)
        limit_s = running.ready_limit_s + running.supervisor.backoff_max_s
        deadline = trio.current_time() + limit_s
        await running.wait_ready(self._host, timeout_s=limit_s)
        with trio.move_on_at(deadline):
            await self.wait_served(since_s)
            return
        for workload, group in self._unserved(since_s):
            failed = [o for o in operations[first:] if _kind(o) == (workload, group) and is_failed(o)]
            failed = [o for o in failed if o.invoked_s >= since_s]
            if len(failed) > len(running.supervisor.nodes):  # followers may refuse some
                what = f"no {group} of the workload {workload} succeeded"
                raise NotReadyError(f"{what} for {limit_s:g} s{frequent_error(failed)}")
        raise NotAttestedError(f"the requests of {limit_s:g} s do not show whether the system has recovered")

    def _unserved(self, since_s: float) -> list[tuple[str, str]]:
        operations = self._recording.operations
        for o in operations[self._read :]:
            if o.outcome == "ok" and group_of(o) in ("write", "read"):
                self._served_s[_kind(o)] = max(o.invoked_s, self._served_s.get(_kind(o), 0.0))
        self._read = len(operations)
        return [kind for kind, at_s in self._served_s.items() if at_s < since_s]


def _kind(operation: Operation) -> tuple[str, str]:
    return operation.workload, group_of(operation)
