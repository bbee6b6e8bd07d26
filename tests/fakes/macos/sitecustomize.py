"""Makes every Python process behave as on macOS, if this directory is on the PYTHONPATH.

It removes ``/proc``, ``/sys`` and the functions of Linux, and gives trio a kqueue. The kernel is still Linux.
"""

import ctypes.util
import errno
import os
import re
import resource
import select
import selectors
import signal
import socket
import sys
import sysconfig
import tempfile
from contextlib import suppress
from types import SimpleNamespace

_LINUX_ONLY = {
    os: r"sched_(?!yield).*|SCHED_(IDLE|BATCH)|splice|SPLICE_.*|O_(PATH|NOATIME|DIRECT|TMPFILE)|ST_(?!RDONLY|NOSUID).*"
    r"|pipe2|fdatasync|posix_fa.*|POSIX_FADV.*|memfd_create|eventfd.*|pidfd_open|unshare|setns|CLONE_.*|getrandom"
    r"|copy_file_range|waitid|P_PIDFD|[gs]etres[ug]id|RWF_.*",
    resource: r"prlimit|RUSAGE_THREAD",
    select: r"epoll|EPOLL.*|POLLRDHUP",
    signal: r"SIGRT.*|SIGPWR|pidfd_send_signal|sigtimedwait|sigwaitinfo",
    socket: r"AF_(NETLINK|PACKET|BRIDGE)|NETLINK_.*|SO_PEERCRED|SOCK_(CLOEXEC|NONBLOCK)|MSG_(NOSIGNAL|MORE)"
    r"|TCP_(KEEPIDLE|USER_TIMEOUT|INFO|QUICKACK|CORK)",
}
_LINUX_ONLY_IN_C = r"prctl|unshare|setns|cap[gs]et|inotify_.*|fallocate.*|malloc_trim|renameat2|umount2|syscall"
_DIFFERENT_IN_C = "pthread_setname_np"
"""With the arguments of macOS, it would crash."""
_ADD, _DELETE, _ONESHOT = 1, 2, 16
_READ, _WRITE = -1, -2
_find_in_c = ctypes.CDLL.__getitem__


class Kqueue:
    """Reports readable and writable descriptors. Like the original, it is lost in a fork."""

    def __init__(self):
        self._pid = os.getpid()
        self._events = {_READ: {}, _WRITE: {}}

    def close(self):
        self._pid = None

    def control(self, changes, count, timeout=None):
        if self._pid != os.getpid():
            raise OSError(errno.EBADF, "the kqueue is closed")
        for event in changes:
            self._events[event.filter][event.ident] = event
            if event.flags & _DELETE:
                del self._events[event.filter][event.ident]
        if not count:
            return []
        readable, writable, _ = select.select(self._events[_READ], self._events[_WRITE], [], timeout)
        ready = [*map(self._events[_READ].get, readable), *map(self._events[_WRITE].get, writable)][:count]
        for event in ready:
            if event.flags & _ONESHOT:
                del self._events[event.filter][event.ident]
        return ready


class Kevent:
    def __init__(self, file, kind, flags):
        self.ident = file if isinstance(file, int) else file.fileno()
        self.filter = kind
        self.flags = flags


def _hide_files(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and re.match(r"/(proc|sys)\b", str(arguments[0])):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(arguments[0]))


def _find_portable(library, name):
    if re.fullmatch(_LINUX_ONLY_IN_C, name) or name == _DIFFERENT_IN_C:
        raise AttributeError(f"{name}: symbol not found")
    return _find_in_c(library, name)


sysconfig.get_config_vars()  # their file is named after the platform
for module, pattern in _LINUX_ONLY.items():
    for name in filter(re.compile(pattern).fullmatch, dir(module)):
        delattr(module, name)
        with suppress(AttributeError, ValueError):
            module.__all__.remove(name)
vars(select).update(kqueue=Kqueue, kevent=Kevent, KQ_FILTER_READ=_READ, KQ_FILTER_WRITE=_WRITE)
vars(select).update(KQ_EV_ADD=_ADD, KQ_EV_DELETE=_DELETE, KQ_EV_ONESHOT=_ONESHOT)
ctypes.CDLL.__getitem__ = _find_portable
resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
os.geteuid = lambda: 501
tempfile._O_TMPFILE_WORKS = False
selectors.DefaultSelector = selectors.PollSelector
sys.modules["_scproxy"] = SimpleNamespace(_get_proxy_settings=dict, _get_proxies=dict)  # urllib imports it
sys.platform = "darwin"
sys.addaudithook(_hide_files)
