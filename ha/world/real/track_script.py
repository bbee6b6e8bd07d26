"""Checks a load balancer as a ``vrrp_script`` would, and writes the state into a file that keepalived tracks.

`ha.model.balancer.keepalived` runs this file as a script, with its settings as JSON. It imports only the standard
library, to start quickly. `ha.model.balancer.vrrp` has the same rules for the model.
"""

from __future__ import annotations

import json
import socket
import ssl
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import NoReturn


def _passes(track: SimpleNamespace) -> bool:
    try:
        with ExitStack() as stack:
            stream = stack.enter_context(socket.create_connection((track.ip, track.port), track.timeout_s))
            if track.kind == "connection":
                return True
            if track.kind == "healthz" and track.has_tls:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # curl --insecure
                stream = stack.enter_context(context.wrap_socket(stream))
            stream.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            return stream.recv(4096).startswith(b"HTTP/1.1 200") or bool(track.kind == "response")
    except ConnectionResetError:
        return bool(track.kind == "response")
    except OSError:
        return False


def _follow(track: SimpleNamespace) -> NoReturn:
    while track.waits and not _passes(track):
        time.sleep(track.interval_s)
    state, streak = True if track.waits else None, 0
    while True:
        started_s = time.monotonic()
        passes = _passes(track)
        streak = 0 if passes == state else streak + 1
        if state is None or streak >= (track.rise if passes else track.fall):
            state, streak = passes, 0
        draft = Path(f"{track.file}.new")  # each time, in case keepalived was not watching yet
        draft.write_text(f"{state == (track.weight > 0):d}\n")
        draft.replace(track.file)
        time.sleep(max(0.0, started_s + track.interval_s - time.monotonic()))


if __name__ == "__main__":
    _follow(SimpleNamespace(**json.loads(sys.argv[1])))
