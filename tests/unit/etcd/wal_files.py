"""The name of a WAL file."""

from __future__ import annotations

NAME = "0000000000000001-0000000000000064.wal"
