"""Supplies a repetition with the files that its run did not store.

Scripts look for them next to the stored ones. So both are copied into a temporary folder, which replaces ``inputs/``.
Rejected: links, through which a script would change the originals.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict, replace

from ha.control.errors import BAD_INPUT, CommandError
from ha.control.messages import show_notes
from ha.spec import Scenario
from ha.spec.document import INPUTS, Document


@contextmanager
def with_originals(scenario: Scenario, document: Document) -> Iterator[tuple[Scenario, Mapping[Path, Path]]]:
    """Yield the scenario to run, and the source of each temporary copy. Raises CommandError."""
    if not document.originals:
        yield scenario, {}
        return
    place = Path(gettempdir())
    if scenario.world == "real":
        from ha.experiment.command_limits import place_for_scripts  # noqa: PLC0415  (it imports the real world)

        place = place_for_scripts(place)
    stored = (document.path.parent / INPUTS).resolve()
    show_notes(f"using temporary copies of what the run did not store: {', '.join(document.originals.values())}")
    with TemporaryDirectory(prefix="ha-repeat-", dir=place) as temporary:
        folder = Path(temporary).resolve()
        sources = {folder / INPUTS: stored} | {folder / name: Path(path) for name, path in document.originals.items()}
        for copy, source in sources.items():
            try:
                _copy(source, copy, frozenset([folder]))
            except OSError as error:
                raise CommandError(f"cannot copy {source} for the repetition: {error}", BAD_INPUT) from error
        yield _moved(scenario, stored, folder / INPUTS), sources


def _copy(source: Path, copy: Path, entered: frozenset[Path]) -> None:
    """Follow links, but not into a folder that is `entered` already. Leave out sockets and devices."""
    if source.is_file() and not copy.exists():
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(source, copy)
    elif source.is_dir() and source.resolve() not in entered:
        copy.mkdir(parents=True, exist_ok=True)
        for entry in source.iterdir():
            _copy(entry, copy / entry.name, entered | {source.resolve()})


def _moved(value: Any, old: Path, new: Path, field: str = "") -> Any:  # noqa: ANN401
    """Return a part of a scenario in which each ``here`` below `old` is below `new`."""
    if isinstance(value, Struct):
        return replace(value, **{name: _moved(part, old, new, name) for name, part in asdict(value).items()})
    if isinstance(value, list):
        return [_moved(item, old, new) for item in value]
    if field == "here" and value and (here := Path(value).resolve()).is_relative_to(old):
        return str(new / here.relative_to(old))
    return value
