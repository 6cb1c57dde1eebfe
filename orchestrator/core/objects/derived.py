"""Infer from its name what a deleted object was derived from, when its value and its owner are unknown."""

import re
from collections.abc import Mapping
from typing import Any

from orchestrator.core.objects.recovery import NAMESPACES
from orchestrator.kubernetes.registry import ObjectKey

SOURCE_VERSIONS = {"deployments": "apps/v1", "services": "v1", NAMESPACES: "v1"}
_SOURCES = {"endpoints": "services", "endpointslices": "services", "replicasets": "deployments"}
USUALLY_DERIVED = frozenset(_SOURCES)
"""Resources whose objects controllers maintain, but that people write too."""
_GENERATED_NAME = re.compile(r"(.+)-[bcdfghjklmnpqrstvwxz24-9]{5,10}")
"""The alphabet is that of k8s.io/apimachinery pkg/util/rand."""


def presumed_source(key: ObjectKey) -> ObjectKey | None:
    if (key.resource, key.name) == ("configmaps", "kube-root-ca.crt"):
        return ObjectKey(NAMESPACES, "", key.namespace)
    if key.resource == "endpoints":
        return key._replace(resource="services")
    if key.resource in _SOURCES and (match := _GENERATED_NAME.fullmatch(key.name)):
        return ObjectKey(_SOURCES[key.resource], key.namespace, match[1])
    return None


def is_derived_from(key: ObjectKey, source: Mapping[str, Any] | None) -> bool:
    """Return whether a controller maintains the object for its presumed source, which is None if it is gone."""
    if source is None:
        return False
    return key.resource != "endpoints" or bool((source.get("spec") or {}).get("selector"))
