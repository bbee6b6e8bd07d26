"""Fills Secrets of the type ``kubernetes.io/service-account-token``, and deletes them with their ServiceAccount.

The token is valid for as long as both exist. Upstream: pkg/controller/serviceaccount/tokens_controller.go.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterable

from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import SECRET, SERVICE_ACCOUNT, Kind, Object
from ha.model.kube.meta import annotations_of, object_key, uid_of
from ha.model.kube.tokens import ACCOUNT_NAME, LIFETIME_MAX_S, SECRET_TYPE

_ACCOUNT_UID = "kubernetes.io/service-account.uid"
_RECHECK_S = 10.0
"""The informer of ServiceAccounts shows only those with an owner, so the controller polls."""


class TokenSecretController(Controller):
    kinds = (SECRET,)
    workers = 1

    def __init__(self, context: Context, *, root_ca: str) -> None:
        super().__init__(context)
        self._root_ca = root_ca

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002  (one kind)
        return [] if new is None else [object_key(new)]

    async def reconcile(self, key: Key) -> float | None:
        namespace, name = key
        secret = self._informers[SECRET].get(namespace, name)
        if secret is None or secret["type"] != SECRET_TYPE:
            return None
        annotations, data = annotations_of(secret), secret.get("data", {})
        uid = await self._account_uid(namespace, annotations[ACCOUNT_NAME])
        if uid is None or annotations.get(_ACCOUNT_UID, uid) != uid:
            await self._delete(SECRET, secret)
        elif not data.get("token"):
            bound = {"apiVersion": "v1", "kind": SECRET.kind, "name": name, "uid": uid_of(secret)}
            spec = {"expirationSeconds": LIFETIME_MAX_S, "boundObjectRef": bound}
            token = await self._client.create_token(annotations[ACCOUNT_NAME], namespace, spec)
            texts = {"ca.crt": self._root_ca, "namespace": namespace, "token": token}
            data = data | {field: b64encode(text.encode()).decode() for field, text in texts.items()}
            meta = {**secret["metadata"], "annotations": {**annotations, _ACCOUNT_UID: uid}}
            await self._client.update(SECRET, {**secret, "metadata": meta, "data": data})
        return _RECHECK_S

    async def _account_uid(self, namespace: str, name: str) -> str | None:
        with Tolerating(404):
            return uid_of(await self._client.get(SERVICE_ACCOUNT, name, namespace))
        return None
