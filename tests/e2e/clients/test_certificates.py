"""Certificates for further users."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from tests.e2e.clients.conftest import Client

pytestmark = [pytest.mark.e2e, pytest.mark.parametrize("kubectl", ["recent"], indirect=True)]

KEY = ec.generate_private_key(ec.SECP256R1())


def _pem(subject: str) -> bytes:
    draft = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string(subject))
    return draft.sign(KEY, SHA256()).public_bytes(Encoding.PEM)


def _request(kubectl: Client, name: str, pem: bytes, usage: str = "client auth") -> None:
    spec = {
        "request": b64encode(pem).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": [usage],
        "expirationSeconds": 3600,
    }
    head = {"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": name}}
    kubectl("create", "-f", "-", stdin=json.dumps({**head, "spec": spec}))


def _certificate(kubectl: Client, name: str) -> bytes:
    return b64decode(kubectl("get", "csr", name, "-o", "jsonpath={.status.certificate}"))


def test_only_an_approved_request_gets_a_certificate(kubectl: Client, name: str, tmp_path: Path) -> None:
    for each in (f"{name}-pending", name):
        _request(kubectl, each, _pem("CN=ann,O=developers"))
    kubectl("certificate", "approve", name)
    kubectl("wait", f"csr/{name}", "--for=jsonpath={.status.certificate}")
    assert _certificate(kubectl, f"{name}-pending") == b""
    certificate = _certificate(kubectl, name)
    assert x509.load_pem_x509_certificate(certificate).not_valid_after_utc <= datetime.now(UTC) + timedelta(hours=1)
    file = tmp_path / "ann.pem"
    file.write_bytes(certificate + KEY.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    kubectl("config", "set-credentials", name, f"--client-certificate={file}", f"--client-key={file}")
    review = kubectl(f"--user={name}", "auth", "whoami", "-o", "json")
    user = json.loads(review)["status"]["userInfo"]
    assert (user["username"], user["groups"]) == ("ann", ["developers", "system:authenticated"])


def test_request_that_clients_cannot_parse_is_rejected(kubectl: Client, name: str) -> None:
    with pytest.raises(AssertionError, match=r"spec\.request: Invalid value"):
        _request(kubectl, name, b"-----BEGIN CERTIFICATE REQUEST-----\nYQ==\n-----END CERTIFICATE REQUEST-----\n")


def test_request_for_the_group_of_administrators_is_rejected(kubectl: Client, name: str) -> None:
    with pytest.raises(AssertionError, match=r"\(Forbidden\).* signer with system:masters group is not allowed"):
        _request(kubectl, name, _pem("CN=ann,O=system:masters"))


def test_invalid_request_fails(kubectl: Client, name: str) -> None:
    _request(kubectl, name, _pem("CN=ann"), "server auth")
    kubectl("certificate", "approve", name)
    kubectl("wait", "csr", name, "--for=condition=Failed")
    assert "Issued" not in kubectl("get", "csr", name)
