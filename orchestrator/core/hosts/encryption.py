"""An API server's encryption configuration, with fingerprints in place of the keys.

Source: k8s.io/apiserver, pkg/server/options/encryptionconfig/config.go.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Protocol

from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.kubernetes.fields import IDENTITY
from orchestrator.kubernetes.registry import api_resource

_MAX_LINES = 2000


@dataclass(frozen=True, slots=True)
class EncryptionRule:
    """One entry of the encryption configuration.

    Attributes:
        resources: The patterns of the resources that the entry covers.
        keys: The fingerprints of the keys, by `PROVIDER NAME`. Several keys may share a name, and `identity` and `kms`
            have no local key.
    """

    resources: tuple[str, ...]
    keys: Mapping[str, tuple[str, ...]]

    @classmethod
    def of(cls, resources: Iterable[str], keys: Iterable[tuple[str, str]]) -> EncryptionRule:
        """``keys`` has each name with its fingerprint, which is empty if there is no local key."""
        fingerprints: dict[str, tuple[str, ...]] = {}
        for name, fingerprint in keys:
            fingerprints.setdefault(name, ())
            if fingerprint:
                fingerprints[name] += (fingerprint,)
        return cls(tuple(resources), fingerprints)


def parse_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Parse a host's summary of its encryption configuration (the fact `encryption_rules`).

    Return None if the summary is incomplete, which happens if the configuration uses YAML aliases.

    The keys of a YAML mapping can come in any order, so lists are paired by position. The first list of resources
    belongs to the first list of providers, and a provider's first key name belongs to its first secret.
    """
    resources: list[list[str]] = []
    providers: list[list[tuple[str, list[str], list[str]]]] = []
    for kind, _, value in (line.partition(" ") for line in text.splitlines()[:_MAX_LINES]):
        if kind == "resources":
            resources.append([])
        elif kind == "providers":
            providers.append([])
        elif kind == "resource" and resources:
            resources[-1].append(value)
        elif kind == "provider" and providers:
            providers[-1].append((value, [], []))
        elif kind in ("name", "secret") and providers and providers[-1]:
            _, names, secrets = providers[-1][-1]
            (names if kind == "name" else secrets).append(value)
    resources = [names for names in resources if names]  # the outer list is called `resources`, too
    if not resources or len(resources) != len(providers) or not all(providers):
        return None
    return tuple(EncryptionRule.of(names, _keys(entry)) for names, entry in zip(resources, providers, strict=True))


def _keys(providers: Iterable[tuple[str, list[str], list[str]]]) -> Iterator[tuple[str, str]]:
    for provider, names, secrets in providers:
        for name, secret in zip_longest(names or [""], secrets, fillvalue=""):
            yield f"{provider} {name}".strip(), secret


class _ForResources(Protocol):
    @property
    def resources(self) -> tuple[str, ...]: ...


def covering[Entry: _ForResources](entries: Sequence[Entry], resource: str) -> list[Entry]:
    """Return the rules or keys with the most specific pattern for the ``resource`` of an ``ObjectKey``.

    If no known API serves the resource, any of them may apply.
    """
    group, _, name = api_resource(resource).partition("/")
    if not name:
        return list(entries)
    for pattern in (f"{name}.{group}".rstrip("."), f"*.{group}", "*.*"):
        if matching := [entry for entry in entries if pattern in entry.resources]:
            return matching
    return []


def decryption_keys(rules: Sequence[EncryptionRule], resource: str) -> set[str]:
    """Return `PROVIDER NAME` of each key with which the API server can read a resource."""
    applying = covering(rules, resource)
    names = {*rule.keys for rule in applying}
    if not applying or not api_resource(resource):
        names.add(IDENTITY)
    return names


def shared_keys(servers: Sequence[Sequence[EncryptionRule]], resource: str) -> tuple[KeyFingerprint, ...]:
    """Return the local keys with which each of the API servers can read a resource, in the first server's order.

    Of several keys with one name, only the first counts: an API server tries it first, and it may garble the value.
    """
    keys_by_server = []
    for rules in servers:
        first_by_name: dict[str, KeyFingerprint] = {}
        for each in key_fingerprints(covering(rules, resource)):
            first_by_name.setdefault(each.key, each)
        keys_by_server.append(list(first_by_name.values()))
    if not keys_by_server:
        return ()
    return tuple(key for key in keys_by_server[0] if all(key in keys for keys in keys_by_server))


def key_fingerprints(rules: Iterable[EncryptionRule] | None) -> tuple[KeyFingerprint, ...]:
    """Return the local keys, in the order of the configuration."""
    found = []
    for rule in rules or ():
        for name, fingerprints in rule.keys.items():
            found += [KeyFingerprint(key=name, fingerprint=fingerprint) for fingerprint in fingerprints]
    return tuple(dict.fromkeys(found))


def replaced_keys(earlier: Iterable[KeyFingerprint], current: Collection[KeyFingerprint]) -> list[str]:
    """Return the names that are still in use, but no longer for the ``earlier`` key."""
    names = {each.key for each in current}
    return sorted({each.key for each in earlier if each.key in names and each not in current})
