"""The JSON Schema of the inventory file."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from orchestrator.core.inventory.declared import InventoryDocument
from orchestrator.core.inventory.shorthand import LISTS, OPTIONAL_GROUPS
from orchestrator.core.inventory.values import FALSE_WORDS

DIALECT = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def inventory_schema(distributions: Iterable[str]) -> dict[str, Any]:
    """Return the JSON Schema (draft 2020-12) of the operator's document: the declared form, and the short forms."""
    schema = declared_schema(distributions)
    models, top = schema["$defs"], schema["properties"]
    for key in LISTS:
        for settings in (models["Settings"]["properties"], models["HostDeclaration"]["properties"]):
            _allow(settings, key, settings[key]["items"])
    host, group = models["HostDeclaration"], models["Group"]["properties"]
    address = {key: host["properties"]["address"][key] for key in ("type", "pattern")}
    for pattern in group["hosts"]["patternProperties"]:
        _allow(group["hosts"]["patternProperties"], pattern, address)
    named = {
        **host,
        "properties": {**host["properties"], "name": {"type": "string", "description": "The host's name."}},
    }
    hosts = {"type": "array", "minItems": 1, "items": {"anyOf": [address, named, dict(group["hosts"])]}}
    _allow(group, "hosts", address, {"$ref": "#/$defs/HostList"})
    models["HostList"] = {**hosts, "description": "Hosts as a list."}
    nothing: list[dict[str, Any]] = [
        {"type": "null"},
        {"type": "array", "maxItems": 0},
        {"type": "object", "maxProperties": 0},
    ]
    no_hosts = {"type": "object", "properties": {"hosts": {"anyOf": nothing}, "settings": {}}}
    _allow(top, "masters", {"$ref": "#/$defs/HostList"})
    for key in OPTIONAL_GROUPS:
        _allow(top, key, {"$ref": "#/$defs/HostList"}, *nothing, {**no_hosts, "additionalProperties": False})
    for key in ("defaults", "policies"):
        _allow(top, key, {"type": "null"})
    _allow(models["Policies"]["properties"], "bump_revision", {"enum": [False, *FALSE_WORDS]})
    return schema


def _allow(places: dict[str, Any], key: str, *forms: dict[str, Any]) -> None:
    """Add other forms to the schema of one value."""
    declared = dict(places[key])
    notes = {name: declared.pop(name) for name in ("title", "description", "default") if name in declared}
    places[key] = {**notes, "anyOf": [*declared.get("anyOf", [declared]), *forms]}


def declared_schema(distributions: Iterable[str]) -> dict[str, Any]:
    """Return the JSON Schema of the operator's document without the short forms, for messages and the reference."""
    schema = naming(distributions, InventoryDocument.model_json_schema())
    return {**DIALECT, **schema, "title": "orchestrator inventory"}


def naming(distributions: Iterable[str], schema: dict[str, Any]) -> dict[str, Any]:
    """Insert the names of the known distributions into the JSON Schema of a model that contains an inventory."""
    names = {
        "description": "What runs etcd on the masters.",
        "enum": list(distributions),
        "title": "Distribution",
        "type": "string",
    }
    parts = dict(sorted({**schema["$defs"], "Distribution": names}.items()))
    for part in (schema, *parts.values()):
        if "distribution" in part.get("properties", {}):
            part["properties"]["distribution"] = {"$ref": "#/$defs/Distribution"}
    return {**schema, "$defs": parts}
