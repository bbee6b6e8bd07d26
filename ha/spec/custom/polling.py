"""How often the probes of a user's system run. They must not load it, and they limit the resolution of its times."""

from __future__ import annotations

from ha.spec.custom.system import Probe

LEADER_PERIOD_S, READY_PERIOD_S, _COMMAND_PERIOD_S = 0.1, 0.25, 0.5
"""The shortest pauses between two probes of a node."""


def pause_s(probe: Probe | None, network_s: float) -> float:
    """Return the pause after a probe. `network_s`: that after one that starts no process."""
    return max(network_s, _COMMAND_PERIOD_S) if probe is not None and probe.command else network_s
