"""The DNS server of a node: the names of Services and their Pods, over UDP and TCP (RFC 1035).

    SERVICE.NAMESPACE.svc.cluster.local    A: the cluster IP, or the ready Pods of a headless Service
                                           CNAME: an ExternalName
    HOSTNAME.SERVICE.NAMESPACE.svc…        A: one Pod of a headless Service
    _PORT._tcp.SERVICE.NAMESPACE.svc…      SRV: a named port; the name of the Service itself has all ports
    1-2-3-4.NAMESPACE.pod.cluster.local    A: 1.2.3.4
    4.3.2.1.in-addr.arpa                   PTR: the Service, or the Pod of a headless Service

Upstream runs CoreDNS as a Deployment. kube-proxy already watches the same objects, so this server needs no process and
no requests. It builds its records at the first query after a change. It refuses names outside the cluster, so that the
client asks its next server.

dnspython encodes and decodes the messages. The first query imports it: it takes 3 MB, and most nodes get no query.
"""

from __future__ import annotations

import re
import struct
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address
from typing import NamedTuple, TypeAlias

import trio

from ha import tcp
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import Object
from ha.model.kube.meta import labels_of, object_key
from ha.model.node.proxy.table import SERVICE_NAME, ready_endpoints
from ha.world import Host, Stream

PORT = 53
A, CNAME, PTR, SRV, ANY = 1, 5, 12, 33, 255
NO_ERROR, FORMAT_ERROR, SERVER_FAILURE, NO_SUCH_NAME, REFUSED = 0, 1, 2, 3, 5
_TTL_S, _IDLE_S = 5, 10.0
_UDP_BYTES_MAX, _TCP_BYTES_MAX, _ALIASES_MAX = 512, 65535, 8
_OWN_NAME = re.compile(r"(.*\.)?(cluster\.local|(10|127)\.in-addr\.arpa)|[^.]+")
_POD_NAME = re.compile(r"([-0-9]+)\.[^.]+\.pod\.cluster\.local")


class Record(NamedTuple):
    name: str
    type: int
    data: bytes
    """As on the wire. dnspython would compress the target of an SRV record, which RFC 2782 forbids."""
    alias: str = ""
    """The target of a CNAME record."""


Zone: TypeAlias = dict[str, list[Record]]
"""Records by name. An empty list marks a name that exists only as the parent of other names."""


class DnsServer:
    def __init__(self, host: Host, services: Informer, slices: Informer) -> None:
        self._host, self._services, self._slices = host, services, slices
        self._zone: Zone | None = None

    def invalidate(self) -> None:
        """Call after a Service or an EndpointSlice has changed."""
        self._zone = None

    async def run(self) -> None:
        """Serve until cancelled. Logs an error and returns if the port is taken."""
        host = self._host
        try:
            async with await host.net.listen(PORT) as listener, trio.open_nursery() as nursery:
                nursery.start_soon(host.net.serve_datagrams, PORT, self._respond)
                await tcp.accept_forever(listener, lambda stream: nursery.start_soon(self._serve, stream), host.log)
        except* OSError as errors:
            host.log("cannot serve DNS", error=str(errors.exceptions[0]))

    async def _serve(self, stream: Stream) -> None:
        """Serve a TCP connection, where each message has a length prefix."""
        buffer = b""
        async with stream:
            with suppress(trio.BrokenResourceError), trio.move_on_after(_IDLE_S) as idle:
                async for data in stream:
                    buffer += data
                    while len(buffer) >= (end := 2 + int.from_bytes(buffer[:2])):
                        response, buffer = self._respond(buffer[2:end], _TCP_BYTES_MAX), buffer[end:]
                        await stream.send_all(len(response).to_bytes(2) + response)
                        idle.deadline = trio.current_time() + _IDLE_S

    def _respond(self, query: bytes, bytes_max: int = _UDP_BYTES_MAX) -> bytes:
        if self._zone is None and self._services.synced.is_set() and self._slices.synced.is_set():
            self._zone = build_zone(self._services.list(), self._slices.list())
        return respond(self._zone, query, bytes_max)


# --- records


def build_zone(services: Sequence[Object], slices: Sequence[Object]) -> Zone:
    by_service = defaultdict(list)
    for slice_ in slices:
        if slice_.get("addressType") == "IPv4":
            by_service[object_key(slice_)[0], labels_of(slice_).get(SERVICE_NAME, "")].append(slice_)
    zone: Zone = {}
    for service in services:
        with suppress(ValueError, struct.error):  # DNS cannot express a name, address or port of this Service
            for record in sorted(set(_records(service, by_service[object_key(service)]))):
                zone.setdefault(name := record.name, []).append(record)
                while name := name.partition(".")[2]:
                    zone.setdefault(name, [])
    return zone


def _records(service: Object, slices: Sequence[Object]) -> Iterator[Record]:
    (namespace, short_name), spec = object_key(service), service["spec"]
    name = f"{short_name}.{namespace}.svc.cluster.local"
    if spec.get("type") == "ExternalName":
        alias = spec.get("externalName", "")
        yield Record(name, CNAME, encode_name(alias), alias.removesuffix(".").lower())
    elif spec.get("clusterIP") != "None":
        yield from _target_records(name, name, spec.get("clusterIP", ""), spec.get("ports") or ())
    else:
        for slice_ in slices:
            for endpoint in ready_endpoints(slice_):
                for ip in endpoint.get("addresses") or ():
                    target = f"{endpoint.get('hostname') or ip.replace('.', '-')}.{name}"
                    yield from _target_records(name, target, ip, slice_.get("ports") or ())


def _target_records(service: str, target: str, ip: str, ports: Sequence[Object]) -> Iterator[Record]:
    address = IPv4Address(ip)
    yield Record(service, A, address.packed)
    yield Record(target, A, address.packed)
    yield Record(address.reverse_pointer, PTR, encode_name(target))
    for port in ports:
        data = struct.pack(">3H", 0, 100, port.get("port") or 0) + encode_name(target)  # priority, weight, port
        yield Record(service, SRV, data)
        if port.get("name"):
            yield Record(f"_{port['name']}._{port.get('protocol') or 'TCP'}.{service}".lower(), SRV, data)


def look_up(zone: Zone, name: str, type_: int) -> tuple[int, list[Record]]:
    """Return the response code and the answers. Follows aliases inside the cluster."""
    aliases: list[Record] = []
    for _ in range(_ALIASES_MAX):
        records = zone.get(name, _pod_records(name))
        if records is None:
            return NO_SUCH_NAME if _OWN_NAME.fullmatch(name) else NO_ERROR if aliases else REFUSED, aliases
        if not records or records[0].type != CNAME or type_ in (CNAME, ANY):
            return NO_ERROR, aliases + [record for record in records if type_ in (record.type, ANY)]
        aliases += records
        name = records[0].alias
    return SERVER_FAILURE, []


def _pod_records(name: str) -> list[Record] | None:
    match = _POD_NAME.fullmatch(name)
    try:
        return [Record(name, A, IPv4Address(match[1].replace("-", ".")).packed)] if match else None
    except ValueError:
        return None


# --- messages


def respond(zone: Zone | None, query: bytes, bytes_max: int) -> bytes:
    """Return the response to a query, or no bytes for other messages. `zone`: None while the Services are unknown."""
    from dns import exception, flags, message, name, rdata, rdataclass, rdatatype, renderer, rrset  # noqa: PLC0415

    try:
        request = message.from_wire(query[:_UDP_BYTES_MAX], question_only=True, continue_on_error=True)
    except exception.DNSException:
        return b""
    if request.flags & flags.QR or request.opcode():
        return b""
    response = renderer.Renderer(request.id, request.flags & flags.RD | flags.QR | flags.AA | flags.RA, bytes_max)
    code = FORMAT_ERROR
    if len(request.question) == 1 and not request.errors:
        question = request.question[0]
        owner, text = question.name, question.name.to_text(omit_final_dot=True).lower()
        code, records = (SERVER_FAILURE, []) if zone is None else look_up(zone, text, question.rdtype)
        response.add_question(owner, question.rdtype, question.rdclass)
        try:
            for record in records:
                data = rdata.GenericRdata(rdataclass.IN, rdatatype.RdataType(record.type), record.data)
                response.add_rrset(renderer.ANSWER, rrset.from_rdata(owner, _TTL_S, data))
                if record.type == CNAME:
                    owner, _size = name.from_wire(record.data, 0)
        except exception.TooBig:
            response.flags |= flags.TC
    response.flags |= code
    response.write_header()
    return bytes(response.get_wire())


def encode_name(name: str) -> bytes:
    """Encode a name as DNS labels. Raises ValueError."""
    from dns.exception import DNSException  # noqa: PLC0415  (see above)
    from dns.name import Name  # noqa: PLC0415

    try:
        return Name([*name.removesuffix(".").encode("ascii").split(b"."), b""]).to_digestable()
    except DNSException as error:
        raise ValueError(f"not a DNS name: {name!r}") from error
