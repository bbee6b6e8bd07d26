"""Processes that cannot outlive their parent, and the first lines that the zygote runs.

When the parent ends, even by SIGKILL, the kernel kills this process (``PR_SET_PDEATHSIG``, prctl(2)). This works while
the process is stopped, too. A fork does not inherit the setting, so every process calls `die_with_parent` itself. The
parent may die before that call; comparing its pid afterwards detects this.

macOS has no such setting. It runs only simulations, whose processes are never stopped, so a thread polls there.

"Parent" means the *thread* that forked. That is why the supervisor starts the zygote from its main thread.

The zygote runs this file as a script, so that it is protected before the imports, which take longest. Hence nothing of
the project is imported at the top. Rejected: ``preexec_fn`` (unsafe with other threads), and a pipe to the parent alone
(a stopped or busy process does not read it).
"""

from __future__ import annotations

import ctypes
import gc
import os
import signal
import sys
import threading

_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_PR_SET_CHILD_SUBREAPER = 36
_POLL_S = 0.1
_libc = ctypes.CDLL(None, use_errno=True)


def die_with_parent(parent: int) -> None:
    """Bind this process to its parent with that pid. Exits at once when the parent is already gone."""
    if not hasattr(_libc, "prctl"):
        threading.Thread(target=_exit_after, args=(parent,), daemon=True).start()
    elif _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0) != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"prctl(PR_SET_PDEATHSIG): {os.strerror(error)}")
    if os.getppid() != parent:
        os._exit(1)


def _exit_after(parent: int) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they must interrupt the main thread
    while os.getppid() == parent:
        threading.Event().wait(_POLL_S)  # a simulation replaces `time.sleep`
    os._exit(1)


def adopt_orphans() -> None:
    """Make this process the parent of all descendants whose parent dies, so that it can reap them."""
    _libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def set_process_title(title: str) -> None:
    """Set the name that ``ps -o comm`` and ``top`` show. The kernel keeps 15 bytes."""
    _libc.prctl(_PR_SET_NAME, title.encode()[:15], 0, 0, 0)


if __name__ == "__main__":
    die_with_parent(int(sys.argv[1]))
    gc.disable()  # until the first fork: imports create little garbage
    from ha.world.real.zygote.server import main

    main(int(sys.argv[2]))
