"""Verify the signature of a service account's token, a JWT (RFC 7518, section 3)."""

import re
from base64 import urlsafe_b64decode

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.serialization import load_pem_public_key

_BLOCK = re.compile(rb"-----BEGIN ([A-Z ]+)-----[^-]*-----END \1-----")
_HASH_BY_CURVE_BITS = {256: hashes.SHA256(), 384: hashes.SHA384(), 521: hashes.SHA512()}
"""Kubernetes signs with RS256, or with the ECDSA algorithm of the key's curve (pkg/serviceaccount/jwt.go)."""


class PublicKeys:
    """The keys and certificates of a PEM file. Like the API server, this skips what it cannot read."""

    def __init__(self, pem: bytes) -> None:
        self.keys: list[object] = []
        for block in _BLOCK.finditer(pem):
            try:
                if block[1] == b"CERTIFICATE":
                    self.keys.append(x509.load_pem_x509_certificate(block[0]).public_key())
                else:
                    self.keys.append(load_pem_public_key(block[0]))
            except ValueError, x509.InvalidVersion, UnsupportedAlgorithm:
                continue

    def have_signed(self, token: bytes) -> bool:
        signed, _, signature = token.rpartition(b".")
        return any(_verifies(key, signed, signature) for key in self.keys)


def _verifies(key: object, signed: bytes, encoded: bytes) -> bool:
    try:
        signature = urlsafe_b64decode(encoded + b"==")
        if isinstance(key, rsa.RSAPublicKey):
            key.verify(signature, signed, padding.PKCS1v15(), hashes.SHA256())
        elif isinstance(key, ec.EllipticCurvePublicKey):
            half = len(signature) // 2
            numbers = encode_dss_signature(int.from_bytes(signature[:half]), int.from_bytes(signature[half:]))
            key.verify(numbers, signed, ec.ECDSA(_HASH_BY_CURVE_BITS[key.curve.key_size]))
        else:
            return False
    except InvalidSignature, ValueError, KeyError:
        return False
    return True
