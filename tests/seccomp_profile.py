"""Runs a command under a seccomp profile in Docker's format: ``python seccomp_profile.py PROFILE COMMAND...``.

Like runc, it compiles the profile with libseccomp, and skips the names that this library does not know.
"""

from __future__ import annotations

import ctypes
import json
import os
import sys
from pathlib import Path

_ACTIONS = {"SCMP_ACT_ALLOW": 0x7FFF0000, "SCMP_ACT_ERRNO": 0x00050000}
_OPERATORS = {"SCMP_CMP_EQ": 4, "SCMP_CMP_MASKED_EQ": 7}
_UNKNOWN_CALL = -1


class _Comparison(ctypes.Structure):
    _fields_ = (
        ("index", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("value", ctypes.c_uint64),
        ("second_value", ctypes.c_uint64),
    )


def _load(profile: dict) -> None:
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(_ACTIONS[profile["defaultAction"]] | profile["defaultErrnoRet"]))
    for rule in profile["syscalls"]:
        action = _ACTIONS[rule["action"]] | rule.get("errnoRet", 0)
        comparisons = [
            _Comparison(argument["index"], _OPERATORS[argument["op"]], argument["value"], argument.get("valueTwo", 0))
            for argument in rule.get("args", [])
        ]
        array = (_Comparison * len(comparisons))(*comparisons)
        for name in rule["names"]:
            number = library.seccomp_syscall_resolve_name(name.encode())
            if number != _UNKNOWN_CALL:
                _check(library.seccomp_rule_add_array(context, action, number, len(array), array), name)
    _check(library.seccomp_load(context), "seccomp_load")


def _check(result: int, subject: str) -> None:
    if result < 0:
        raise OSError(-result, os.strerror(-result), subject)


if __name__ == "__main__":
    _load(json.loads(Path(sys.argv[1]).read_text()))
    os.execvp(sys.argv[2], sys.argv[2:])
