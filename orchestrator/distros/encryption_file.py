"""Read an encryption configuration that is not on its host yet. A host summarizes its own, to keep its keys."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any

from orchestrator.core.hosts.encryption import IDENTITY, EncryptionRule
from orchestrator.distros.host_yaml import read_documents


def read_encryption_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Return the rules with the names and fingerprints of their keys; None if the text is invalid."""
    try:
        document = next(read_documents(text))
        return tuple(
            EncryptionRule(tuple(entry["resources"]), dict(_keys(entry["providers"])))
            for entry in document["resources"]
        )
    except (StopIteration, ValueError, LookupError, TypeError, AttributeError):
        return None


def _keys(providers: Any) -> Iterator[tuple[str, str]]:
    for provider in providers:
        for kind, settings in provider.items():
            if kind == IDENTITY:
                yield IDENTITY, ""
            elif kind == "kms":
                yield f"kms {settings['name']}", ""
            else:
                yield from ((f"{kind} {key['name']}", _fingerprint(key["secret"])) for key in settings["keys"])


def _fingerprint(secret: str) -> str:
    """Return the short hash that `lib/facts/encryption_facts.sh` prints."""
    return hashlib.sha256(f"{secret.strip()}\n".encode()).hexdigest()[:12]
