"""Who may use the port of a kubelet, a scheduler or a controller-manager.

Upstream's components send an access review to the API server. Ours decide by the client's certificate alone, so their
metrics stay available while the control plane is down.
"""

from __future__ import annotations

from ha.http import Handler, Request, Response, StreamingResponse, Tunnel
from ha.world import EXPIRED, Credentials, Identity

API_SERVER = Identity("kube-apiserver")
ADMINISTRATORS = "system:masters"
_PUBLIC_PATHS = frozenset({"/healthz", "/livez", "/readyz"})
_TEXT = "text/plain; charset=utf-8"


def restricted(handler: Handler, tls: Credentials | None) -> Handler:
    """With TLS, restrict a handler to administrators and API servers. Health checks stay public."""

    async def handle(request: Request) -> Response | StreamingResponse | Tunnel:
        if request.path not in _PUBLIC_PATHS:
            identity = request.identity
            if identity is None or identity is EXPIRED:
                return Response(401, b"Unauthorized\n", _TEXT)
            if identity != API_SERVER and ADMINISTRATORS not in identity.groups:
                return Response(403, f"Forbidden (user={identity.user})\n".encode(), _TEXT)
        return await handler(request)

    return handler if tls is None else handle
