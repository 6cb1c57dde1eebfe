"""Match label selectors, and the rules of admission webhooks."""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

Object = Mapping[str, Any]


def matches_rules(rules: Iterable[Object], resources: Mapping[str, Collection[str]]) -> bool:
    """Source: k8s.io/apiserver, pkg/admission/plugin/webhook/predicates/rules."""
    patterns: set[tuple[str, str]] = set()
    for group, names in resources.items():
        for name in names:
            resource, slash, part = name.partition("/")
            spellings = (name, f"*{slash}{part}", f"{resource}/*", "*/*")
            patterns.update((each, spelling) for each in (group, "*") for spelling in spellings)
    for rule in rules:
        for group in rule["apiGroups"]:
            if any((group, resource) in patterns for resource in rule["resources"]):
                return True
    return False


def selects(selector: Object, labels: Mapping[str, str]) -> bool:
    for term in selector.get("matchExpressions") or ():
        if term["operator"] in ("In", "NotIn"):
            is_found = labels.get(term["key"]) in term.get("values", ())
        else:
            is_found = term["key"] in labels
        if is_found != (term["operator"] in ("In", "Exists")):
            return False
    return (selector.get("matchLabels") or {}).items() <= labels.items()
