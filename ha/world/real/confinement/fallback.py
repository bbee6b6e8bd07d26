"""What still protects a machine that refuses the view, and how ha describes that."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from tempfile import gettempdir

from ha.world.real.confinement import landlock
from ha.world.real.confinement.copies import open_layer
from ha.world.real.confinement.view import DEVICES, Confinement
from ha.world.real.mounts import is_below


def describe_protection(*, has_namespace: bool) -> str:
    elsewhere = "a write outside the run, $HERE, the temporary directory and `writable`"
    if has_namespace:
        return f"commands cannot be confined to a private copy here, so {elsewhere} fails"
    effect = "fails (chmod does not)" if landlock.is_available() else "CHANGES YOUR FILES"
    return f"commands cannot be confined here: they get an empty $HOME, and {elsewhere} {effect}"


def restrict_without_view(confinement: Confinement, env: Mapping[str, str]) -> dict[str, str]:
    """Restrict this process as far as the machine allows. Returns the variables for the command. Raises OSError."""
    writable = list(map(Path, confinement.writable))
    protected = list(map(Path, confinement.protected))
    copy = Path(confinement.copies[0])
    changed = dict(env)
    if (home := Path(env.get("HOME", "/")).resolve()) in protected:
        changed["HOME"] = str(_substitute_home(home, copy, writable))
    if any(is_below(path, [Path(gettempdir()).resolve()]) for path in protected):  # Landlock allows no new entry there
        (copy / "tmp").mkdir(parents=True, exist_ok=True)
        changed["TMPDIR"] = str(copy / "tmp")
    if landlock.is_available():
        landlock.restrict_writes([*writable, copy, *DEVICES], protected)
    return changed


def _substitute_home(home: Path, copy: Path, writable: list[Path]) -> Path:
    """Return a home directory in the private copy, with links to the writable paths in the real one."""
    substitute = open_layer(copy, home)
    for path in sorted(writable):
        if home in path.parents and not (link := substitute / path.relative_to(home)).exists():
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(path)
    return substitute
