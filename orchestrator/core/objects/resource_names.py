"""Translate kubectl's resource names to and from those in etcd's keys, and parse its label selectors."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from orchestrator.core.inventory.document import did_you_mean
from orchestrator.errors import UsageError
from orchestrator.kubernetes.registry import OTHER_KEYS, ObjectKey, api_resource

RESOURCE_ALIASES = {
    "cm": "configmaps",
    "crd": "customresourcedefinitions",
    "cj": "cronjobs",
    "deploy": "deployments",
    "ds": "daemonsets",
    "ep": "endpoints",
    "ev": "events",
    "hpa": "horizontalpodautoscalers",
    "ing": "ingress",
    "ingresses": "ingress",
    "limits": "limitranges",
    "netpol": "networkpolicies",
    "no": "nodes",
    "ns": "namespaces",
    "pc": "priorityclasses",
    "pdb": "poddisruptionbudgets",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "quota": "resourcequotas",
    "rc": "controllers",
    "replicationcontrollers": "controllers",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sc": "storageclasses",
    "sts": "statefulsets",
    "svc": "services",
}
"""Maps kubectl's short names to resources, and current resource names to the older ones in etcd's keys.

Source: pkg/registry in kubernetes/kubernetes.
"""


def resolve_resource(word: str, resources: Collection[str]) -> str:
    """Return the resource in ``resources`` that the user means by ``word``.

    The word may be a plural, a singular, a kind or a short name, with or without its API group. Built-in resources take
    precedence. Raises UsageError if the word is ambiguous or matches nothing. If it matches nothing, the error suggests
    the closest resource.
    """
    kind, _, group = word.lower().partition(".")
    base_name = RESOURCE_ALIASES.get(kind, kind)
    in_group = sorted(name for name in resources if not group or api_resource(name).startswith(f"{group}/"))
    for plural in (base_name, f"{base_name}s", f"{base_name}es", f"{base_name.removesuffix('y')}ies"):
        matches = [name for name in in_group if name.partition(".")[0] in (plural, RESOURCE_ALIASES.get(plural))]
        built_in = [name for name in matches if "." not in name]
        matches = built_in or matches
        if len(matches) > 1:
            raise UsageError(f"{word} may mean {' or '.join(matches)}: name one of them")
        if matches:
            return matches[0]
    names = sorted(name for name in resources if name != OTHER_KEYS)
    raise UsageError(f"the snapshot has no {word}{did_you_mean(base_name, names)}")


def resolve_custom_resource(word: str, definitions: Iterable[Mapping[str, Any]]) -> str:
    """Return the custom resource whose short name, singular or kind is ``word``, or an empty string.

    Raises UsageError if several CustomResourceDefinitions use that name.
    """
    name, _, group = word.lower().partition(".")
    matches = []
    for definition in definitions:
        spec = definition["spec"]
        names = spec["names"]
        aliases = (*(names.get("shortNames") or ()), names.get("singular"), names["kind"].lower())
        if name in aliases and group in ("", spec["group"]):
            matches.append(str(definition["metadata"]["name"]))
    if len(matches) > 1:
        raise UsageError(f"{word} may mean {' or '.join(sorted(matches))}: name one of them")
    return matches[0] if matches else ""


def kubectl_resource(key: ObjectKey) -> str:
    return key.resource if "." in key.resource else api_resource(key.resource).rpartition("/")[2] or key.resource


def kubectl_name(key: ObjectKey) -> str:
    """Return the object's resource and name for a message, such as `configmaps shop/prices`."""
    return f"{kubectl_resource(key)} {key.full_name}"


LabelSelector = Callable[[Mapping[str, str]], bool]
"""A function that takes an object's labels and returns whether they match."""

_NAME = r"[A-Za-z0-9][-A-Za-z0-9_./]*"
_TERM = re.compile(
    rf"\s*(?:(?P<negation>!?)\s*(?P<bare_name>{_NAME})"
    rf"|(?P<name>{_NAME})\s*(?:(?P<operator>==?|!=)\s*(?P<value>[-A-Za-z0-9_.]*)"
    rf"|\s(?P<set_operator>in|notin)\s*\((?P<values>[-A-Za-z0-9_.,\s]*)\)))\s*"
)


def parse_selector(text: str) -> LabelSelector:
    """Parse a label selector, such as `app=web,tier!=db,zone in (a,b),!old`, into a test of an object's labels.

    An empty selector matches every object. Raises UsageError if the selector is invalid.
    """
    terms = [_compile_term(part, text) for part in re.split(r",(?![^(]*\))", text)] if text.strip() else []
    return lambda labels: all(term(labels) for term in terms)


def _compile_term(part: str, text: str) -> LabelSelector:
    match = _TERM.fullmatch(part)
    if not match:
        raise UsageError(f"invalid selector {text!r} (expected for example app=web,tier!=db)")
    if name := match["bare_name"]:
        must_exist = not match["negation"]
        return lambda labels: (name in labels) is must_exist
    values = {value.strip() for value in match["values"].split(",")} if match["set_operator"] else {match["value"]}
    must_match = match["set_operator"] == "in" or match["operator"] in ("=", "==")
    return lambda labels: (labels.get(match["name"]) in values) is must_match
