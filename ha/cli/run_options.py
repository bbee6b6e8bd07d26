"""The options of a run that are not part of its scenario."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from ha.cli.systems import COMMANDS
from ha.spec import Scenario


class RunOptions(msgspec.Struct, frozen=True, kw_only=True):
    file: str
    chaos: str | None = None
    overrides: Sequence[str] = ()
    """The words of the command that changed the scenario."""
    watch: bool = False
    check_determinism: bool = False
    out: Path | None = None
    cluster: str = ""
    """The address of a Dask scheduler."""

    def words(self, spec: Scenario, seed: int) -> list[str]:
        """Return the arguments of ``ha run`` that repeat a run."""
        spell = COMMANDS[spec.topology.system_name].spell_file
        chaos = [] if self.chaos is None else ["--chaos", spell(self.chaos)]
        return [spell(self.file), *chaos, *self.overrides, "--seed", str(seed)]
