"""Read a host's archived certificates, as `lib/kubernetes/certificate.sh` would on the host, and compare CAs."""

import posixpath
import re
from base64 import b64decode
from contextlib import suppress

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.hosts.trust import Certificate

_SOON_S = 30 * 24 * 3600
_CLIENT_CERTIFICATE = re.compile(r"""(?m)^[^#\n]*\bclient-certificate(-data)?["']?: *["']?([^\s"',}]+)""")


def read_certificate(tree: FileTree, path: str, now_s: float) -> Certificate | None:
    """Describe a certificate, or the client certificate of a kubeconfig. Return None if the file needs none."""
    text = tree.text(path)
    client = _CLIENT_CERTIFICATE.search(text)
    if path not in tree or ("clusters" in text and not client):
        return None
    try:
        if client is None:
            pem = text.encode()
        elif client[1]:
            pem = b64decode(client[2])
        else:
            pem = tree.text(posixpath.join(posixpath.dirname(path), client[2])).encode()
        return _describe(path, x509.load_pem_x509_certificate(pem), now_s)
    except ValueError, x509.InvalidVersion, x509.DuplicateExtension:
        return Certificate(path, "unread", "", frozenset())


def _describe(path: str, certificate: x509.Certificate, now_s: float) -> Certificate:
    ends = certificate.not_valid_after_utc
    state = ""
    if ends.timestamp() <= now_s:
        state = "expired"
    elif ends.timestamp() <= now_s + _SOON_S:
        state = "soon"
    names: frozenset[str] = frozenset()
    with suppress(x509.ExtensionNotFound):
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        names = frozenset(str(name.value) for name in alternatives)
    return Certificate(path, state, f"{ends:%b %d %H:%M:%S %Y} GMT", names, certificate.subject.rfc4514_string())


def is_foreign_ca(bundle: bytes, own: bytes) -> bool:
    """Return whether no CA in the bundle is, or has issued, one of the ``own`` certificates. False if unreadable."""
    try:
        authorities = x509.load_pem_x509_certificates(bundle)
        certificates = x509.load_pem_x509_certificates(own)
        return not any(_vouches_for(authority, each) for authority in authorities for each in certificates)
    except ValueError, x509.InvalidVersion, UnsupportedAlgorithm:
        return False


def is_key_of(bundle: bytes, key: bytes) -> bool:
    """Return whether the private key belongs to a certificate in the bundle. False if either is unreadable."""
    try:
        public = load_pem_private_key(key, None).public_key()
        return any(each.public_key() == public for each in x509.load_pem_x509_certificates(bundle))
    except ValueError, TypeError, x509.InvalidVersion, UnsupportedAlgorithm:
        return False


def _vouches_for(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature:
        return authority.public_key() == certificate.public_key()  # an intermediate CA has not issued itself
    return True
