"""The Python API. Programs import its names from `ha`.

`ha.run` and `ha.up` execute the commands of the same name in another process. So they accept the same options and
report the same problems, and the caller's threads, signals and event loop do not matter. Rejected: a world inside the
caller, because a world forks, and needs the main thread and the signal handlers.

runs      `run` and its `Result`
clusters  `up`, `Cluster` and `Injection`
errors    the exceptions
command   executes a command under a guard
guard     the process that stops what a command started, even if the caller is killed
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ha.api.clusters import Cluster
    from ha.api.runs import Result

RUNNING: list[Cluster] = []
"""The clusters of this process that are up. `ha.pytest_plugin` describes them when a test fails."""
FINISHED: deque[Result] = deque(maxlen=20)
"""The latest results of this process, for the same purpose."""
