"""Read an encryption configuration that is not on its host yet. A host summarizes its own, so its keys stay there."""

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.distros.host_yaml import read_documents, read_mapping
from orchestrator.kubernetes.fields import IDENTITY

_KINDS = ("EncryptionConfiguration", "EncryptionConfig")  # the second up to Kubernetes 1.12


def read_encryption_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Return the rules with the names and fingerprints of their keys; None if the text is invalid."""
    try:
        document = next(read_documents(text))
        return tuple(
            EncryptionRule.of(entry["resources"], _keys(entry["providers"])) for entry in document["resources"]
        )
    except StopIteration, ValueError, LookupError, TypeError, AttributeError:
        return None


def has_encryption_keys(file: HostFile) -> bool:
    """Return whether the file is an encryption configuration. A manifest or a script may merely have the word."""
    if b"EncryptionConfig" not in file.content:
        return False
    return read_mapping(file.content.decode(errors="replace")).get("kind") in _KINDS


def with_equal_encryption(files_by_host: Mapping[str, tuple[HostFile, ...]]) -> dict[str, tuple[HostFile, ...]]:
    """Give every host the first host's encryption keys. The others may not have saved theirs since a rotation."""
    first = next(iter(files_by_host.values()), ())
    keys = {file.path: file.content for file in first if has_encryption_keys(file)}
    return {
        host: tuple(replace(file, content=keys.get(file.path, file.content)) for file in files)
        for host, files in files_by_host.items()
    }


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
