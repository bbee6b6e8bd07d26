"""Issues client certificates for approved CertificateSigningRequests.

It is the signer ``kubernetes.io/kube-apiserver-client``. Upstream: pkg/controller/certificates/signer.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterable

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.component_access import ADMINISTRATORS, API_SERVER
from ha.model.kube.conditions import condition, condition_status, with_condition
from ha.model.kube.kinds import CERTIFICATE_SIGNING_REQUEST, Kind, Object
from ha.model.kube.meta import object_key
from ha.world import Credentials

_SIGNER = "kubernetes.io/kube-apiserver-client"
_USAGES = frozenset({"client auth", "digital signature", "key encipherment"})
_LIFETIME_MIN_S, _LIFETIME_MAX_S = 600, 365 * 24 * 3600


class CertificateSigningController(Controller):
    kinds = (CERTIFICATE_SIGNING_REQUEST,)
    workers = 1

    def __init__(self, context: Context, *, tls: Credentials | None) -> None:
        super().__init__(context)
        self._tls = tls

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one kind)
        return [] if new is None else [object_key(new)]

    async def reconcile(self, key: Key) -> float | None:
        kind = CERTIFICATE_SIGNING_REQUEST
        request = self._informers[kind].get(None, key[1])
        if request is None or not _awaits_certificate(request):
            return None
        if request["spec"]["signerName"] != _SIGNER:
            self._events.record(kind, request, "NotSupported", f"the only built-in signer is {_SIGNER}", type="Warning")
            return None
        status = dict(request["status"])
        try:
            status["certificate"] = b64encode(self._sign(request["spec"])).decode()
        except ValueError as error:
            failed = {"type": "Failed", "status": "True", "reason": "SignerValidationFailure", "message": str(error)}
            status["conditions"] = with_condition(status["conditions"], failed, self._now())
        await self._client.update(kind, {**request, "status": status}, subresource="status")
        return None

    def _sign(self, spec: Object) -> bytes:
        """Return the certificate. Raises ValueError."""
        if self._tls is None:
            raise ValueError("an insecure cluster has no certificate authority")
        if "client auth" not in spec["usages"] or not _USAGES.issuperset(spec["usages"]):
            raise ValueError(f"invalid usages for a client certificate: {', '.join(spec['usages'])}")
        lifetime_s = min(max(spec.get("expirationSeconds", _LIFETIME_MAX_S), _LIFETIME_MIN_S), _LIFETIME_MAX_S)
        identity, certificate = self._host.sign_request(self._tls.authority, b64decode(spec["request"]), lifetime_s)
        if ADMINISTRATORS in identity.groups or identity == API_SERVER:  # their access could never be revoked
            raise ValueError(f"the group {ADMINISTRATORS} and the user {API_SERVER.user} are not allowed")
        return certificate


def _awaits_certificate(request: Object) -> bool:
    if condition_status(request, "Approved") != "True":
        return False
    return not (request["status"].get("certificate") or condition(request, "Denied") or condition(request, "Failed"))
