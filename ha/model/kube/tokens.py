"""Definitions for ServiceAccount tokens, shared by the API server and the kubelet."""

from __future__ import annotations

from base64 import urlsafe_b64decode

import orjson

from ha.model.kube.kinds import Object

SECRET_TYPE = "kubernetes.io/service-account-token"  # noqa: S105  (not a password)
ACCOUNT_NAME = "kubernetes.io/service-account.name"
"""The annotation that names the ServiceAccount of a token Secret."""
LIFETIME_MAX_S = 2**32
LIFETIME_S = 3600
"""The default lifetime of a token."""


def claims_of(token: str) -> Object:
    """Return the claims of a JSON Web Token without verifying it. Raises ValueError."""
    _, payload, _ = token.split(".")
    claims: Object = orjson.loads(urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    return claims
