"""The made-up run as a repair: its victim is lost for good, and is replaced after a restore."""

from msgspec.structs import replace

from ha.history import Event, FaultEvent, MemberSample, MembersChange, Rollback, StepBegin, StepEvent
from ha.history.result import AbandonedWrite, Loss, NodeRecord, Repair, Run
from tests.unit.report.sample import BOOT_S, CONTROL_PLANES, KILL_S, VICTIM, sample

NEW = "control-plane-4"
SURVIVORS = [node for node in CONTROL_PLANES if node != VICTIM]
MARKUP = "<script>[red]x[/red]</script>"
ROLLBACK = Rollback(at_s=7.1, until_s=7.4, cause="restore-snapshot", kept_revision=812)
STEPS = [
    StepEvent(at_s=7.0, took_s=0.5, index=0, step="restore-snapshot", nodes=SURVIVORS, evidence={"revision": 812}),
    StepEvent(at_s=8.0, took_s=0.1, index=1, step="remove-control-plane", target="lost", nodes=[VICTIM]),
    StepEvent(at_s=9.0, took_s=1.0, index=2, step="add-member", target="new", nodes=[NEW]),
    StepEvent(at_s=11.0, took_s=0.31, index=3, step="promote-member", target="learner", nodes=[NEW]),
]
FAILED = StepEvent(
    at_s=12.0,
    took_s=0.2,
    index=4,
    step="run",
    command=f"echo '{MARKUP}'\nexit 7",
    nodes=[NEW],
    outcome="failed",
    output="".join(f"line {i}\n" for i in range(50)) + MARKUP,
    error="the command exited with 7",
)


def repaired(*more: StepEvent) -> Run:
    run, steps = sample(), [*STEPS, *more]
    events: list[Event] = [
        replace(one, is_permanent=True) if isinstance(one, FaultEvent) else one
        for one in run.events
        if one.at_s < BOOT_S
    ]
    events += [StepBegin(at_s=one.at_s, index=one.index, step=one.step) for one in steps]
    events += [
        *steps,
        ROLLBACK,
        MembersChange(at_s=1.0, voters=CONTROL_PLANES),
        MembersChange(at_s=8.05, voters=SURVIVORS),
        MembersChange(at_s=9.1, voters=SURVIVORS, learners=[NEW]),
        MemberSample(at_s=9.5, member=NEW, node=NEW, reachable=True, term=4, leader=SURVIVORS[1]),
        MembersChange(at_s=11.3, voters=[*SURVIVORS, NEW]),
    ]
    shown = [AbandonedWrite(key=MARKUP, value="1", revision=813, acknowledged_s=4.0)]
    loss = Loss(writes=214, span_s=3.0, first_s=4.0, last_s=7.0, keys=14, shown=shown)
    has_failed = not all(step.is_done for step in steps)
    result = replace(
        run.result,
        faults=[replace(run.result.faults[0], is_permanent=True, undone_s=None, undo_evidence={})],
        nodes=[*run.result.nodes, NodeRecord(name=NEW, role="control-plane", address="127.0.0.9", components=["etcd"])],
        repair=Repair(
            start_s=KILL_S, steps_s=None if has_failed else 6.0, writes_s=0.6, rollbacks=[ROLLBACK], loss=loss
        ),
        verdict="fail" if has_failed else "pass",
    )
    return Run(result=result, operations=run.operations, events=sorted(events, key=lambda event: event.at_s))
