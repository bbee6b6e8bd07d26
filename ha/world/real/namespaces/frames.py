"""Reads Ethernet frames, and builds the replies that refuse them. Each frame starts with a ``virtio_net_hdr``."""

from __future__ import annotations

import socket
import struct

_VNET_BYTES = 10
DESTINATION, SOURCE, _TYPE = slice(10, 16), slice(16, 22), slice(22, 24)
_IP = 24
_ARP, _IPV4 = b"\x08\x06", b"\x08\x00"
ETH_P_ALL = 3
SYN, RST, ACK = 2, 4, 16
_PORT_UNREACHABLE = b"\x03\x03"


def wire_bytes(frame: bytes) -> int:
    return len(frame) - _VNET_BYTES


def is_arp(frame: bytes) -> bool:
    return frame[_TYPE] == _ARP


def udp_flow(frame: bytes, *, reverse: bool = False) -> bytes | None:
    """The addresses and ports of a datagram, or with `reverse` those of its answer. None for other frames."""
    protocol, segment = _transport(frame)
    if protocol != socket.IPPROTO_UDP:
        return None
    source, destination = frame[_IP + 12 : _IP + 16] + segment[:2], frame[_IP + 16 : _IP + 20] + segment[2:4]
    return destination + source if reverse else source + destination


def refusal(frame: bytes) -> bytes | None:
    """The reply of a closed port: RST to a SYN (RFC 9293), ICMP to a datagram (RFC 792). None for other frames."""
    protocol, segment = _transport(frame)
    addresses = frame[_IP + 16 : _IP + 20] + frame[_IP + 12 : _IP + 16]
    if protocol == socket.IPPROTO_UDP:
        quoted = frame[_IP : len(frame) - len(segment) + 8]
        reply = _ip_packet(socket.IPPROTO_ICMP, addresses, _with_checksum(_PORT_UNREACHABLE + bytes(6) + quoted, 2))
    elif protocol == socket.IPPROTO_TCP and len(segment) >= 20 and segment[13] & (SYN | RST | ACK) == SYN:
        (sequence,) = struct.unpack_from("!I", segment, 4)
        reply = tcp_packet(addresses, segment[2:4] + segment[:2], RST | ACK, acknowledged=(sequence + 1) % 2**32)
    else:
        return None
    return bytes(_VNET_BYTES) + frame[SOURCE] + frame[DESTINATION] + _IPV4 + reply


def tcp_packet(addresses: bytes, ports: bytes, flags: int, *, sequence: int = 0, acknowledged: int = 0) -> bytes:
    """An IP packet with an empty segment. `addresses` and `ports` are packed, with the source first."""
    header = ports + struct.pack("!IIBB6x", sequence, acknowledged, 5 << 4, flags)
    pseudo_header = addresses + struct.pack("!HH", socket.IPPROTO_TCP, len(header))
    return _ip_packet(socket.IPPROTO_TCP, addresses, _with_checksum(header, 16, pseudo_header))


def _ip_packet(protocol: int, addresses: bytes, payload: bytes) -> bytes:
    return _with_checksum(struct.pack("!BxH4xBB2x", 0x45, 20 + len(payload), 64, protocol) + addresses, 10) + payload


def _transport(frame: bytes) -> tuple[int | None, bytes]:
    """The protocol and the payload of a unicast IPv4 packet, unless it is a later fragment."""
    if frame[_TYPE] != _IPV4 or frame[DESTINATION.start] & 1 or len(frame) < _IP + 28:
        return None, b""
    if int.from_bytes(frame[_IP + 6 : _IP + 8], "big") & 0x1FFF:
        return None, b""
    return frame[_IP + 9], frame[_IP + 4 * (frame[_IP] & 15) :]


def _with_checksum(data: bytes, offset: int, pseudo_header: bytes = b"") -> bytes:
    """Fill in the checksum of RFC 1071. The sum of 16-bit words with carries is the remainder modulo 65,535."""
    checksum = -int.from_bytes(pseudo_header + data + bytes(len(data) % 2), "big") % 0xFFFF
    return data[:offset] + checksum.to_bytes(2, "big") + data[offset + 2 :]
