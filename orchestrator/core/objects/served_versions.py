"""Stored objects in a version of their API that is served. Pure.

An API server may store an older version than it serves, so that the release before can read it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse

Json = Any

_DEFINITION = "apiextensions.k8s.io/v1beta1"
_OF_EACH_VERSION = {"validation": "schema", "subresources": "subresources"}
_COLUMNS = "additionalPrinterColumns"


def group_of(value: Mapping[str, Json]) -> str:
    """The group of an object's API; empty for the core."""
    return str(value["apiVersion"]).rpartition("/")[0]


def in_served_version(value: Mapping[str, Json], group: ApiResponse | None) -> dict[str, Json]:
    """The object with the version of its group that is preferred, if its own is not served. ``group`` is the API
    server's answer about the group.

    Whether the object has the same fields in both is the API server's to say: it refuses unknown ones.
    """
    versions = [it.get("groupVersion") for it in (group.body.get("versions") or () if group else ())]
    if not versions or value["apiVersion"] in versions:
        return dict(value)
    assert group is not None
    return {**value, "apiVersion": (group.body.get("preferredVersion") or {}).get("groupVersion") or versions[0]}


def definition_v1(value: Mapping[str, Json]) -> dict[str, Json]:
    """A CustomResourceDefinition as apiextensions.k8s.io/v1 has it; anything else unchanged.

    v1beta1, in which all releases store it, has once for all versions what v1 has in each. Source: k8s.io/
    apiextensions-apiserver pkg/apis/apiextensions/v1/conversion.go.
    """
    if value.get("apiVersion") != _DEFINITION or value.get("kind") != "CustomResourceDefinition":
        return dict(value)
    spec = dict(value["spec"])
    shared = {new: found for old, new in _OF_EACH_VERSION.items() if (found := spec.pop(old, None))}
    columns, version = spec.pop(_COLUMNS, None), spec.pop("version", None)
    versions = spec.get("versions") or [{"name": version, "served": True, "storage": True}]
    spec["versions"] = [_version({**shared, **({_COLUMNS: columns} if columns else {}), **it}) for it in versions]
    if not spec.get("preserveUnknownFields"):
        spec.pop("preserveUnknownFields", None)
    if conversion := spec.get("conversion"):
        hook = {
            new: conversion[old]
            for old, new in (("webhookClientConfig", "clientConfig"), ("conversionReviewVersions",) * 2)
            if conversion.get(old)
        }
        spec["conversion"] = {"strategy": conversion["strategy"], **({"webhook": hook} if hook else {})}
    return {**value, "apiVersion": "apiextensions.k8s.io/v1", "spec": spec}


def _version(version: Mapping[str, Json]) -> dict[str, Json]:
    columns = [
        {("jsonPath" if name == "JSONPath" else name): it for name, it in column.items()}
        for column in version.get(_COLUMNS) or ()
    ]
    return {**version, _COLUMNS: columns} if columns else dict(version)


def stores_status(definition: Mapping[str, Json], api_version: str) -> bool:
    """Whether a custom object's status is written with the object, because its version has no status subresource."""
    versions = definition_v1(definition)["spec"]["versions"]
    name = api_version.rpartition("/")[2]
    return any(it["name"] == name and (it.get("subresources") or {}).get("status") is None for it in versions)
