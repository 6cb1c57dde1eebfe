"""Parse an encryption configuration on the laptop. For its facts, a host summarizes its own, so its keys stay there."""

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.core.yaml_limits import FAST_LOADER
from orchestrator.distros.host_yaml import read_documents, read_mapping
from orchestrator.kubernetes.fields import IDENTITY

_KINDS = ("EncryptionConfiguration", "EncryptionConfig")  # the second up to Kubernetes 1.12


class _Loader(FAST_LOADER):  # type: ignore[misc]
    """Keeps the text of a number or a date, which may be a key's name."""


for _tag in ("bool", "float", "int", "timestamp"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", _Loader.construct_scalar)


@dataclass(frozen=True, slots=True)
class ListedKey:
    """``secret`` is in base64. It is empty for `identity`, which has no name either, and for `kms`."""

    provider: str
    name: str = ""
    secret: str = field(default="", repr=False)

    @property
    def fingerprint(self) -> str:
        """The short hash that `lib/facts/encryption_facts.sh` prints."""
        if not self.secret:
            return ""
        return hashlib.sha256(f"{self.secret}\n".encode()).hexdigest()[:12]


class ConfigurationEntry(NamedTuple):
    resources: tuple[str, ...]
    keys: tuple[ListedKey, ...]

    @property
    def rule(self) -> EncryptionRule:
        keys = [(f"{key.provider} {key.name}".strip(), key.fingerprint) for key in self.keys]
        return EncryptionRule.of(self.resources, keys)


def read_entries(text: str) -> list[ConfigurationEntry] | None:
    """Return None if the text is invalid."""
    entries = []
    try:
        for entry in next(read_documents(text, _Loader))["resources"]:
            resources = tuple(map(str, entry.get("resources") or ()))
            entries.append(ConfigurationEntry(resources, tuple(_keys(entry["providers"]))))
    except StopIteration, ValueError, LookupError, TypeError, AttributeError:
        return None
    return entries


def read_encryption_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Return the rules with the names and fingerprints of their keys; None if the text is invalid."""
    entries = read_entries(text)
    return None if entries is None else tuple(entry.rule for entry in entries)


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


def _keys(providers: Any) -> Iterator[ListedKey]:
    for provider in providers:
        for kind, settings in provider.items():
            if kind == IDENTITY:
                yield ListedKey(IDENTITY)
            elif settings is None:  # a generated file may list the providers that it does not use
                continue
            elif kind == "kms":
                yield ListedKey(kind, str(settings["name"]))
            else:
                for key in settings.get("keys") or ():
                    yield ListedKey(kind, str(key["name"]), key["secret"].strip())
