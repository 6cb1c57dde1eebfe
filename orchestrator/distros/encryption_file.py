"""Read an encryption configuration that is not on its host yet. A host summarizes its own, to keep its keys."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from orchestrator.core.hosts.encryption import IDENTITY, EncryptionRule
from orchestrator.distros.host_yaml import read_documents


def read_encryption_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Return the rules with the names of their keys, but without fingerprints; None if the text is invalid."""
    try:
        document = next(read_documents(text))
        return tuple(
            EncryptionRule(tuple(entry["resources"]), dict.fromkeys(_key_names(entry["providers"]), ""))
            for entry in document["resources"]
        )
    except (StopIteration, ValueError, LookupError, TypeError, AttributeError):
        return None


def _key_names(providers: Any) -> Iterator[str]:
    for provider in providers:
        for kind, settings in provider.items():
            if kind == IDENTITY:
                yield IDENTITY
            elif kind == "kms":
                yield f"kms {settings['name']}"
            else:
                yield from (f"{kind} {key['name']}" for key in settings["keys"])
