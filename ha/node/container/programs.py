"""Stand-ins for the programs of popular images: ``pause``, ``nginx`` and ``agnhost``.

They run in the process of the container, so they start fast and need no program of the machine.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import PurePosixPath
from posixpath import normpath
from typing import NamedTuple, TypeAlias

import trio

from ha import http
from ha.node.container.output import write
from ha.spec.durations import parse_duration
from ha.world import Container, Host

_HTML = "/usr/share/nginx/html"
_WELCOME = b"""<!DOCTYPE html>
<html>
<head><title>Welcome to nginx!</title></head>
<body>
<h1>Welcome to nginx!</h1>
<p>This page comes from a stand-in for nginx, which serves the files in /usr/share/nginx/html.</p>
</body>
</html>
"""
_NSLOOKUP = rb"""#!/bin/sh
# Looks up a name or an address of the cluster. There is no DNS server: the kubelet keeps /etc/hosts up to date.
for name; do case $name in -*) ;; *) break ;; esac; done
[ -n "$name" ] || { echo "usage: nslookup NAME" >&2; exit 2; }
exec awk -v name="${name%.}" '
    BEGIN { print "Server:\t\t/etc/hosts\n" }
    /^#/ { next }
    { for (i = 1; i <= NF; i++) if ($i == tolower(name) && !seen[$1]++) { print "Name:\t" $2 "\nAddress: " $1; n++ } }
    END { if (!n) { print "** server can\047t find " name ": NXDOMAIN"; exit 1 } }
' /etc/hosts
"""
FILES: Mapping[str, bytes] = {
    f"{_HTML}/index.html": _WELCOME,
    "/etc/host.conf": b"multi on\n",  # a name may have several addresses
    "/usr/local/bin/nslookup": _NSLOOKUP,
    "/usr/local/bin/python": b'#!/bin/sh\nexec python3 "$@"\n',
}
"""Files that every container has."""
_TEXT = "text/plain; charset=utf-8"
_TYPES = {
    ".css": "text/css",
    ".html": "text/html",
    ".js": "text/javascript",
    ".json": "application/json",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".txt": "text/plain",
}


class Context(NamedTuple):
    """What a program may use."""

    host: Host
    container: Container
    host_name: str


Program: TypeAlias = Callable[[Context, Sequence[str]], Awaitable[int]]
"""Runs until it is cancelled, or returns an exit code."""


async def _pause(_context: Context, _arguments: Sequence[str]) -> int:
    await trio.sleep_forever()


async def _nginx(context: Context, _arguments: Sequence[str]) -> int:
    """Serve the files below /usr/share/nginx/html at port 80."""

    async def handle(request: http.Request) -> http.Response:
        response = await _read_page(context.container, request)
        peer = request.peer.partition(":")[0] or "-"
        write(f'{peer} "{request.method} {request.target} HTTP/1.1" {response.status}', "stdout", context.host.log)
        return response

    await http.serve(await context.host.net.listen(80), handle, log=context.host.log)


async def _read_page(container: Container, request: http.Request) -> http.Response:
    if request.method not in ("GET", "HEAD"):
        return http.Response(405, b"405 Not Allowed\n", _TEXT)
    path = normpath(f"/{request.path}").lstrip("/")
    for name in (path, f"{path}/index.html"):
        try:
            data = await container.read(f"{_HTML}/{name}")
        except FileNotFoundError:
            continue
        except OSError:  # this machine allows no containers, but the page needs none
            data = FILES.get(f"{_HTML}/{name}", b"")
            if not data:
                continue
        return http.Response(200, data, _TYPES.get(PurePosixPath(name).suffix, "application/octet-stream"))
    return http.Response(404, b"404 Not Found\n", _TEXT)


async def _agnhost(context: Context, arguments: Sequence[str]) -> int:
    """The most used subcommands of registry.k8s.io/e2e-test-images/agnhost."""
    name = arguments[0] if arguments else "pause"
    options = _parse_options(arguments[1:])
    match name:
        case "pause":
            write("Paused", "stdout", context.host.log)
            return await _pause(context, ())
        case "serve-hostname":
            return await _serve_http(context, options.get("port", "9376"), _answer_hostname)
        case "logs-generator":
            return await _generate_logs(context, options.get("log-lines-total", ""), options.get("run-duration", ""))
        case "netexec":
            return await _serve_http(context, options.get("http-port", "8080"), _answer_netexec)
    problem = f"unknown command {name!r} for agnhost; available: logs-generator, netexec, pause, serve-hostname"
    write(problem, "stderr", context.host.log)
    return 1


async def _generate_logs(context: Context, lines: str, duration: str) -> int:
    try:
        pause_s = parse_duration(duration) / int(lines)
    except (ValueError, ZeroDivisionError):
        write("usage: logs-generator --log-lines-total 100 --run-duration 20s", "stderr", context.host.log)
        return 1
    for number in range(int(lines)):
        write(f"{number} GET /api/v1/namespaces/kube-system/pods/{context.host_name} 200", "stdout", context.host.log)
        await trio.sleep(pause_s)
    return 0


def _parse_options(arguments: Sequence[str]) -> dict[str, str]:
    """Parse ``--name=value`` and ``--name value``."""
    options, name = {}, ""
    for argument in arguments:
        if argument.startswith("-"):
            name, _, value = argument.lstrip("-").partition("=")
            options[name] = value
        elif name:
            options[name] = argument
    return options


async def _serve_http(context: Context, port: str, answer: Callable[[Context, http.Request], http.Response]) -> int:
    async def handle(request: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        return answer(context, request)

    listener = await context.host.net.listen(int(port))
    write(f"Started HTTP server on port {port}", "stderr", context.host.log)
    await http.serve(listener, handle, log=context.host.log)


def _answer_hostname(context: Context, _request: http.Request) -> http.Response:
    return http.Response(200, context.host_name.encode(), _TEXT)


def _answer_netexec(context: Context, request: http.Request) -> http.Response:
    match request.path:
        case "/":
            text = f"NOW: {context.host.wall_clock():.6f}"
        case "/clientip":
            text = request.peer
        case "/echo":
            text = request.query.get("msg", "")
        case "/healthz":
            text = "ok"
        case "/hostname" | "/hostName":
            text = context.host_name
        case _:
            return http.Response(404, b"404 page not found\n", _TEXT)
    return http.Response(200, text.encode(), _TEXT)


PROGRAMS: Mapping[str, Program] = {"agnhost": _agnhost, "nginx": _nginx, "pause": _pause}
"""By the name of the executable."""


def is_stand_in(argv: Sequence[str]) -> bool:
    """Whether a command line runs one of these programs, rather than one of the machine."""
    return PurePosixPath(argv[0]).name in PROGRAMS
