"""The base of every JSON document that a command prints with `--json`. Its model is its schema, too."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from orchestrator.frozen import Frozen


class Document(Frozen):
    """One document. ``format`` grows when a key is renamed or changes its meaning; a new key does not count. Each kind
    has a field ``kind``, which is also the name of its schema.

    Seconds end in ``_s``, bytes in ``_bytes``. HashKV, ids and hashes are text: nobody calculates with them.
    """

    format: Literal[1] = 1


def documents(base: type[Document] = Document) -> Iterator[tuple[str, type[Document]]]:
    """Every document that is defined so far, by its kind."""
    if "kind" in base.model_fields:
        yield str(base.model_fields["kind"].default), base
    for below in base.__subclasses__():
        yield from documents(below)
