"""Translate kubectl's resource names to and from those in etcd's keys, and parse its label selectors."""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from difflib import get_close_matches
from typing import Any

from orchestrator.core.text import one_line
from orchestrator.errors import UsageError
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES, OTHER_KEYS, ObjectKey, api_resource, singular_resource

RESOURCE_ALIASES = {
    "cm": "configmaps",
    "crd": "customresourcedefinitions",
    "crds": "customresourcedefinitions",
    "cj": "cronjobs",
    "csr": "certificatesigningrequests",
    "deploy": "deployments",
    "ds": "daemonsets",
    "ep": "endpoints",
    "ev": "events",
    "hpa": "horizontalpodautoscalers",
    "ing": "ingress",
    "ingresses": "ingress",
    "ip": "ipaddresses",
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
    "vac": "volumeattributesclasses",
}
"""Maps kubectl's short names to resources, and current resource names to the older ones in etcd's keys.

Source: pkg/registry in kubernetes/kubernetes.
"""


_ALL = (
    *("pods", "controllers", "services", "daemonsets", "deployments", "replicasets", "statefulsets"),
    *("horizontalpodautoscalers", "cronjobs", "jobs"),
)
"""The built-in resources in the category `all`."""
_API_VERSION = re.compile(r"v[0-9]+((alpha|beta)[0-9]+)?(\.|$)")


class UnknownKindError(UsageError):
    """No resource has the name that the operator typed."""


def resolve_kinds(
    text: str, seen: Collection[str], definitions: Callable[[], Iterable[Mapping[str, Any]]] = tuple
) -> tuple[str, ...]:
    """Return the resources that ``text`` names, as kubectl reads it: `cm,deploy`, `all` or `deployments.v1.apps`.

    ``seen`` are the resources that have objects. ``definitions`` returns the CustomResourceDefinitions, and is called
    only if a word may need them. Raises UsageError.
    """
    resources: list[str] = []
    for word in text.split(","):
        try:
            resources.append(resolve_resource(word, {*seen, *BUILT_IN_RESOURCES}))
        except UnknownKindError:
            custom = list(definitions())
            if in_category := [*(_ALL if word == "all" else ()), *_in_category(word, custom)]:
                resources += in_category
            else:
                names = {*seen, *BUILT_IN_RESOURCES, *(definition["metadata"]["name"] for definition in custom)}
                resources.append(resolve_custom_resource(word, custom) or resolve_resource(word, names))
    return tuple(dict.fromkeys(resources))


def _in_category(word: str, definitions: Iterable[Mapping[str, Any]]) -> list[str]:
    names = []
    for definition in definitions:
        categories = definition["spec"]["names"].get("categories") or ()
        if word in categories:
            names.append(definition["metadata"]["name"])
    return names


def _split_group(word: str) -> tuple[str, str]:
    """Split `RESOURCE[.VERSION][.GROUP]`. The version does not matter, because an object is stored in only one."""
    kind, _, group = word.lower().partition(".")
    return kind, group[match.end() :] if (match := _API_VERSION.match(group)) else group


def resolve_resource(word: str, resources: Collection[str]) -> str:
    """Return the resource in ``resources`` that the user means by ``word``.

    The word may be a plural, a singular, a kind or a short name, with or without its API group. Built-in resources take
    precedence. Raises UsageError if the word is ambiguous, and UnknownKindError if it matches nothing.
    """
    kind, group = _split_group(word)
    base_name = RESOURCE_ALIASES.get(kind, kind)
    prefix = f"{group}/" if group else ""
    in_group = sorted(name for name in resources if api_resource(name).startswith(prefix))
    for plural in (base_name, f"{base_name}s", f"{base_name}es", f"{base_name.removesuffix('y')}ies"):
        matches = [name for name in in_group if name.partition(".")[0] in (plural, RESOURCE_ALIASES.get(plural))]
        built_in = [name for name in matches if "." not in name]
        matches = built_in or matches
        if len(matches) > 1:
            raise UsageError(f"{word} may mean {' or '.join(matches)}: specify one of them")
        if matches:
            return matches[0]
    similar = get_close_matches(base_name, sorted({*resources} - {OTHER_KEYS}), n=1)
    raise UnknownKindError(f'no kind is named "{word}"' + (f'; did you mean "{similar[0]}"?' if similar else ""))


def resolve_custom_resource(word: str, definitions: Iterable[Mapping[str, Any]]) -> str:
    """Return the custom resource whose short name, singular or kind is ``word``, or an empty string.

    Raises UsageError if several CustomResourceDefinitions use that name.
    """
    name, group = _split_group(word)
    matches = []
    for definition in definitions:
        spec = definition["spec"]
        names = spec["names"]
        aliases = (*(names.get("shortNames") or ()), names.get("singular"), names["kind"].lower())
        if name in aliases and group in ("", spec["group"]):
            matches.append(str(definition["metadata"]["name"]))
    if len(matches) > 1:
        raise UsageError(f"{word} may mean {' or '.join(sorted(matches))}: specify one of them")
    return matches[0] if matches else ""


def kubectl_resource(key: ObjectKey) -> str:
    return key.resource if "." in key.resource else api_resource(key.resource).rpartition("/")[2] or key.resource


def singular_name(key: ObjectKey) -> str:
    """Return the object for a listing, such as `configmap shop/prices`."""
    return f"{singular_resource(key.resource)} {key.full_name}"


def kubectl_name(key: ObjectKey) -> str:
    """Return the object's resource and name for a message, such as `configmaps shop/prices`."""
    return one_line(f"{kubectl_resource(key)} {key.full_name}")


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
