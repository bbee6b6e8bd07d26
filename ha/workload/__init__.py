"""Runs clients and records the history of their operations. The system under test supplies the clients.

load      `LoadGenerator` runs the `Driver` of each workload: set up, run, read back
pacing    open and closed loops, back-off after failures
recorder  results of requests, and the history

A checker can rely on three properties of a history. Every request that may have reached a server is recorded, with the
time when it began and ended, and with an outcome that claims no more than the client knows. No request is sent twice
under one identity. No two writes have the same value.
"""

from __future__ import annotations

from ha.workload.load import Context, Driver, LoadGenerator, NotSetUpError
from ha.workload.pacing import Arrivals
from ha.workload.recorder import Recorder

__all__ = ["Arrivals", "Context", "Driver", "LoadGenerator", "NotSetUpError", "Recorder"]
