"""Which parts of an object may be merged, according to the API server's OpenAPI schema.

The markers are those of server-side apply ("Merge strategy" in the Kubernetes documentation), and the older ones of
strategic merge patches. They say who may own a field, and miss much that only makes sense together. So this module is
stricter than Kubernetes: a value is atomic unless there is a reason to split it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import ApiRequest

Json = Any
Schema = Mapping[str, Json]

_MAP_TYPE = "x-kubernetes-map-type"
_LIST_TYPE = "x-kubernetes-list-type"
_LIST_KEYS = "x-kubernetes-list-map-keys"
_BUILT_IN_PACKAGES = ("io.k8s.api.", "io.k8s.apiextensions-apiserver.", "io.k8s.kube-aggregator.")
_METADATA: Schema = {
    _MAP_TYPE: "granular",
    "properties": {
        "annotations": {_MAP_TYPE: "granular"},
        "labels": {_MAP_TYPE: "granular"},
        "finalizers": {_LIST_TYPE: "set"},
        "ownerReferences": {_LIST_TYPE: "map", _LIST_KEYS: ["uid"]},
    },
}
"""Every kind has the same metadata, so a later label needs no request for a schema."""


class Parts(Enum):
    """What a value consists of, for a merge."""

    ATOMIC = auto()
    FIELDS = auto()  # a structure, which is added or removed as a whole
    ENTRIES = auto()  # a map with arbitrary keys, which is removed with its last entry
    ITEMS = auto()  # a list with keys, or a set
    CREDENTIALS = auto()  # a map whose entries belong together, although others may be added beside them


@dataclass(frozen=True, slots=True)
class Shape:
    """A place in a kind's schema. The default stands for an object without a schema."""

    parts: Parts = Parts.FIELDS
    schema: Schema = field(default_factory=dict, repr=False)
    definitions: Schema = field(default_factory=dict, repr=False)
    is_built_in: bool = False
    is_root: bool = True
    secret_type: str | None = None

    @property
    def is_envelope(self) -> bool:
        """Whether this is the object itself or its metadata, whose fields are independent of each other."""
        return self.is_root or self.schema is _METADATA

    @property
    def list_keys(self) -> tuple[str, ...]:
        """The fields that identify a list's item. A set has none."""
        keys = self.schema.get(_LIST_KEYS)
        if isinstance(keys, list):
            return tuple(map(str, keys))
        merge_key = self.schema.get("x-kubernetes-patch-merge-key")
        return (str(merge_key),) if merge_key else ()

    def of_field(self, name: str) -> Shape:
        if self.is_root and name == "metadata":
            return self._child(Parts.FIELDS, _METADATA)
        if self.secret_type and name == "data":
            # A type such as kubernetes.io/tls says that all the keys form one credential.
            return self._child(Parts.CREDENTIALS if self.secret_type == "Opaque" else Parts.ATOMIC, {})  # noqa: S105
        declared = _mapping(self.schema, "properties", name) or _mapping(self.schema, "additionalProperties")
        schema = self._resolve(declared)
        parts = self._declared_parts(schema)
        is_spec = self.is_root and name == "spec"
        if parts is Parts.FIELDS and not is_spec and not self._is_section(schema):
            parts = Parts.ATOMIC
        return self._child(parts, schema)

    def of_item(self) -> Shape:
        schema = self._resolve(_mapping(self.schema, "items"))
        if _is_union(self.schema):  # a list carries this marker for its items
            return self._child(Parts.ATOMIC, schema)
        return self._child(self._declared_parts(schema), schema)

    def _child(self, parts: Parts, schema: Schema) -> Shape:
        return replace(self, parts=parts, schema=schema, is_root=False, secret_type=None)

    def _resolve(self, schema: Schema) -> Schema:
        """Follow a reference. A field's own markers override those of its type."""
        match schema:
            case {"$ref": str(reference)} | {"allOf": [{"$ref": str(reference)}]}:
                return {**_mapping(self.definitions, reference.rpartition("/")[2]), **schema}
        return schema

    def _declared_parts(self, schema: Schema) -> Parts:
        if _LIST_TYPE in schema:
            return Parts.ITEMS if schema[_LIST_TYPE] in ("map", "set") else Parts.ATOMIC
        if "merge" in _patch_strategies(schema):
            return Parts.ITEMS
        if schema.get(_MAP_TYPE) == "atomic" or _is_union(schema):
            return Parts.ATOMIC
        if "properties" in schema:
            return Parts.FIELDS
        if schema.get(_MAP_TYPE) == "granular":
            return Parts.ENTRIES
        # Kubernetes marks its own selectors. In a custom resource, any unmarked map may be one.
        if self.is_built_in and "additionalProperties" in schema:
            return Parts.ENTRIES
        return Parts.ATOMIC

    def _is_section(self, schema: Schema) -> bool:
        """Distinguish a group of settings from one value with several fields, such as a reference or an address."""
        if schema.get(_MAP_TYPE) == "granular":
            return True
        properties = _mapping(schema, "properties")
        children = [self._resolve(_mapping(properties, name)) for name in properties]
        return any(self._declared_parts(child) is not Parts.ATOMIC for child in children)


@dataclass(frozen=True, slots=True)
class OpenApi:
    """The schemas in an OpenAPI document of version 2 or 3, and their names by API version and kind."""

    definitions: Schema = field(repr=False)
    names: Mapping[tuple[str, str], str]

    @classmethod
    def parse(cls, document: Json) -> OpenApi:
        definitions = _mapping(document, "components", "schemas") or _mapping(document, "definitions")
        names = {}
        for name, schema in definitions.items():
            match schema:
                case {"x-kubernetes-group-version-kind": [{"group": group, "version": version, "kind": str(kind)}]}:
                    names[f"{group}/{version}".removeprefix("/"), kind] = name
        return cls(definitions, names)

    def shape_of(self, value: Mapping[str, Json]) -> Shape | None:
        kind = (value["apiVersion"], value.get("kind", ""))
        name = self.names.get(kind)
        if name is None:
            return None
        return Shape(
            schema=self.definitions[name],
            definitions=self.definitions,
            is_built_in=name.startswith(_BUILT_IN_PACKAGES),
            secret_type=value.get("type", "Opaque") if kind == ("v1", "Secret") else None,
        )


def schema_requests(api_version: str) -> tuple[ApiRequest, ...]:
    """Return the requests to try in order. Before Kubernetes 1.24, there is only one large document for all kinds."""
    prefix = "apis" if "/" in api_version else "api"
    return ApiRequest("GET", f"/openapi/v3/{prefix}/{quote(api_version)}"), ApiRequest("GET", "/openapi/v2")


def _is_union(schema: Schema) -> bool:
    """Return whether the fields are alternatives, like the sources of a volume."""
    if "retainKeys" in _patch_strategies(schema):
        return True
    return any(marker in schema for marker in ("oneOf", "anyOf", "x-kubernetes-unions"))


def _patch_strategies(schema: Schema) -> list[str]:
    return str(schema.get("x-kubernetes-patch-strategy")).split(",")


def _mapping(value: Json, *names: str) -> Schema:
    """Return the map at a path, or an empty one if anything else is there."""
    for name in names:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value if isinstance(value, Mapping) else {}
