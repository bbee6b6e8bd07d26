"""Only Linux runs real processes. Other systems, such as macOS, simulate, and read what was recorded."""

from __future__ import annotations

import sys

from ha.spec.problems import Problem, SpecError

IS_LINUX = sys.platform == "linux"
USE_LINUX = "use a Linux VM or a container (docs/guides/docker.md)"


def require_linux(job: str, alternative: str = "") -> None:
    """Raise SpecError on another system. `alternative`: what the user can do there instead."""
    if not IS_LINUX:
        system = "macOS" if sys.platform == "darwin" else sys.platform
        advice = f"{alternative}, or {USE_LINUX}" if alternative else USE_LINUX
        raise SpecError([Problem(file="", field="", message=f"{job} needs Linux, and this is {system}; {advice}")])
