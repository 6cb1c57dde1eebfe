"""An API server's encryption configuration, with fingerprints in place of the keys.

Source: k8s.io/apiserver, pkg/server/options/encryptionconfig/config.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import zip_longest

IDENTITY = "identity"
"""The provider that reads objects which are not encrypted."""
_MAX_LINES = 2000


@dataclass(frozen=True, slots=True)
class EncryptionRule:
    """One entry of the encryption configuration.

    Attributes:
        resources: The patterns of the resources that the entry covers.
        keys: The fingerprint of each key, by `PROVIDER NAME`. The fingerprint is empty if the provider has no local
            key.
    """

    resources: tuple[str, ...]
    keys: Mapping[str, str]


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
    return tuple(
        EncryptionRule(tuple(names), _fingerprints(entry)) for names, entry in zip(resources, providers, strict=True)
    )


def _fingerprints(providers: Iterable[tuple[str, list[str], list[str]]]) -> dict[str, str]:
    return {
        f"{provider} {name}".strip(): secret
        for provider, names, secrets in providers
        for name, secret in zip_longest(names or [""], secrets, fillvalue="")
    }


def decryption_keys(rules: Iterable[EncryptionRule], group: str, resource: str) -> set[str]:
    """Return `PROVIDER NAME` of each key with which the API server can read a resource.

    Only the rules with the most specific pattern that matches the resource apply.
    """
    rules = tuple(rules)
    for pattern in (f"{resource}.{group}".rstrip("."), f"*.{group}", "*.*"):
        if matching := [rule for rule in rules if pattern in rule.resources]:
            return {key for rule in matching for key in rule.keys}
    return {IDENTITY}
