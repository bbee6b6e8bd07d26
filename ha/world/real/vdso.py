"""Shifts the wall clock of one process, by a patch of its private copy of the vDSO (vdso(7)). Only for x86-64.

C libraries and Go read the time through three functions of the vDSO. Each gets a jump to a stub in the unused end of
the last page, which adds an offset. A fork inherits the patch, and execve(2) drops it.

Rejected: libfaketime (no effect on Go; Redis does not start), and time namespaces (they have no wall clock).
"""

from __future__ import annotations

import ctypes
import errno
import os
import platform
import re
import struct
import subprocess
import sys
import time
from functools import cache
from pathlib import Path

from ha.world.real.linux import open_memory

LISTING = """\
                   | clock_gettime:
83ff0b0f8781000000 |     cmp edi, 11; ja true_clock
b821090000         |     mov eax, 0x921  # the wall clocks: REALTIME, REALTIME_COARSE, REALTIME_ALARM, TAI
0fa3f87377         |     bt eax, edi; jnc true_clock
56e8710000005e     |     push rsi; call true_clock; pop rsi
85c07525           |     test eax, eax; jnz 1f
b900ca9a3b         |     mov ecx, 1000000000
488b06480fafc1     |     mov rax, [rsi]; imul rax, rcx
48034608           |     add rax, [rsi + 8]
4803057b000000     |     add rax, [rip + offset_ns]
31d248f7f1         |     xor edx, edx; div rcx
48890648895608     |     mov [rsi], rax; mov [rsi + 8], rdx
31c0               |     xor eax, eax
c3                 | 1:  ret
                   | gettimeofday:
4885f67404         |     test rsi, rsi; jz 1f
48832600           |     and qword ptr [rsi], 0  # the time zone
4885ff741c         | 1:  test rdi, rdi; jz 1f
4889fe31ff         |     mov rsi, rdi; xor edi, edi
56e8a3ffffff5e     |     push rsi; call clock_gettime; pop rsi
8b460831d2         |     mov eax, [rsi + 8]; xor edx, edx
b9e8030000f7f1     |     mov ecx, 1000; div ecx
48894608           |     mov [rsi + 8], rax
31c0c3             | 1:  xor eax, eax; ret
                   | time:
575050             |     push rdi; push rax; push rax  # room for a timespec
4889e631ff         |     mov rsi, rsp; xor edi, edi
e882ffffff         |     call clock_gettime
585a5f             |     pop rax; pop rdx; pop rdi
4885ff7403         |     test rdi, rdi; jz 1f
488907             |     mov [rdi], rax
c3                 | 1:  ret
                   | true_clock:
b8e40000000f05c3   |     mov eax, 228; syscall; ret  # see _shortcut
"""
"""The stub's bytes, and their source for the GNU assembler. A test compares the two."""
OFFSET_AT = 176
"""The position of ``offset_ns`` in the stub. It is aligned, so that a reader never sees half of a change."""
_OFFSET, _JUMP = struct.Struct("<q"), struct.Struct("<Bi")
_JMP = 0xE9
_MOVABLE = re.compile(rb"\xf3\x0f\x1e\xfa|\x41?[\x50-\x57]|\x48\x89\xe5")
"""Instructions that work at any address: endbr64, push, and ``mov rbp, rsp``."""
_PROBE_S = 3600
_NOT_PATCHED = "the vDSO of a process cannot be patched"
BOOT_OPTION = "proc_mem.force_override=always"
WRITE_REFUSED = f"{_NOT_PATCHED}, because this kernel was started without {BOOT_OPTION}"
"""The result of `probe` on a kernel that lets only a debugger write to read-only pages."""


def patch(pid: int) -> None:
    """Install the stub. No thread of the process may be inside the vDSO, unless it has the stub. Raises OSError."""
    start, _ = _bounds(pid)
    with open_memory(pid) as memory:
        for position, code in _patches():
            os.pwrite(memory, code, start + position)


def shift(pid: int, offset_s: float) -> float | None:
    """Set the offset of a process, and read it back. Returns None if it lacks the stub. Raises OSError."""
    start, end = _bounds(pid)
    with open_memory(pid) as memory:
        if any(os.pread(memory, len(code), start + position) != code for position, code in _patches()):
            return None
        os.pwrite(memory, _OFFSET.pack(round(offset_s * 1e9)), end - _OFFSET.size)
        found = os.pread(memory, _OFFSET.size, end - _OFFSET.size)
    return _OFFSET.unpack(found)[0] / 1e9 if found else None


def probe() -> str | None:
    """Shift the clock of a child, and let it read the time. Returns why that fails on this machine, or None."""
    argv = [sys.executable, "-ISuc", "import sys, time; print(); sys.stdin.read(); print(time.time())"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:  # noqa: S603  (our own code)
        assert child.stdout is not None
        child.stdout.readline()
        try:
            patch(child.pid)
            shift(child.pid, _PROBE_S)
        except OSError as error:
            return WRITE_REFUSED if error.errno == errno.EIO else f"{_NOT_PATCHED}: {error.strerror}"
        finally:
            read_s = float(child.communicate()[0] or 0)
    return None if read_s > time.time() + _PROBE_S / 2 else "programs do not read the time through the vDSO"


def assemble() -> tuple[bytes, dict[str, int]]:
    """Return the bytes of `LISTING`, and the positions of its functions."""
    code, labels = b"", {}
    for line in LISTING.splitlines():
        digits, source = line.split(" | ")
        if source.endswith(":"):
            labels[source[:-1]] = len(code)
        code += bytes.fromhex(digits)
    return code, labels


@cache
def _patches() -> list[tuple[int, bytes]]:
    """Return what to write where in the vDSO, the stub first. Every process has the same image as this one."""
    if platform.machine() != "x86_64":
        raise OSError(errno.ENOSYS, f"the patch is for x86_64, not for {platform.machine()}")
    start, end = _bounds(os.getpid())
    image, library = ctypes.string_at(start, end - start), ctypes.CDLL("linux-vdso.so.1")
    place = len(image) - _OFFSET.size - OFFSET_AT
    if any(image[place:]):
        raise OSError(errno.ENOSPC, "this kernel leaves no room in it")
    code, labels = assemble()
    true_clock = labels.pop("true_clock")
    entries = {name: (ctypes.cast(library[f"__vdso_{name}"], ctypes.c_void_p).value or 0) - start for name in labels}
    if shortcut := _shortcut(image, entries["clock_gettime"], place + true_clock):
        code = code[:true_clock] + shortcut
    return [(place, code), *((entry, _jump(entry, place + labels[name])) for name, entry in entries.items())]


def _shortcut(image: bytes, entry: int, place: int) -> bytes | None:
    """Return code for `place` that runs the kernel's function at `entry`, although a jump overwrites its start.

    Returns None if it starts with unknown instructions. The stub then makes a system call, which is slower.
    """
    end = entry
    while end < entry + _JUMP.size:
        opcode, distance = _JUMP.unpack_from(image, end)
        if opcode == _JMP:
            return image[entry:end] + _jump(place + end - entry, end + _JUMP.size + distance)
        if (instruction := _MOVABLE.match(image, end)) is None:
            return None
        end = instruction.end()
    return image[entry:end] + _jump(place + end - entry, end)


def _jump(source: int, target: int) -> bytes:
    return _JUMP.pack(_JMP, target - source - _JUMP.size)


def _bounds(pid: int) -> tuple[int, int]:
    found = re.search(rb"^(\w+)-(\w+) [^/\n]*\[vdso]$", Path(f"/proc/{pid}/maps").read_bytes(), re.MULTILINE)
    if found is None:
        raise ProcessLookupError(errno.ESRCH, "it has none")  # as after its exit
    return int(found[1], 16), int(found[2], 16)
