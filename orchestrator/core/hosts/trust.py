"""A host's certificates and keys, and the other things that its control plane needs in order to start again."""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime

from orchestrator.core.hosts.encryption import EncryptionRule, key_fingerprints
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.text import to_int

_HARMLESS_DELAY_S = 60
"""A run waits longer than this for its services, so a certificate that starts sooner only delays it."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate as openssl reads it on its host.

    Attributes:
        state: By its host's clock: `expired`, `early` if it is not valid yet, or `soon` if it expires within 30 days.
            `unread` if the file is not a certificate. Empty if the certificate is fine.
        ends: The expiry date as openssl prints it.
        names: The subject alternative names.
        subject: The subject, if the laptop has read the certificate.
    """

    path: str
    state: str
    ends: str
    names: frozenset[str]
    subject: str = ""
    starts_s: float = 0

    def is_valid_at(self, time_s: float) -> bool:
        return self.starts_s <= time_s < _parse_date(self.ends)


def _parse_date(text: str) -> float:
    """Parse a date as openssl prints it, or return 0."""
    try:
        return datetime.strptime(text, "%b %d %H:%M:%S %Y GMT").replace(tzinfo=UTC).timestamp()
    except ValueError:
        return 0


@dataclass(frozen=True, slots=True)
class CertificateSubject:
    """The Kubernetes user and groups of a client certificate."""

    user: str
    groups: tuple[str, ...] = ()

    @classmethod
    def parse(cls, name: str) -> CertificateSubject:
        """Read a name in the form of RFC 2253, such as `CN=kubernetes-admin,O=system:masters`."""
        users = re.findall(r"\bCN=([^,+]*)", name)
        return cls(users[0] if users else "", tuple(re.findall(r"\bO=([^,+]*)", name)))


def parse_certificates(text: str, limit: int) -> tuple[Certificate, ...]:
    """Parse at most ``limit`` lines of the output of `templates/host/lib/kubernetes/certificate.sh`."""
    rows = (line.split("\t") for line in text.splitlines()[:limit])
    return tuple(_parse_certificate(*row) for row in rows if len(row) in (4, 6))


def _parse_certificate(path: str, state: str, ends: str, names: str, starts: str = "", now: str = "") -> Certificate:
    starts_s = _parse_date(starts)
    if 0 < to_int(now) < starts_s - _HARMLESS_DELAY_S:
        state = "early"
    alternatives = frozenset(re.findall(r"(?:DNS|IP Address):([^,\s]+)", names))
    return Certificate(path, state, ends, alternatives, starts_s=starts_s)


@dataclass(frozen=True, slots=True)
class Trust:
    """A description of a master's etcd certificates, shared credential files and encryption-at-rest settings.

    Peer connections, tokens and encrypted Secrets depend on these. The class holds no key material.

    Attributes:
        files: The sha256 of each file that all masters must share, by path.
        encryption_keys: The provider and the name of each encryption key, such as `aescbc key1`; None if the API server
            has no encryption configuration.
        encryption: The entries of the encryption configuration; None if they cannot be read.
    """

    certificates: tuple[Certificate, ...] = ()
    files: dict[str, str] = field(default_factory=dict)
    encryption_keys: tuple[str, ...] | None = None
    encryption: tuple[EncryptionRule, ...] | None = None

    @property
    def key_fingerprints(self) -> tuple[KeyFingerprint, ...]:
        return key_fingerprints(self.encryption)


@dataclass(frozen=True, slots=True)
class StartRequirements:
    """What a host's control plane needs in order to start again. All fields are empty until the host is queried.

    Attributes:
        certificates: The certificates that kubelet and the control plane use, other than etcd's own.
        unknown_images: The images whose presence could not be checked.
        servers: Pairs of a kubeconfig's path and an API server URL in that kubeconfig.
        logins: Whether each kubeconfig can be used to log in to the API server, as pairs of its path and its problem.
            The problem is an empty string if the kubeconfig works.
        hashes: The sha256 of each file that a flag names, by path; `missing` if the host lacks the file.
        subjects: Those of the certificates with which the host logs in to the API server, and that server to kubelet.
    """

    certificates: tuple[Certificate, ...] = ()
    missing_files: tuple[str, ...] = ()
    missing_images: tuple[str, ...] = ()
    unknown_images: tuple[str, ...] = ()
    servers: tuple[tuple[str, str], ...] = ()
    logins: tuple[tuple[str, str], ...] = ()
    hashes: dict[str, str] = field(default_factory=dict, repr=False)
    subjects: tuple[CertificateSubject, ...] = ()
