"""The CA of a demo or a lab, and the certificates that it issues. The keys are disposable and valid for 90 days."""

import ipaddress
import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Self

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.utils import CryptographyDeprecationWarning
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

VALIDITY = timedelta(days=90)
_SIGNS_CERTIFICATES = x509.KeyUsage(
    key_cert_sign=True,
    crl_sign=False,
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    encipher_only=False,
    decipher_only=False,
)


@dataclass(frozen=True, slots=True)
class Pair:
    """A certificate and its key, both PEM."""

    certificate: bytes
    key: bytes


@dataclass(frozen=True, slots=True)
class CertificateAuthority:
    """A CA: a self-signed certificate and its key.

    Python refuses a chain without key identifiers, and a CA without a key usage.
    """

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @classmethod
    def new(cls, name: str) -> Self:
        """Create a CA with the given common name."""
        key = ec.generate_private_key(ec.SECP256R1())
        builder = _builder(name, name, key.public_key())
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        builder = builder.add_extension(_SIGNS_CERTIFICATES, critical=True)
        builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        return cls(builder.sign(key, hashes.SHA256()), key)

    @classmethod
    def nonconforming(cls, name: str) -> Self:
        """Create a CA that breaks RFC 5280 as real ones do.

        It lacks a key usage, as after a plain `openssl req -x509`. Its serial number is 0, as kubeadm's was up to 1.27.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        builder = _builder(name, name, key.public_key(), serial_number=0)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        with warnings.catch_warnings(action="ignore", category=CryptographyDeprecationWarning):
            return cls(builder.sign(key, hashes.SHA256()), key)

    @property
    def pem(self) -> bytes:
        """The CA certificate in PEM format."""
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    def issue(self, stem: Path, names: Iterable[str], valid: timedelta = VALIDITY) -> None:
        """Write a new pair to ``stem``.crt and ``stem``.key."""
        pair = self.new_pair(stem.name, *names, valid=valid)
        stem.with_suffix(".crt").write_bytes(pair.certificate)
        private = stem.with_suffix(".key")
        private.touch(mode=0o600)
        private.write_bytes(pair.key)

    def new_pair(self, name: str, *alternatives: str, valid: timedelta = VALIDITY) -> Pair:
        """Issue a certificate for these DNS names and addresses, for both servers and clients.

        etcd's JSON gateway sends the server's certificate when it calls its own client port, so a server is also a
        client. Pass no alternative names for a certificate that only a client uses: etcd's peer port refuses a
        certificate if its names do not resolve to the caller's address.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        issuer = self.certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)[0].value
        issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = _builder(name, str(issuer), key.public_key(), valid)
        builder = builder.add_extension(issuer_id, critical=False)
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        if alternatives:
            builder = builder.add_extension(x509.SubjectAlternativeName(map(_name, alternatives)), critical=False)
        certificate = builder.sign(self.key, hashes.SHA256())
        pem = serialization.Encoding.PEM
        secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return Pair(certificate.public_bytes(pem), secret)


def _builder(
    name: str,
    issuer: str,
    key: ec.EllipticCurvePublicKey,
    valid: timedelta = VALIDITY,
    serial_number: int | None = None,
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return x509.CertificateBuilder(
        issuer_name=_common_name(issuer),
        subject_name=_common_name(name),
        public_key=key,
        serial_number=x509.random_serial_number() if serial_number is None else serial_number,
        not_valid_before=now - timedelta(days=1),
        not_valid_after=now + valid,
    )


def _common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)
