"""Convert stored objects to an API version that the API server serves.

An API server may store objects in an older version than it serves, so that the previous Kubernetes release can
still read them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse

Json = Any

_CRD_V1BETA1 = "apiextensions.k8s.io/v1beta1"
_PER_VERSION_FIELDS = {"validation": "schema", "subresources": "subresources"}
_COLUMNS = "additionalPrinterColumns"


def api_group(value: Mapping[str, Json]) -> str:
    """Return the object's API group, which is empty for the core group."""
    return str(value["apiVersion"]).rpartition("/")[0]


def to_served_version(value: Mapping[str, Json], group: ApiResponse | None) -> dict[str, Json]:
    """Return the object with its group's preferred API version if its own version is not served.

    ``group`` is the API server's discovery response for the object's API group. Only `apiVersion` is changed. If the
    two versions have different fields, the API server rejects the unknown ones when the object is written.
    """
    versions = [version.get("groupVersion") for version in (group.body.get("versions") or () if group else ())]
    if not versions or value["apiVersion"] in versions:
        return dict(value)
    assert group is not None
    return {**value, "apiVersion": (group.body.get("preferredVersion") or {}).get("groupVersion") or versions[0]}


def convert_crd_to_v1(value: Mapping[str, Json]) -> dict[str, Json]:
    """Convert a CustomResourceDefinition from v1beta1 to v1. Any other object is returned unchanged.

    All Kubernetes releases store definitions as v1beta1. That format has top-level settings that apply to all
    versions of the resource, whereas v1 repeats them in each version. Source: k8s.io/apiextensions-apiserver
    pkg/apis/apiextensions/v1/conversion.go.
    """
    if value.get("apiVersion") != _CRD_V1BETA1 or value.get("kind") != "CustomResourceDefinition":
        return dict(value)
    spec = dict(value["spec"])
    shared = {new: setting for old, new in _PER_VERSION_FIELDS.items() if (setting := spec.pop(old, None))}
    columns, version = spec.pop(_COLUMNS, None), spec.pop("version", None)
    versions = spec.get("versions") or [{"name": version, "served": True, "storage": True}]
    if columns:
        shared[_COLUMNS] = columns
    spec["versions"] = [_convert_columns({**shared, **entry}) for entry in versions]
    if not spec.get("preserveUnknownFields"):
        spec.pop("preserveUnknownFields", None)
    if conversion := spec.get("conversion"):
        v1_names = {"webhookClientConfig": "clientConfig", "conversionReviewVersions": "conversionReviewVersions"}
        hook = {new: conversion[old] for old, new in v1_names.items() if conversion.get(old)}
        spec["conversion"] = {"strategy": conversion["strategy"], **({"webhook": hook} if hook else {})}
    return {**value, "apiVersion": "apiextensions.k8s.io/v1", "spec": spec}


def _convert_columns(version: Mapping[str, Json]) -> dict[str, Json]:
    columns = [
        {("jsonPath" if name == "JSONPath" else name): value for name, value in column.items()}
        for column in version.get(_COLUMNS) or ()
    ]
    return {**version, _COLUMNS: columns} if columns else dict(version)


def has_inline_status(definition: Mapping[str, Json], api_version: str) -> bool:
    """Return whether a custom object's status is written together with the object.

    That is the case if the CustomResourceDefinition has no status subresource for the object's ``api_version``.
    """
    versions = convert_crd_to_v1(definition)["spec"]["versions"]
    name = api_version.rpartition("/")[2]
    return any(entry["name"] == name and (entry.get("subresources") or {}).get("status") is None for entry in versions)
