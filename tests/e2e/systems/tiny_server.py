"""A correct store for tests: the first node keeps all values in files, and the others forward to it.

Usage: tiny_server.py ADDRESS PEERS DATA [daemon]. With ``daemon``, a grandchild spins in a session of its own.
"""

import os
import signal
import sys
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

address, peers, data = sys.argv[1], sys.argv[2].split(","), Path(sys.argv[3])
lock = threading.Lock()


def store(method, key, body):
    file = data / f"value-{key}"
    with lock:
        if method == "GET":
            return (200, file.read_bytes()) if file.exists() else (404, b"")
        with (data / "new").open("wb", buffering=0) as new:
            new.write(body)
            os.fsync(new.fileno())
        (data / "new").replace(file)
        return 204, b""


def respond(method, path, body):
    if path in ("/health", "/status"):
        return 200, b'{"is_leader": true}' if (data / "leads").exists() else b'{"is_leader": false}'
    if address == peers[0]:
        return store(method, path.rpartition("/")[2], body)
    leader = HTTPConnection(peers[0], 8000, timeout=0.5)
    try:
        leader.request(method, path, body)
        response = leader.getresponse()
        return response.status, response.read()
    finally:
        leader.close()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, body = respond(self.command, self.path, self.rfile.read(int(self.headers.get("content-length", 0))))
        except OSError as error:
            status, body = 503, str(error).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


if "daemon" in sys.argv[4:]:
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            (data / "daemon").write_text("started")
            while True:
                threading.Event().wait(0 if (data / "spin").exists() else 0.05)
        os._exit(0)
    os.wait()
if address == peers[0]:
    (data / "leads").touch()
signal.signal(signal.SIGUSR1, lambda *_: os._exit(42))
ThreadingHTTPServer((address, 8000), Handler).serve_forever()
