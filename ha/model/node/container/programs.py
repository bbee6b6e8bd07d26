"""Stand-ins for the programs of popular images: ``pause``, ``nginx`` and ``agnhost``.

They run in the process of the container, so they start fast and need no program of the machine.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import PurePosixPath
from posixpath import normpath
from typing import NamedTuple, TypeAlias

import trio
from msgspec.structs import replace

from ha import http
from ha.model import grpc
from ha.model.node.container.output import write
from ha.spec.durations import parse_duration
from ha.world import Container, ContainerSpec, Host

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
# Runs the nslookup of the machine. Without one, the C library asks the DNS server.
[ -x /usr/bin/nslookup ] && exec /usr/bin/nslookup "$@"
case $#$1 in 1[!-]*) ;; *) echo "usage: nslookup NAME; for more, install nslookup on the machine" >&2; exit 2 ;; esac
awk '/^nameserver/ { print "Server:\t\t" $2 "\n"; exit }' /etc/resolv.conf
found=$(getent hosts "$1") || { echo "** server can't find $1"; exit 1; }
echo "$found" | awk '{ print "Name:\t" $2 "\nAddress: " $1 }'
"""
_NETCAT = rb"""#!/bin/bash
# Runs the nc of the machine. Without one, bash opens the connection.
[ -x /usr/bin/nc ] && exec /usr/bin/nc "$@"
usage() { echo "usage: nc [-vz] [-w SECONDS] HOST PORT; for more, install nc on the machine" >&2; exit 2; }
while (($#)); do
  case $1 in
  -*[!0-9nvwz]*) usage ;;
  -*) flags+=$1; [[ $1 =~ w([0-9]*)$ ]] && { seconds=${BASH_REMATCH[1]}; [ "$seconds" ] || { seconds=$2; shift; }; } ;;
  *) target+=/$1 ;;
  esac
  shift
done
[[ $target == /*/* ]] || usage
exec 3<>"/dev/tcp$target" || exit 1
[[ $flags == *v* ]] && echo "${target#/} open" >&2
[[ $flags == *z* ]] && exit 0
cat <&0 >&3 2>/dev/null &
timeout "${seconds:-0}" cat <&3
kill $! 2>/dev/null
exit 0
"""
_WGET = rb"""#!/bin/bash
# Runs the wget of the machine. Without one, curl makes the request.
[ -x /usr/bin/wget ] && exec /usr/bin/wget "$@"
usage() { echo "usage: wget [-q] [-O FILE] [-T SECONDS] URL; for more, install wget on the machine" >&2; exit 2; }
output=index.html
while (($#)); do
  case $1 in
  -q) ;;
  -O | -qO) output=$2; shift ;;
  -O* | -qO*) output=${1#*O} ;;
  -T) seconds=$2; shift ;;
  --timeout=*) seconds=${1#*=} ;;
  --spider) output=/dev/null ;;
  -*) usage ;;
  *) url=$1; [[ $output == index.html && ${url#*://} == */*[!/] ]] && output=${url##*/} ;;
  esac
  shift
done
[ "$url" ] || usage
exec curl -fsSL --max-time "${seconds:-900}" -o "$output" "$url"
"""
_OPEN_PIPE = "pipe=/dev/.nginx; mkfifo $pipe 2>/dev/null"
_NGINX_COMMAND = f"""#!/bin/sh
# The process of the container serves the pages, as soon as this script writes to a pipe.
case " $* " in
*" -v "* | *" -V "*) echo "nginx version: nginx/stand-in" >&2; exit ;;
*" -t "* | *" -T "* | *" -s reload "* | *" -s reopen "*) echo "nginx: this stand-in ignores $*" >&2; exit ;;
*" -s "*) echo "nginx: this stand-in stops with its container" >&2; exit ;;
esac
{_OPEN_PIPE}
exec 3<>$pipe
echo >&3
case "$*" in *"daemon off"*) exec sleep infinity ;; esac
sleep infinity >/dev/null 2>&1 &
""".encode()
NGINX_FILES: Mapping[str, bytes] = {
    "/etc/nginx/conf.d/default.conf": f"server {{\n    listen 80;\n    root {_HTML};\n}}\n".encode(),
    "/etc/nginx/nginx.conf": b"events {}\nhttp {\n    include /etc/nginx/conf.d/*.conf;\n}\n",
    "/usr/sbin/nginx": _NGINX_COMMAND,
}
"""Additional files of the image nginx. The configuration describes the defaults of the stand-in."""
FILES: Mapping[str, bytes] = {
    f"{_HTML}/index.html": _WELCOME,
    "/etc/nsswitch.conf": b"hosts: files dns\n",  # a desktop sends names that end in ".local" to multicast DNS
    "/usr/local/bin/nc": _NETCAT,
    "/usr/local/bin/nslookup": _NSLOOKUP,
    "/usr/local/bin/python": b'#!/bin/sh\nexec python3 "$@"\n',
    "/usr/local/bin/wget": _WGET,
}
"""Files that every container has."""
_PATH = {"PATH": "/usr/bin:/bin"}
_HEALTHY_S = 10.0
"""How long ``agnhost liveness`` passes its probe."""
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
    spec: ContainerSpec


Program: TypeAlias = Callable[[Context, Sequence[str]], Awaitable[int]]
"""Runs until it is cancelled, or returns an exit code."""


async def _pause(_context: Context, _arguments: Sequence[str]) -> int:
    await trio.sleep_forever()


async def _nginx(context: Context, _arguments: Sequence[str]) -> int:
    """Serve the files of one directory. The first ``listen`` and ``root`` of a mounted configuration apply."""
    text = await _read_nginx_configuration(context)
    port = next(iter(re.findall(r"\blisten\s+(?:\S+:)?(\d+)[\s;]", text)), "80")
    root = next(iter(re.findall(r"\broot\s+(/[^\s;]*)", text)), _HTML)

    async def handle(request: http.Request) -> http.Response:
        response = await _read_page(context.container, root, request)
        peer = request.peer.partition(":")[0] or "-"
        write(f'{peer} "{request.method} {request.target} HTTP/1.1" {response.status}', "stdout", context.host.log)
        return replace(response, headers={"Server": "nginx"})

    await http.serve(await context.host.net.listen(int(port)), handle, log=context.host.log)


async def _read_nginx_configuration(context: Context) -> str:
    """Return the files that are mounted below /etc/nginx, without comments."""
    paths = [mount.path for mount in context.spec.mounts if mount.path.startswith("/etc/nginx")]
    if not paths:
        return ""
    grep = await context.container.start(["grep", "-rho", "--include=*.conf", "^[^#]*", *paths], environment=_PATH)
    return b"".join([data async for data in grep.stdout]).decode(errors="replace")


async def serve_nginx_on_demand(context: Context) -> None:
    """Wait until a command of the container runs ``nginx``, then serve."""
    try:
        argv = ["sh", "-c", f"{_OPEN_PIPE}; exec head -c 1 $pipe"]
        reader = await context.container.start(argv, environment=_PATH)
        if await reader.stdout.receive_some():
            await _nginx(context, ())
    except OSError as error:
        write(f"nginx: {error.strerror or error}", "stderr", context.host.log)


async def _read_page(container: Container, root: str, request: http.Request) -> http.Response:
    if request.method not in ("GET", "HEAD"):
        return http.Response(405, b"405 Not Allowed\n", _TEXT)
    path = normpath(f"/{request.path}").lstrip("/")
    for name in (path, f"{path}/index.html"):
        try:
            data = await container.read(f"{root}/{name}")
        except FileNotFoundError:
            continue
        except OSError:  # this machine allows no containers, but the page needs none
            data = FILES.get(f"{root}/{name}", b"")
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
            await trio.sleep_forever()
        case "serve-hostname":
            return await _serve_http(context, options.get("port", "9376"), _answer_hostname)
        case "logs-generator":
            return await _generate_logs(context, options.get("log-lines-total", ""), options.get("run-duration", ""))
        case "liveness":
            return await _serve_http(context, "8080", partial(_answer_liveness, trio.current_time() + _HEALTHY_S))
        case "grpc-health-checking":
            return await _serve_http(context, options.get("port", "5000"), _answer_netexec, HEALTH_METHODS)
        case "netexec":
            return await _serve_http(context, options.get("http-port", "8080"), _answer_netexec)
    available = "grpc-health-checking, liveness, logs-generator, netexec, pause, serve-hostname"
    write(f"unknown command {name!r} for agnhost; available: {available}", "stderr", context.host.log)
    return 1


async def _generate_logs(context: Context, lines: str, duration: str) -> int:
    try:
        pause_s = parse_duration(duration) / int(lines)
    except (ValueError, ZeroDivisionError):
        write("usage: logs-generator --log-lines-total 100 --run-duration 20s", "stderr", context.host.log)
        return 1
    for number in range(int(lines)):
        write(
            f"{number} GET /api/v1/namespaces/kube-system/pods/{context.spec.host_name} 200", "stdout", context.host.log
        )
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


async def _serve_http(
    context: Context,
    port: str,
    answer: Callable[[Context, http.Request], http.Response],
    methods: Mapping[str, grpc.Method] | None = None,
) -> int:
    async def handle(request: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        return answer(context, request)

    listener = await context.host.net.listen(int(port))
    write(f"Started HTTP server on port {port}", "stderr", context.host.log)
    rpc = grpc.server(methods, message_bytes=1024, log=context.host.log) if methods else None
    await http.serve(listener, handle, http2=rpc, log=context.host.log)


async def _report_serving(call: grpc.Call) -> None:
    await call.receive()
    call.respond(b"\x08\x01")  # status: SERVING


HEALTH_METHODS: Mapping[str, grpc.Method] = {"/grpc.health.v1.Health/Check": _report_serving}


def _answer_liveness(until_s: float, _context: Context, _request: http.Request) -> http.Response:
    return http.Response(200, b"ok", _TEXT) if trio.current_time() < until_s else http.Response(500, b"error", _TEXT)


def _answer_hostname(context: Context, _request: http.Request) -> http.Response:
    return http.Response(200, context.spec.host_name.encode(), _TEXT)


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
            text = context.spec.host_name
        case _:
            return http.Response(404, b"404 page not found\n", _TEXT)
    return http.Response(200, text.encode(), _TEXT)


PROGRAMS: Mapping[str, Program] = {"agnhost": _agnhost, "nginx": _nginx, "pause": _pause}
"""By the name of the executable."""


def is_stand_in(argv: Sequence[str]) -> bool:
    """Whether a command line runs one of these programs, rather than one of the machine."""
    return PurePosixPath(argv[0]).name in PROGRAMS
