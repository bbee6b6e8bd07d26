"""What the live view knows about a cluster: its current state, and what changed in the last minutes. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ha.check.summary import group_of
from ha.experiment.judge import fault_records
from ha.history import (
    BackendChange,
    Event,
    FaultEvent,
    LeaseChange,
    MemberSample,
    NodeCondition,
    Operation,
    PhaseEvent,
    PodChange,
    ReadyChange,
)
from ha.history.result import FaultRecord, NodeRecord
from ha.live.availability import Availability
from ha.live.story import Entry, describe, describe_outages, describe_pause
from ha.report.lanes import holder_node
from ha.report.text import in_force_until_s

HISTORY_S = 300.0
"""How far the timeline can be scrolled back."""
_ENTRIES_MAX = 300
_SETTLE_S = 1.0
"""After this time the observer has reported the state of everything."""


class Observations:
    """Receives the operations and events of a cluster, as `ha.experiment.recording.Listener`.

    `is_sparse`: its clients send only a few requests per second.
    """

    def __init__(self, nodes: Iterable[NodeRecord], *, is_sparse: bool) -> None:
        self.nodes = list(nodes)
        self.clients = Availability(is_sparse=is_sparse)
        self.entries: list[Entry] = []
        """What has happened, in order."""
        self.version = 0
        """Changes whenever the page does."""
        self.phase = ""
        """The phase of a run. Empty for a cluster that stays up."""
        self.outstanding: Callable[[], Iterable[Operation]] = lambda: ()
        """The operations without a response."""
        self.leaders: dict[int, str | None] = {}
        """The node of the etcd leader before each fault, by the number of the fault."""
        self._is_sparse = is_sparse
        self._latest: dict[tuple[str, str], Event] = {}
        self._before: dict[tuple[str, str], Event] = {}
        """The state at the begin of the history."""
        self._recent: list[Event] = []
        self._faults: list[FaultEvent] = []
        self._unwritten: FaultEvent | None = None
        """The latest fault, until a later write has succeeded."""
        self._pause: tuple[float, float] | None = None
        """The times of that fault and that write. Cleared by `_report_pause`."""
        self._settled_s = 0.0
        self.is_settled = True
        """Whether the state of everything is known."""

    # --- what happens

    def operation(self, operation: Operation) -> None:
        self.clients.add(operation)
        fault = self._unwritten
        if fault is None or operation.completed_s is None or operation.invoked_s < fault.at_s + fault.took_s:
            return
        if operation.outcome == "ok" and group_of(operation) == "write":
            self._unwritten, self._pause = None, (fault.at_s, operation.completed_s)

    def event(self, event: Event) -> None:
        if isinstance(event, PhaseEvent):
            self.phase = event.phase
        elif isinstance(event, FaultEvent):
            self._faults.append(event)
            hits_writes = any(node.role != "worker" for node in self.nodes if node.name in event.nodes)
            if event.action == "inject" and event.attested and hits_writes and self.clients.groups:
                self._unwritten = event
            self.leaders.setdefault(event.index, self._leader_at(event.at_s))
            self._add(describe(event, None, leader=self.leaders[event.index]))
        elif (subject := _subject(event)) is not None:
            before = self._latest.get(subject)
            self._latest[subject] = event
            if event.at_s <= self._settled_s:
                self._recent = [one for one in self._recent if _subject(one) != subject]
            else:
                self._add(describe(event, before))
            self._recent.append(event)
        else:
            return
        self.version += 1

    def measure(self, now_s: float) -> None:
        """Measure the availability up to now, and forget what is too old."""
        before = self._shown_of_clients()
        self.is_settled = now_s > self._settled_s
        self._add(describe_outages(self.clients.measure(now_s, self.outstanding())))
        self._report_pause()
        self.version += self._shown_of_clients() != before
        self._forget(now_s - HISTORY_S)

    def _report_pause(self) -> None:
        """Report how long writes paused after a fault, unless the pause counts as an outage."""
        if self._pause is not None:
            (fault_s, written_s), self._pause = self._pause, None
            if all(window.end_s < fault_s for window in self.clients.groups["write"].outages):
                self._add(describe_pause(fault_s, written_s))
                self.version += 1

    def _shown_of_clients(self) -> list[tuple[object, ...]]:
        groups = self.clients.groups.items() if self.is_settled else ()
        return [(name, one.down_since_s, one.is_slow, len(one.outages), one.changes[-1:]) for name, one in groups]

    def restart(self, now_s: float) -> None:
        """Forget the current state, because it was not observed for a while. The faults and entries stay.

        What is observed first is not new, so it becomes no entry.
        """
        self._settled_s = now_s + _SETTLE_S
        self.is_settled = False
        self.clients = Availability(is_sparse=self._is_sparse)
        self._unwritten = self._pause = None
        self._latest.clear()
        self._before.clear()
        self._recent.clear()
        self.version += 1

    def _add(self, entry: Entry | None) -> None:
        if entry is not None:
            self.entries.append(entry)
            self.entries.sort(key=lambda one: one.at_s)
            del self.entries[:-_ENTRIES_MAX]

    def _forget(self, before_s: float) -> None:
        old = [event for event in self._recent if event.at_s < before_s]
        if old:
            self._recent = [event for event in self._recent if event.at_s >= before_s]
            for event in old:
                subject = _subject(event)
                assert subject is not None
                self._before[subject] = event
                if isinstance(event, PodChange) and event.deleted:
                    del self._before[subject]
                    self._latest.pop(subject, None)
        self.clients.forget(before_s)

    # --- the current state

    def history(self) -> list[Event]:
        """The events of the last minutes, and before them the latest one of each component."""
        return [*self._before.values(), *self._recent]

    @property
    def faults(self) -> list[FaultRecord]:
        return fault_records(self._faults)

    @property
    def faults_in_force(self) -> list[FaultRecord]:
        return [fault for fault in self.faults if in_force_until_s(fault, float("inf")) == float("inf")]

    @property
    def cut_links(self) -> set[tuple[str, str]]:
        """The links that are cut now, each from a node to another."""
        by_fault: dict[int, set[tuple[str, str]]] = {}
        for event in self._faults:
            links = by_fault.setdefault(event.index, set())
            (links.update if event.action == "inject" else links.difference_update)(event.links)
        return {link for links in by_fault.values() for link in links}

    @property
    def leader(self) -> str | None:
        """The node of the etcd leader. None if no member that responds leads."""
        leads = [one for one in self.members.values() if one.reachable and one.leader == one.member]
        return max(leads, key=lambda one: one.term or 0).node if leads else None

    def _leader_at(self, at_s: float) -> str | None:
        """The node of the etcd leader at a time, for example before a fault that is known only now."""
        samples = [one for one in self.history() if isinstance(one, MemberSample) and one.at_s <= at_s]
        leads = [one for one in samples if one.leader == one.member]
        return max(leads, key=lambda one: one.at_s).node if leads else None

    @property
    def members(self) -> dict[str, MemberSample]:
        """The etcd members by node."""
        return {event.node: event for event in self._latest.values() if isinstance(event, MemberSample)}

    @property
    def api_servers(self) -> dict[str, bool]:
        """Whether the API server of each node is ready."""
        return {event.node: event.ready for event in self._latest.values() if isinstance(event, ReadyChange)}

    @property
    def backends(self) -> dict[str, bool]:
        """Whether the load balancer uses the API server of each node."""
        return {event.backend: event.up for event in self._latest.values() if isinstance(event, BackendChange)}

    @property
    def active(self) -> dict[str, str]:
        """The node of the active instance, by component."""
        return {
            event.name: holder_node(event.holder) for event in self._latest.values() if isinstance(event, LeaseChange)
        }

    @property
    def conditions(self) -> dict[str, str]:
        """The condition Ready of each Node."""
        return {event.node: event.ready for event in self._latest.values() if isinstance(event, NodeCondition)}

    @property
    def pods(self) -> list[PodChange]:
        """The Pods of users: all but static ones."""
        return [
            event
            for event in self._latest.values()
            if isinstance(event, PodChange) and not event.deleted and not event.is_component
        ]


def _subject(event: Event) -> tuple[str, str] | None:  # noqa: PLR0911  (a table)
    """What an event is about. None: nothing that the page shows."""
    match event:
        case MemberSample():
            return "member", event.member
        case BackendChange():
            return "backend", event.backend
        case ReadyChange():
            return "API server", event.node
        case LeaseChange():
            return "Lease", event.name
        case NodeCondition():
            return "Node", event.node
        case PodChange():
            return "Pod", event.uid
    return None
