"""An API server's encryption configuration, without its keys.

Source: k8s.io/apiserver, pkg/server/options/encryptionconfig/config.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import zip_longest

IDENTITY = "identity"
"""The provider that reads objects which are not encrypted."""
_LINES_MAX = 2000


@dataclass(frozen=True, slots=True)
class EncryptionRule:
    """One entry of the configuration. ``keys`` has a fingerprint by `PROVIDER NAME`; it is empty without a local
    key."""

    resources: tuple[str, ...]
    keys: Mapping[str, str]


def parse_rules(text: str) -> tuple[EncryptionRule, ...] | None:
    """Parse the output of `encryption_rules` on a host; None if it is incomplete, as with YAML aliases.

    Keys of a mapping can come in any order, so lists are paired by position: the first resources with the first
    providers, and a provider's first name with its first secret.
    """
    resources: list[list[str]] = []
    providers: list[list[tuple[str, list[str], list[str]]]] = []
    for kind, _, value in (line.partition(" ") for line in text.splitlines()[:_LINES_MAX]):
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
    return tuple(EncryptionRule(tuple(names), _keys(entry)) for names, entry in zip(resources, providers, strict=True))


def _keys(providers: Iterable[tuple[str, list[str], list[str]]]) -> dict[str, str]:
    return {
        f"{provider} {name}".strip(): secret
        for provider, names, secrets in providers
        for name, secret in zip_longest(names or [""], secrets, fillvalue="")
    }


def keys_for(rules: Iterable[EncryptionRule], group: str, resource: str) -> set[str]:
    """Return the keys with which the API server reads a resource. The most specific pattern counts."""
    rules = tuple(rules)
    for pattern in (f"{resource}.{group}".rstrip("."), f"*.{group}", "*.*"):
        if matching := [rule for rule in rules if pattern in rule.resources]:
            return {key for rule in matching for key in rule.keys}
    return {IDENTITY}
