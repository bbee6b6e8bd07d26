"""Exit codes, and the exception that ends a command with one."""

from __future__ import annotations

from typing import Final

from ha.history.result import Verdict

OK: Final = 0
FAILED: Final = 1
BAD_INPUT: Final = 2
INCONCLUSIVE: Final = 3
INTERRUPTED: Final = 130
READER_GONE: Final = 141
"""The exit code of a process that SIGPIPE ended, as in ``ha run … | head``."""

OF_VERDICT: Final[dict[Verdict, int]] = {"pass": OK, "fail": FAILED, "inconclusive": INCONCLUSIVE}


class CommandError(Exception):
    """Ends a command with a message and an exit code. `logs`: the files of a cluster that did not start."""

    def __init__(self, message: str, code: int = FAILED, logs: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.logs = logs
