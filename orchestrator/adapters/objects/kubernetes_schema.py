"""Load the table that describes the protobuf fields of Kubernetes' built-in kinds.

`make kubernetes-schema` generates the table.
"""

import json
from functools import cache
from pathlib import Path

from orchestrator.kubernetes.damage import verify_object
from orchestrator.kubernetes.schema import Schema

SCHEMA_PATH = Path(__file__).with_name("kubernetes_schema.json")


@cache
def read_schema() -> Schema:
    table = json.loads(SCHEMA_PATH.read_bytes())
    return Schema(table["kinds"], table["structs"])


def verify_whole(kind: str, name: str, value: bytes) -> None:
    """Raise ObjectError if the object is damaged."""
    verify_object(read_schema(), kind, name, value)
