"""The checkers of a user's system: one for each kind of promise. A promise that the file does not make is not judged.

A violation counts however little else was observed. Its absence counts only if the clients were served often enough,
and if the final reads succeeded.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf

import msgspec

from ha.check import transactions
from ha.check.checker import Checker, CheckResult, RecordedRun
from ha.check.describe import show
from ha.check.linearizability import Linearizability, counterexample, values
from ha.check.violation import Violation
from ha.custom.workloads.sessions import isolation_of, node_of
from ha.history import Operation
from ha.history.calls import Call, to_call
from ha.history.lists import Append
from ha.history.result import ShownOperation
from ha.spec.system import SystemSpec

_SUCCESSES_MIN = 10
_SHOWN_WRITES = 3


def linearizable(run: RecordedRun) -> Iterator[CheckResult]:
    """One order of the operations on each register explains every response."""
    system = _system(run)
    if "linearizable" not in system.promises:
        return
    operations = _of_workload(run.operations, "register")
    found = values.check(_calls(system, operations), initial=None)
    result = CheckResult("linearizability", "the registers are linearizable", [], method=found.method)
    reads = [o for o in operations if o.type == "read" and o.outcome == "ok"]
    if len(reads) >= _SUCCESSES_MIN and all(read.value is None for read in reads):
        yield result._replace(inconclusive_reason="no read found any value, so the client may read the wrong place")
    elif found.verdict is False:
        yield _with_counterexample(result, found)
    elif found.verdict is None:
        yield result._replace(inconclusive_reason=found.explanation[0])
    else:
        yield result._replace(inconclusive_reason=_untested_registers(run, operations))


def _calls(system: SystemSpec, operations: Sequence[Operation]) -> list[Call]:
    """Values are unique. So a write of unknown outcome that no read has returned explains nothing, and is left out."""
    read = {o.value for o in operations if o.type == "read"}
    calls = ((o, to_call(o)) for o in operations if o.outcome == "ok" or (o.type == "write" and o.value in read))
    return [msgspec.structs.replace(call, client=_client(system, o)) for o, call in calls if call is not None]


def _with_counterexample(result: CheckResult, found: Linearizability) -> CheckResult:
    example = counterexample.shrink_calls(found, None)
    shown, read = example.shown(), example.contradicting
    assert isinstance(read, Call), "the history consists of calls"
    value = "nothing" if read.value is None else repr(read.value[:100])
    reason = (
        f"the history is not linearizable: client {read.client} read {value} from {read.key} at {read.start:.3f} s, "
        "which no order of the operations explains"
    )
    violation = Violation(reason, [f"{one.client}: {one.what} at {one.start:.3f} s" for one in shown], at_s=read.end)
    return result._replace(violations=[violation], counterexample=shown)


def _untested_registers(run: RecordedRun, operations: Sequence[Operation]) -> str:
    writes, reads = ([o for o in operations if o.type == type_] for type_ in ("write", "read"))
    if reason := _too_few(writes, "writes", "register") or _too_few(reads, "reads", "register"):
        return reason
    unread = {o.key for o in writes if o.outcome == "ok"} - {o.key for o in run.final_reads}
    return _no_final_read(run, reads) if unread else _overwritten_unread(run, writes, reads)


def _overwritten_unread(run: RecordedRun, writes: Sequence[Operation], reads: Sequence[Operation]) -> str:
    """If only writes succeed after a fault, the final reads return their values and cannot show what it did."""
    last_s = max((fault.injected_s for fault in run.faults), default=inf)
    final_s = min((read.invoked_s for read in run.final_reads), default=inf)
    has_written, has_read = (
        any(o.outcome == "ok" and last_s < o.invoked_s < final_s for o in some) for some in (writes, reads)
    )
    if has_written and not has_read:
        return f"after the fault at {last_s:.1f} s, writes succeeded but no read did; let the load last longer"
    return ""


def durable(run: RecordedRun) -> Iterator[CheckResult]:
    """Every acknowledged element of the set is there in the end. `ha.custom.workloads.elements` does the final read."""
    system = _system(run)
    if "durable" not in system.promises:
        return
    operations = _of_workload(run.operations, "set")
    writes = sorted((o for o in operations if o.type == "write"), key=lambda o: o.invoked_s)
    acknowledged = [o for o in writes if o.outcome == "ok"]
    final = {o.key: o for o in _of_workload(run.final_reads, "set")}
    lost = [o for o in acknowledged if o.key in final and final[o.key].value is None]
    summary = f"{len(lost)} of {len(acknowledged)} acknowledged writes lost"
    result = CheckResult("durability", "the writes are durable", [], summary=summary)
    if lost:
        nodes = sorted({node_of(system, o.client) for o in lost})
        is_everywhere = len(nodes) == system.roles[system.client_role].count
        writers = "" if is_everywhere else f" by the clients of {', '.join(nodes)}"
        first_s, last_s = min(map(_acknowledged_s, lost)), max(map(_acknowledged_s, lost))
        read = final[lost[0].key]
        yield result._replace(
            summary=f"{summary}, written from {first_s:.1f} s to {last_s:.1f} s{writers}",
            violations=[_lost_write(system, write, read) for write in lost],
            counterexample=[
                *(_show(system, write) for write in lost[:_SHOWN_WRITES]),
                _show(system, read, response="absent in the final read"),
            ],
        )
    elif reason := _too_few(writes, "writes", "set"):
        yield result._replace(inconclusive_reason=reason)
    elif any(o.key not in final for o in acknowledged):
        yield result._replace(inconclusive_reason=_no_final_read(run, [o for o in operations if o.type == "read"]))
    else:
        yield result


def _acknowledged_s(write: Operation) -> float:
    assert write.completed_s is not None, "it has a response"
    return write.completed_s


def _lost_write(system: SystemSpec, write: Operation, final: Operation) -> Violation:
    reason = (
        f"{write.key} was acknowledged to client {_client(system, write)} at {_acknowledged_s(write):.3f} s, "
        f"and is absent for client {_client(system, final)} at {final.invoked_s:.3f} s"
    )
    return Violation(reason, at_s=write.completed_s)


def isolated(run: RecordedRun) -> Iterator[CheckResult]:
    """The transactions keep the strongest isolation that is promised, which includes the weaker ones."""
    isolation = isolation_of(_system(run))
    if isolation is None:
        return
    operations = _of_workload(run.operations, "list-append")
    result = transactions.as_check_result(transactions.check(operations, isolation))
    reason = _too_few(operations, "transactions", "list-append")
    if not reason and _has_unread_list(operations, run.final_reads):
        reason = _no_final_read(run, operations)
    yield result._replace(inconclusive_reason=reason or result.inconclusive_reason)


def _has_unread_list(operations: Sequence[Operation], final_reads: Sequence[Operation]) -> bool:
    steps = (step for o in operations if o.outcome == "ok" for step in o.transaction or ())
    read = {step.key for o in final_reads for step in o.transaction or ()}
    return any(isinstance(step, Append) and step.key not in read for step in steps)


CHECKERS: Sequence[Checker] = (linearizable, durable, isolated)


def _system(run: RecordedRun) -> SystemSpec:
    system = run.scenario.topology.system
    assert system is not None, "only a user's system makes promises"
    return system


def _of_workload(operations: Sequence[Operation], type_: str) -> list[Operation]:
    """An experiment has at most one workload of a type, which has the name of the type."""
    return [o for o in operations if o.workload == type_]


def _client(system: SystemSpec, operation: Operation) -> str:
    return f"{operation.client} of {node_of(system, operation.client)}"


def _show(system: SystemSpec, operation: Operation, response: str = "") -> ShownOperation:
    shown = show(operation, response=response, contradicts=bool(response))
    return msgspec.structs.replace(shown, client=f"client {_client(system, operation)}")


def _too_few(operations: Sequence[Operation], noun: str, workload: str) -> str:
    """Return a clause if too few of these operations succeeded, with the most frequent error."""
    if not operations:
        return f"no {workload} workload sent any {noun}"
    successes = sum(o.outcome == "ok" for o in operations)
    if successes >= _SUCCESSES_MIN:
        return ""
    errors = Counter(o.error for o in operations if o.error)
    error = f"; the most frequent error: {errors.most_common(1)[0][0]}" if errors else ""
    return f"only {successes} of {len(operations)} {noun} succeeded, and {_SUCCESSES_MIN} are needed{error}"


def _no_final_read(run: RecordedRun, reads: Sequence[Operation]) -> str:
    if not run.is_recovered:
        return "there was no final read, because the system did not become ready again"
    error = next((o.error for o in reversed(reads) if o.error), None)
    return "the final read failed" + (f": {error}" if error else "")
