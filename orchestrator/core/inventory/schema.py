"""The JSON Schema of the inventory file.

The file may use shorthand forms, such as a plain list of addresses for a group. The module `shorthand` expands them.
"""

from collections.abc import Iterable
from typing import Any

from orchestrator.core.inventory.declared import InventoryDocument
from orchestrator.core.inventory.shorthand import LIST_SETTINGS, OPTIONAL_GROUPS
from orchestrator.core.inventory.values import FALSE_WORDS

DIALECT = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def inventory_schema(distributions: Iterable[str]) -> dict[str, Any]:
    """Return the JSON Schema (draft 2020-12) of the inventory file, including its shorthand forms."""
    schema = declared_schema(distributions)
    models, root_properties = schema["$defs"], schema["properties"]
    for key in LIST_SETTINGS:
        for settings in (models["Settings"]["properties"], models["HostDeclaration"]["properties"]):
            _add_alternatives(settings, key, settings[key]["items"])
    host, group = models["HostDeclaration"], models["Group"]["properties"]
    address = {key: host["properties"]["address"][key] for key in ("type", "pattern")}
    for pattern in group["hosts"]["patternProperties"]:
        _add_alternatives(group["hosts"]["patternProperties"], pattern, address)
    named_host = {
        **host,
        "properties": {**host["properties"], "name": {"type": "string", "description": "The host's name."}},
    }
    hosts = {"type": "array", "minItems": 1, "items": {"anyOf": [address, named_host, dict(group["hosts"])]}}
    _add_alternatives(group, "hosts", address, {"$ref": "#/$defs/HostList"})
    models["HostList"] = {**hosts, "description": "Hosts as a list."}
    empty_forms: list[dict[str, Any]] = [
        {"type": "null"},
        {"type": "array", "maxItems": 0},
        {"type": "object", "maxProperties": 0},
    ]
    group_without_hosts = {"type": "object", "properties": {"hosts": {"anyOf": empty_forms}, "settings": {}}}
    _add_alternatives(root_properties, "masters", {"$ref": "#/$defs/HostList"})
    for key in OPTIONAL_GROUPS:
        _add_alternatives(
            root_properties,
            key,
            {"$ref": "#/$defs/HostList"},
            *empty_forms,
            {**group_without_hosts, "additionalProperties": False},
        )
    for key in ("defaults", "policies"):
        _add_alternatives(root_properties, key, {"type": "null"})
    _add_alternatives(models["Policies"]["properties"], "bump_revision", {"enum": [False, *FALSE_WORDS]})
    _add_alternatives(models["Policies"]["properties"], "volumes", {"type": "null"})
    return schema


def _add_alternatives(properties: dict[str, Any], key: str, *forms: dict[str, Any]) -> None:
    """Extend the schema of ``properties[key]`` in place, so that it also accepts ``forms``."""
    declared = dict(properties[key])
    metadata = {name: declared.pop(name) for name in ("title", "description", "default") if name in declared}
    properties[key] = {**metadata, "anyOf": [*declared.get("anyOf", [declared]), *forms]}


def declared_schema(distributions: Iterable[str]) -> dict[str, Any]:
    """Return the JSON Schema of the inventory file without the shorthand forms.

    Error messages and the reference documentation are generated from this schema.
    """
    schema = with_distribution_names(distributions, InventoryDocument.model_json_schema())
    return {**DIALECT, **schema, "title": "orchestrator inventory"}


def with_distribution_names(distributions: Iterable[str], schema: dict[str, Any]) -> dict[str, Any]:
    """Return the JSON Schema of a model, with every `distribution` property restricted to these names."""
    distribution_schema = {
        "description": "What runs etcd on the masters.",
        "enum": list(distributions),
        "title": "Distribution",
        "type": "string",
    }
    definitions = dict(sorted({**schema["$defs"], "Distribution": distribution_schema}.items()))
    for model in (schema, *definitions.values()):
        if "distribution" in model.get("properties", {}):
            model["properties"]["distribution"] = {"$ref": "#/$defs/Distribution"}
    return {**schema, "$defs": definitions}
