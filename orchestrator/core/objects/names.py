"""The names by which operators ask for a resource."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from orchestrator.core.inventory.document import did_you_mean
from orchestrator.errors import UsageError
from orchestrator.kubernetes.api_groups import served_as
from orchestrator.kubernetes.registry import OTHER, ObjectKey

SHORT = {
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
"""kubectl's short names, and resources that etcd has under an older name (pkg/registry in kubernetes/kubernetes)."""


def resource_named(word: str, known: Collection[str]) -> str:
    """Return the resource that the operator means: plural, singular, kind or short name, with or without its group.

    Raises UsageError with the nearest one if the snapshot has none, or if several groups have it.
    """
    kind, _, group = word.lower().partition(".")
    wanted = SHORT.get(kind, kind)
    in_group = sorted(name for name in known if not group or served_as(name).startswith(f"{group}/"))
    for plural in (wanted, f"{wanted}s", f"{wanted}es", f"{wanted.removesuffix('y')}ies"):
        found = [name for name in in_group if name.partition(".")[0] in (plural, SHORT.get(plural))]
        built_in = [name for name in found if "." not in name]
        found = built_in or found
        if len(found) > 1:
            raise UsageError(f"{word} may mean {' or '.join(found)}: name one of them")
        if found:
            return found[0]
    names = sorted(name for name in known if name != OTHER)
    raise UsageError(f"the snapshot has no {word}{did_you_mean(wanted, names)}")


def custom_resource_named(word: str, definitions: Iterable[Mapping[str, Any]]) -> str:
    """Return the custom resource with this short name, singular or kind; empty if there is none.

    Raises UsageError if several definitions have that name.
    """
    name, _, group = word.lower().partition(".")
    found = []
    for definition in definitions:
        spec = definition["spec"]
        names = spec["names"]
        aliases = (*(names.get("shortNames") or ()), names.get("singular"), names["kind"].lower())
        if name in aliases and group in ("", spec["group"]):
            found.append(str(definition["metadata"]["name"]))
    if len(found) > 1:
        raise UsageError(f"{word} may mean {' or '.join(sorted(found))}: name one of them")
    return "".join(found)


def kubectl_resource(key: ObjectKey) -> str:
    """Return the resource as kubectl names it."""
    return key.resource if "." in key.resource else served_as(key.resource).rpartition("/")[2] or key.resource


def kubectl_name(key: ObjectKey) -> str:
    """Return `configmaps shop/prices`."""
    return f"{kubectl_resource(key)} {key.full_name}"
