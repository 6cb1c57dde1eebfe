"""The base class of the JSON documents that commands print with `--json`. The models also define the JSON schemas."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from orchestrator.frozen import Frozen


class Document(Frozen):
    """A JSON document that a command prints.

    Each subclass has a field ``kind``, which is also the name of its schema. The number in ``format`` increases when a
    key is renamed or changes its meaning, but not when a key is added.

    Keys for seconds end in ``_s``, and keys for bytes in ``_bytes``. HashKV values, ids and hashes are strings, because
    nobody calculates with them.
    """

    format: Literal[1] = 1


def document_types(base: type[Document] = Document) -> Iterator[tuple[str, type[Document]]]:
    """Yield the kind and the class of every document type that has been imported."""
    if "kind" in base.model_fields:
        yield str(base.model_fields["kind"].default), base
    for subclass in base.__subclasses__():
        yield from document_types(subclass)
