from ha.history import Event, Operation, PhaseEvent
from ha.live.observations import Observations
from ha.live.watched_run import _Tee
from tests.unit.live.sample import KUBERNETES


class Record:
    def __init__(self) -> None:
        self.times_s: list[float] = []

    def operation(self, operation: Operation) -> None:
        self.times_s.append(operation.invoked_s)

    def event(self, event: Event) -> None:
        self.times_s.append(event.at_s)


def test_page_shows_a_run_on_its_own_clock_and_leaves_the_record_unchanged() -> None:
    """The page is opened before the run starts: here 10 s before."""
    record, seen = Record(), Observations([], KUBERNETES, is_sparse=False)
    tee = _Tee(seen, record, lambda: 10.5)
    tee.event(PhaseEvent(at_s=0.5, phase="up"))
    write = Operation(
        workload="w", client=0, type="write", key="k", invoked_s=1.0, completed_s=1.5, outcome="ok", revision=1
    )
    tee.operation(write)
    seen.measure(12.0)
    assert record.times_s == [0.5, 1.0]
    assert (seen.phase, seen.clients.groups["write"].measured_to_s) == ("up", 11.5)
