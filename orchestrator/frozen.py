"""The base class of every pydantic model that is read from or written to a file."""

import json
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, PlainSerializer

HashNumber = Annotated[int, PlainSerializer(str, return_type=str, when_used="json")]
"""The result of etcd's HashKV. It is not a quantity, so it is written to JSON as a string, like IDs and hashes."""


class Frozen(BaseModel):
    """An immutable model that rejects unknown keys."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


def canonical_json(model: BaseModel) -> str:
    """Return JSON with sorted keys and no spaces, so that equal values give identical text on every machine."""
    value: Any = model.model_dump(mode="json")
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=True)
