"""Convert stored objects to an API version that the API server serves.

An API server may store objects in an older version than it serves, so that the previous Kubernetes release can
still read them.
"""

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse

Json = Any

_CRD_V1BETA1 = "apiextensions.k8s.io/v1beta1"
_PER_VERSION_FIELDS = {"validation": "schema", "subresources": "subresources"}
_COLUMNS = "additionalPrinterColumns"


def api_group(api_version: str) -> str:
    """Return the API group, which is empty for the core group."""
    return api_version.rpartition("/")[0]


def group_versions(group: ApiResponse) -> list[str]:
    """Return the API versions in a group's discovery response, the preferred one first."""
    entries = (group.body.get("preferredVersion") or {}, *(group.body.get("versions") or ()))
    return list(dict.fromkeys(entry["groupVersion"] for entry in entries if entry.get("groupVersion")))


def served_version(api_version: str, kind: str, discovery: Mapping[str, ApiResponse]) -> str:
    """Return ``api_version``, unless the kind is served only in other versions: then return the first of those.

    ``discovery`` has the resources of each version. A group lists a version as long as any of its kinds has it. If two
    versions have different fields, the API server rejects the unknown ones when the object is written.
    """
    own = discovery.get(api_version)
    if own and not own.is_success and own.status != 404:
        return api_version
    in_group = [version for version in discovery if api_group(version) == api_group(api_version)]
    versions = [version for version in in_group if _serves(discovery[version], kind)]
    return versions[0] if versions and api_version not in versions else api_version


def _serves(discovery: ApiResponse, kind: str) -> bool:
    resources = discovery.body.get("resources") or ()
    return any(entry.get("kind") == kind and "/" not in entry["name"] for entry in resources)


def convert_crd_to_v1(value: Mapping[str, Json]) -> dict[str, Json]:
    """Convert a CustomResourceDefinition from v1beta1 to v1. Any other object is returned unchanged.

    All Kubernetes releases store definitions as v1beta1. That format has top-level settings that apply to all
    versions of the resource, whereas v1 repeats them in each version. Source: k8s.io/apiextensions-apiserver
    pkg/apis/apiextensions/v1/conversion.go.
    """
    if value.get("apiVersion") != _CRD_V1BETA1 or value.get("kind") != "CustomResourceDefinition":
        return dict(value)
    spec = dict(value["spec"])
    shared = {}
    for old, new in _PER_VERSION_FIELDS.items():
        if setting := spec.pop(old, None):
            shared[new] = setting
    columns = spec.pop(_COLUMNS, None)
    version = spec.pop("version", None)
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
    columns = [dict(column) for column in version.get(_COLUMNS) or ()]
    for column in columns:
        if "JSONPath" in column:
            column["jsonPath"] = column.pop("JSONPath")
    return {**version, _COLUMNS: columns} if columns else dict(version)


def has_inline_status(definition: Mapping[str, Json], api_version: str) -> bool:
    """Return whether a custom object's status is written together with the object.

    That is the case if the CustomResourceDefinition has no status subresource for the object's ``api_version``.
    """
    versions = convert_crd_to_v1(definition)["spec"]["versions"]
    name = api_version.rpartition("/")[2]
    for entry in versions:
        if entry["name"] == name:
            return (entry.get("subresources") or {}).get("status") is None
    return False
