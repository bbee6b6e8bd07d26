"""The client for HTTP. The body is the value, 404 means absent, and any other status but 2xx is an unknown outcome.

It follows no redirect, so that each request stays at the node of its client.
"""

from __future__ import annotations

import select
import socket
from http.client import HTTPConnection, HTTPException
from urllib.parse import quote

from ha.client import Client, DefiniteError


class HttpClient(Client):
    """The options ``read`` and ``write`` hold the requests of the System file."""

    def connect(self) -> None:
        self._http = HTTPConnection(self.target.address, self.target.port, timeout=self.target.timeout_s)

    def read(self, key: str) -> bytes | None:
        return self._request("read", key, None)

    def write(self, key: str, value: str) -> None:
        self._request("write", key, value.encode())

    def close(self) -> None:
        self._http.close()

    def _request(self, name: str, key: str, body: bytes | None) -> bytes | None:
        method, path = self.target.options[name].replace("{key}", quote(key, safe="")).split(maxsplit=1)
        sock = self._socket()
        self._http.request(method, path, body, {} if body is None else {"Content-Type": "text/plain"})
        # A server that sends head and body separately would otherwise wait 40 ms for our acknowledgement.
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        response = self._http.getresponse()
        content = response.read()
        if response.status == 404 and name == "read":
            return None
        if not 200 <= response.status < 300:
            raise HTTPException(f"{method} returned {response.status} {content[:100].decode(errors='replace')}")
        return content

    def _socket(self) -> socket.socket:
        """Return an open connection. Raises DefiniteError, because nothing has been sent."""
        if self._http.sock is not None and select.select([self._http.sock], [], [], 0)[0]:
            self._http.close()  # the server has closed it
        if self._http.sock is None:
            try:
                self._http.connect()
            except OSError as error:
                raise DefiniteError(f"cannot connect: {error}") from error
        assert isinstance(self._http.sock, socket.socket), "it is connected"
        return self._http.sock
