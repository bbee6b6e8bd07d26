"""The boundary between the testbed and a system under test. Nothing here names a particular system.

protocols   what a system implements: `System` and `Running`. Its checkers are in `ha.check.checker`
engine      one part of a system, embedded or real
supervisor  boots nodes, restarts their first processes, and signals them for faults
start       the one way to start a system: `bring_up`
"""

from ha.system.protocols import (
    EventLog,
    Findings,
    NoLeaderSeenError,
    Running,
    Selection,
    Sighting,
    StepCall,
    StepFailedError,
    System,
)
from ha.system.start import NotReadyError, StartFailedError, bring_up, poll_ready
from ha.system.supervisor import NodePlan, Supervisor

__all__ = [
    "EventLog",
    "Findings",
    "NoLeaderSeenError",
    "NodePlan",
    "NotReadyError",
    "Running",
    "Selection",
    "Sighting",
    "StartFailedError",
    "StepCall",
    "StepFailedError",
    "Supervisor",
    "System",
    "bring_up",
    "poll_ready",
]
