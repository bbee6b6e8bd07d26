"""Why a machine refuses the network of namespaces, and the command that allows it."""

from __future__ import annotations

import errno
import re
import shlex
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_APPARMOR = "kernel.apparmor_restrict_unprivileged_userns"
_DEBIAN = "kernel.unprivileged_userns_clone"
_LIMITS = tuple(f"user.max_{kind}_namespaces" for kind in ("user", "net", "pid", "mnt", "uts"))
_CONTAINER_MARKS = (".dockerenv", "run/.containerenv")
_CONTAINER_OPTIONS = (
    "--security-opt seccomp=.devcontainer/seccomp.json --security-opt apparmor=unconfined "
    "--security-opt systempaths=unconfined (see docs/guides/docker.md)"
)


class NamespacesRefusedError(Exception):
    """The machine refused a step. `step` names it with the kernel's reason, and `advice` says how to allow it."""

    def __init__(self, step: str, advice: str) -> None:
        super().__init__(step, advice)
        self.step, self.advice = step, advice

    def __str__(self) -> str:
        return f"this machine refused to {self.step}. To allow it: {self.advice}"


@contextmanager
def step(action: str, *, module: str | None = None) -> Iterator[None]:
    """Turn an OSError into a `NamespacesRefusedError`. `module` is the kernel module that the action needs."""
    try:
        yield
    except OSError as error:
        raise NamespacesRefusedError(f"{action} ({error.strerror or error})", advise(error.errno, module)) from error


def advise(code: int | None, module: str | None = None, root: Path = Path("/")) -> str:
    """Return the remedy for an error number, from the settings of the machine whose files are below `root`."""
    if module is not None and code in (errno.EOPNOTSUPP, errno.EAFNOSUPPORT):
        return f"sudo modprobe {module}"
    if code == errno.ENOSPC:
        # Inside a new user namespace the limits of the machine still apply, but cannot be read.
        limits = [name for name in _LIMITS if _is_set(name, "0", root)] or _LIMITS
        return "sudo sysctl " + " ".join(f"{name}=16384" for name in limits)
    if code in (errno.EMFILE, errno.ENFILE):
        return "ulimit -n 4096"
    if code in (errno.EPERM, errno.EACCES, errno.EROFS, errno.ENOSYS):
        remedies = []
        if any((root / mark).exists() for mark in _CONTAINER_MARKS):
            remedies.append(f"start the container with {_CONTAINER_OPTIONS}")
        if _is_set(_APPARMOR, "1", root):
            remedies.append(f"sudo sysctl {_APPARMOR}=0")
        if _is_set(_DEBIAN, "0", root):
            remedies.append(f"sudo sysctl {_DEBIAN}=1")
        return ", and on the host: ".join(remedies) or (
            f"run outside of any sandbox or chroot; a container needs {_CONTAINER_OPTIONS}"
        )
    return "use Linux 5.3 or newer with free memory, user and network namespaces, veth, bridge and packet sockets"


def apparmor_command(launcher: Path, root: Path = Path("/")) -> str | None:
    """Return a command that allows user namespaces for one program and its children, if AppArmor restricts them."""
    if not _is_set(_APPARMOR, "1", root):
        return None
    name = f"ha-{zlib.crc32(bytes(launcher)):08x}"  # each installation has its own
    pattern = re.sub(rb"[^\w/.-]", lambda match: b"\\x%02x" % ord(match[0]), bytes(launcher)).decode()
    profile = f'abi <abi/4.0>, profile {name} "{pattern}" flags=(unconfined) {{ userns, }}'
    file = f"/etc/apparmor.d/{name}"
    return f"printf '%s\\n' {shlex.quote(profile)} | sudo tee {file} && sudo apparmor_parser -r {file}"


def _is_set(name: str, value: str, root: Path) -> bool:
    try:
        return (root / "proc/sys" / name.replace(".", "/")).read_text(encoding="ascii").strip() == value
    except (FileNotFoundError, PermissionError):
        return False
