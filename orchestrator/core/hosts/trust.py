"""Certificates and keys of a host, and what its control plane needs when it starts again."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from orchestrator.core.hosts.encryption import EncryptionRule


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate as openssl reads it on its host. ``state`` is empty, `soon` if it expires within 30 days,
    `expired`, or `unread` if the file is something else. ``ends`` is the date that openssl prints; ``names`` are
    subject alternative names."""

    path: str
    state: str
    ends: str
    names: frozenset[str]


def parse_certificates(text: str, limit: int) -> tuple[Certificate, ...]:
    """Parse at most ``limit`` lines of `templates/host/lib/certificate.sh`."""
    rows = (line.split("\t") for line in text.splitlines()[:limit])
    return tuple(
        Certificate(path, state, ends, frozenset(re.findall(r"(?:DNS|IP Address):([^,\s]+)", names)))
        for path, state, ends, names in (row for row in rows if len(row) == 4)
    )


@dataclass(frozen=True, slots=True)
class Trust:
    """Certificates and keys of a master, which make its members, tokens and Secrets valid. ``files`` is the sha256 by
    path of files that all masters must share. ``encryption_keys`` are `PROVIDER NAME` from the configuration, never a
    key; None without a configuration. ``encryption`` has its entries; None if they cannot be read."""

    certificates: tuple[Certificate, ...] = ()
    files: dict[str, str] = field(default_factory=dict)
    encryption_keys: tuple[str, ...] | None = None
    encryption: tuple[EncryptionRule, ...] | None = None


@dataclass(frozen=True, slots=True)
class StartNeeds:
    """What the control plane of a host needs to start again: its certificates, and the files and images that are
    missing. ``servers`` are the path of a kubeconfig and the URL of an API server in it. ``logins`` are kubeconfigs,
    each with the reason why it gives no login to the API server, or an empty one. Empty if it was not asked."""

    certificates: tuple[Certificate, ...] = ()
    missing_files: tuple[str, ...] = ()
    missing_images: tuple[str, ...] = ()
    unknown_images: tuple[str, ...] = ()
    servers: tuple[tuple[str, str], ...] = ()
    logins: tuple[tuple[str, str], ...] = ()
