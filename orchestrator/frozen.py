"""The base of every model that is read from or written to a file."""

import json
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, PlainSerializer

HashNumber = Annotated[int, PlainSerializer(str, return_type=str, when_used="json")]
"""A HashKV. In JSON it is text, like ids and other hashes: nobody calculates with it."""


class Frozen(BaseModel):
    """An immutable model that rejects unknown keys."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


def canonical_json(model: BaseModel) -> str:
    """JSON with sorted keys and no spaces, the same for equal values on every machine."""
    value: Any = model.model_dump(mode="json")
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=True)
