"""Find the damage for which an API server rejects a stored object.

One such object fails every list of its resource, so the API server never gets ready. etcd's database has no checksums
for values.
"""

import re

from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError
from orchestrator.kubernetes.schema import Json, Schema

_QUANTITY = re.compile(r"[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?")
"""Source: k8s.io/apimachinery, pkg/api/resource/quantity.go."""


def verify_object(schema: Schema, kind: str, name: str, value: bytes) -> None:
    """Raise ObjectError if the plaintext of a built-in object is damaged. Unknown fields pass.

    The message quotes nothing of the object, which may be encrypted at rest.
    """
    try:
        document = schema.decode(value).value
    except ObjectError:
        raise ObjectError("it cannot be decoded") from None
    if document.get("kind", kind) != kind:
        raise ObjectError("it has another kind")
    stored_name = (document.get("metadata") or {}).get("name")
    if stored_name != name.rpartition("/")[2]:
        raise ObjectError("it has another name")
    struct = schema.struct_of(f"{document.get('apiVersion')} {kind}")
    if struct:
        _verify_value(schema, struct, document, "")
    elif "apiVersion" in document or value.startswith(PROTOBUF_PREFIX):
        raise ObjectError("it has an unknown apiVersion")


def _verify_value(schema: Schema, type_name: str, value: Json, path: str) -> None:
    if value is None:
        return
    if type_name == "resource.Quantity":
        if value != "" and not _QUANTITY.fullmatch(str(value).strip()):
            raise ObjectError(f"{path} has an invalid quantity")
    elif type_name.startswith("[]") and isinstance(value, list):
        for item in value:
            _verify_value(schema, type_name.removeprefix("[]"), item, path)
    elif type_name.startswith("map ") and isinstance(value, dict):
        for item in value.values():
            _verify_value(schema, type_name.removeprefix("map "), item, path)
    elif isinstance(value, dict):
        for field in schema.fields(type_name).values():
            if not field.name:
                _verify_value(schema, field.kind, value, path)
            elif field.name in value:
                _verify_value(schema, field.kind, value[field.name], f"{path}.{field.name}".removeprefix("."))
