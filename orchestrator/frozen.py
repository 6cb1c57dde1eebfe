"""The base classes of every pydantic model that is stored in a file, or printed with `--json`."""

import json
from typing import Annotated, Any, Literal, get_origin, override

from pydantic import BaseModel, ConfigDict, GetPydanticSchema, PlainSerializer

HashNumber = Annotated[int, PlainSerializer(str, return_type=str, when_used="json")]
"""The result of etcd's HashKV. It is not a quantity, so it is written to JSON as a string, like IDs and hashes."""


def _failing_fast(schema: Any) -> Any:
    """Stop each list and map of a field at its first invalid item. The errors of a million would take gigabytes."""
    match schema["type"]:
        case "tuple":
            return schema | {"fail_fast": True, "items_schema": list(map(_failing_fast, schema["items_schema"]))}
        case "dict":
            return schema | {"fail_fast": True, "values_schema": _failing_fast(schema["values_schema"])}
        case "nullable":
            return schema | {"schema": _failing_fast(schema["schema"])}
        case _:
            return schema


class Frozen(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    @classmethod
    @override
    def __pydantic_init_subclass__(cls, **options: Any) -> None:
        super().__pydantic_init_subclass__(**options)
        for field in cls.model_fields.values():
            # A field with rules of its own is one that people write, and they want to see every fault.
            if get_origin(field.annotation) and not field.metadata:
                field.metadata.append(GetPydanticSchema(lambda source, handler: _failing_fast(handler(source))))


def canonical_json(model: BaseModel) -> str:
    """Return JSON with sorted keys and no spaces, so that equal values give identical text on every machine."""
    return canonical_text(model.model_dump(mode="json"))


def canonical_text(value: object) -> str:
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=True)


class Document(Frozen):
    """A JSON document that a command prints.

    Each subclass has a field ``kind``, which is also the name of its schema. The number in ``format`` increases when a
    key is renamed or changes its meaning, but not when a key is added.

    Keys for seconds end in ``_s``, and keys for bytes in ``_bytes``. HashKV values, ids and hashes are strings, because
    nobody calculates with them.
    """

    format: Literal[1] = 1
