"""Tokens of ServiceAccounts: JSON Web Tokens with upstream's claims.

A token is valid until it expires, or until its ServiceAccount or the object that it is bound to is gone. Every server
checks that in its watch cache. The servers share the key through the store, where no request to the API can read it.

The signature is an HMAC, so there is no public key: other programs need a TokenReview to verify a token.
Rejected: upstream's RSA, which takes a millisecond per token.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Callable, Sequence

import orjson

from ha.model.controlplane.apiserver.access.rules import User, service_account_user
from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.reading import Reader, initializing
from ha.model.kube import errors
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import NODE, POD, SECRET, SERVICE_ACCOUNT, TOKEN_REQUEST, Kind, Object
from ha.model.kube.meta import parse_time, timestamp, uid_of
from ha.model.kube.tokens import LIFETIME_MAX_S, LIFETIME_S, claims_of

ISSUER = "https://kubernetes.default.svc.cluster.local"
"""Also the audience of tokens for the API."""
_BINDABLE = {kind.kind: kind for kind in (NODE, POD, SECRET)}
_LIFETIME_MIN_S = 600
_DELETION_GRACE_S = 60
"""How long a token outlives the ``deletionTimestamp`` of an object that finalizers hold."""


class InvalidTokenError(Exception):
    """A token is forged, expired, revoked, or meant for another audience."""


class RevokedTokenError(InvalidTokenError):
    """The watch cache lacks an object that the token names."""


class Tokens:
    def __init__(self, cache: WatchCache, reader: Reader, wall_clock: Callable[[], float]) -> None:
        self._cache, self._reader, self._wall_clock = cache, reader, wall_clock
        self.key = b""
        """The signing key. Empty until the server has read it from the store."""

    async def issue(self, user: User, namespace: str, name: str, spec: Object) -> Object:
        """Return a TokenRequest with a token for a ServiceAccount. `user` requests it. Raises ApiError."""
        spec = {"expirationSeconds": LIFETIME_S, **spec, "audiences": spec.get("audiences") or [ISSUER]}
        lifetime_s, now_s = spec["expirationSeconds"], int(self._wall_clock())
        if not _LIFETIME_MIN_S <= lifetime_s <= LIFETIME_MAX_S:
            limit = "less than 10 minutes" if lifetime_s < _LIFETIME_MIN_S else "larger than 2^32 seconds"
            cause = Cause.invalid("spec.expirationSeconds", lifetime_s, f"may not specify a duration {limit}")
            raise errors.invalid(TOKEN_REQUEST, "", [cause])
        objects = {SERVICE_ACCOUNT: await self._reader.read(SERVICE_ACCOUNT, namespace, name)}
        if reference := spec.get("boundObjectRef"):
            objects |= await self._read_bound(namespace, name, reference)
        if user.node and POD not in objects:
            raise errors.forbidden(SERVICE_ACCOUNT, name, "node requested token not bound to a pod")
        if user.node and objects[POD]["spec"].get("nodeName") != user.node:
            why = "node requested token bound to a pod scheduled on a different node"
            raise errors.forbidden(SERVICE_ACCOUNT, name, why)
        named = {kind.singular: {"name": obj["metadata"]["name"], "uid": uid_of(obj)} for kind, obj in objects.items()}
        claims = {
            "iss": ISSUER,
            "sub": service_account_user(namespace, name).name,
            "aud": spec["audiences"],
            "iat": now_s,
            "exp": now_s + lifetime_s,
            "kubernetes.io": {"namespace": namespace, **named},
        }
        content = f"{_encode(orjson.dumps({'alg': 'HS256', 'typ': 'JWT'}))}.{_encode(orjson.dumps(claims))}"
        status = {"token": f"{content}.{self._sign(content)}", "expirationTimestamp": timestamp(claims["exp"])}
        meta = {"name": name, "namespace": namespace, "creationTimestamp": timestamp(now_s)}
        head = {"kind": TOKEN_REQUEST.kind, "apiVersion": TOKEN_REQUEST.api_version}
        return {**head, "metadata": meta, "spec": spec, "status": status}

    async def _read_bound(self, namespace: str, account: str, reference: Object) -> dict[Kind, Object]:
        kind, name = _BINDABLE.get(reference.get("kind", "")), reference.get("name", "")
        if kind is None:
            raise errors.bad_request(f"cannot bind token to object of type {reference.get('kind', '')}")
        obj = await self._reader.read(kind, namespace, name)
        if (uid := reference.get("uid")) and uid != uid_of(obj):
            why = f"the UID in the bound object reference ({uid}) does not match the UID in record"
            raise errors.conflict(kind, name, f"{why}. The object might have been deleted and then recreated")
        if kind == POD and (obj["spec"].get("serviceAccountName") or "default") != account:
            raise errors.bad_request(
                f'cannot bind token for serviceaccount "{account}" to pod running with different serviceaccount name.'
            )
        return {kind: obj}

    def verify(self, token: str, audiences: Sequence[str]) -> User:
        """Return the user of a token for one of the audiences. Raises InvalidTokenError, ApiError."""
        content, _, signature = token.rpartition(".")
        if not hmac.compare_digest(signature.encode(), self._sign(content).encode()):
            raise InvalidTokenError("invalid bearer token")
        claims = claims_of(token)
        if claims["exp"] < self._wall_clock():
            raise InvalidTokenError("service account token has expired")
        if set(audiences).isdisjoint(claims["aud"]):
            raise InvalidTokenError(f"token audiences {claims['aud']} is invalid for the target audiences {audiences}")
        named = claims["kubernetes.io"]
        for kind in (SERVICE_ACCOUNT, *_BINDABLE.values()):
            if kind.singular in named and not self._exists(kind, named["namespace"], **named[kind.singular]):
                raise RevokedTokenError("service account token has been invalidated")
        user = service_account_user(named["namespace"], named["serviceaccount"]["name"])
        extra = {
            f"authentication.kubernetes.io/{bound}-{field}": [value]
            for bound in ("node", "pod")
            for field, value in named.get(bound, {}).items()
        }
        return User(user.name, user.groups, named["serviceaccount"]["uid"], extra)

    def _exists(self, kind: Kind, namespace: str, name: str, uid: str) -> bool:
        entry = self._cache.caches[kind].get(f"{namespace}/{name}" if kind.namespaced else name)
        meta = orjson.loads(entry.raw)["metadata"] if entry else {}
        deleted = meta.get("deletionTimestamp")
        return meta.get("uid") == uid and not (deleted and parse_time(deleted) + _DELETION_GRACE_S < self._wall_clock())

    def _sign(self, content: str) -> str:
        if not self.key:
            raise initializing()
        return _encode(hmac.digest(self.key, content.encode(), "sha256"))


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
