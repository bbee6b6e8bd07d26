"""A certificate authority whose certificates and keys are files that only their owner can read.

Keys are ECDSA on P-256: every client supports them, and one is generated in microseconds, where RSA takes a tenth of a
second. Import this module only where certificates are issued. Using them needs only `ssl`.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from ha.world import Credentials, Identity

_LIFETIME = timedelta(days=365)
_BACKDATED = timedelta(minutes=5)
"""A certificate stays valid if the clock of the machine is set back a little."""


class FileAuthority:
    """Implements `ha.world.Authority`. Creates `directory`, whose name becomes that of the authority."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(mode=0o700)
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name(Identity(directory.name))
        draft = self._draft(self._name, self._key.public_key(), is_authority=True)
        self.pem = self._sign(draft).decode()
        self._file = self._write("ca.crt", self.pem.encode())

    def issue(self, name: str, identity: Identity, addresses: Sequence[str] = ()) -> Credentials:
        key = ec.generate_private_key(ec.SECP256R1())
        draft = self._draft(_name(identity), key.public_key(), is_authority=False)
        usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if addresses:
            usages.append(ExtendedKeyUsageOID.SERVER_AUTH)
            names = [x509.IPAddress(IPv4Address(a)) if a[-1].isdecimal() else x509.DNSName(a) for a in addresses]
            draft = draft.add_extension(x509.SubjectAlternativeName(names), critical=False)
        draft = draft.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        return Credentials(
            self._file,
            self._write(f"{name}.crt", self._sign(draft)),
            self._write(f"{name}.key", key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())),
        )

    def _draft(
        self, subject: x509.Name, key: CertificatePublicKeyTypes, *, is_authority: bool
    ) -> x509.CertificateBuilder:
        now = datetime.now(UTC)
        usage = x509.KeyUsage(
            digital_signature=True,
            key_cert_sign=is_authority,
            content_commitment=False,
            key_encipherment=False,
            data_encipherment=False,
            key_agreement=False,
            crl_sign=False,
            encipher_only=False,
            decipher_only=False,
        )
        return (
            x509.CertificateBuilder()
            .issuer_name(self._name)
            .subject_name(subject)
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _BACKDATED)
            .not_valid_after(now + _LIFETIME)
            .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
            .add_extension(usage, critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )

    def _sign(self, draft: x509.CertificateBuilder) -> bytes:
        return draft.sign(self._key, SHA256()).public_bytes(Encoding.PEM)

    def _write(self, name: str, data: bytes) -> str:
        path = self._directory / name
        path.touch(mode=0o600, exist_ok=False)
        path.write_bytes(data)
        return str(path)


def _name(identity: Identity) -> x509.Name:
    groups = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group) for group in identity.groups]
    return x509.Name([*groups, x509.NameAttribute(NameOID.COMMON_NAME, identity.user)])
