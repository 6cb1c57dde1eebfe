"""The table of Kubernetes' built-in kinds; `make kubernetes-schema` writes it."""

from __future__ import annotations

import json
from pathlib import Path

from orchestrator.kubernetes.schema import Schema

TABLE = Path(__file__).with_name("kubernetes_schema.json")


def read_schema() -> Schema:
    """Read the table that is part of the program."""
    table = json.loads(TABLE.read_bytes())
    return Schema(table["kinds"], table["structs"])
