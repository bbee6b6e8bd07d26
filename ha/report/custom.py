"""How reports show a user's system. It has only the operations and checks of its promises, which are claims."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ha.history.result import Result
from ha.report.presentation import Presentation
from ha.report.text import Check


class Custom(Presentation):
    self_explanatory = ("durability", "convergence", "liveness")
    failed_check_lines = 3  # the broken promise is what its user came for
    shows_unmeasured = False
    lost_from = "from the set"

    def __init__(self, result: Result) -> None:
        super().__init__(result)
        assert result.system is not None
        self._system = result.system
        self.front = result.system.client_role
        self.setting = "client", result.system.client
        self.counts_lost_writes = "durable" in result.system.promises
        self.probe_timeout_s = result.system.timeout_s

    def safety(self) -> list[Check]:
        return []

    def what_held(self, held: Collection[str], *, is_back: bool) -> str:
        again = "serves again and " if is_back and "liveness" in held else ""
        return f"The system {again}broke no promise: {', '.join(self._system.promises)}"

    def facts(self) -> list[tuple[str, str]]:
        return [self.setting, ("promises", ", ".join(self._system.promises))]

    def adjust_properties(self, values: dict[str, str], /) -> None:
        del values["timings"]
        values["promises"] = " ".join(self._system.promises)

    def caption(self, counts: Mapping[str, int]) -> str:
        star = " ★ marks who claimed to lead before the first fault." if self._system.leader_role else ""
        return super().caption(counts) + star
