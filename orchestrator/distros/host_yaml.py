"""Parse a host's YAML in bounded time and memory, whatever the text contains, and write YAML for a host."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import yaml

from orchestrator.reasons import InvalidValueError, reason_for

_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the C loader is ten times as fast
_MAX_SIZE, _VALUE_SIZE = 2 << 20, 20
"""A document's size is its number of characters plus a fixed amount for each value, with all aliases expanded."""
_MAX_REPEATED = 1 << 16
"""The limit for the size that aliases add, in all documents of a text together."""
_MAX_DEPTH = 100


def read_documents(text: str) -> Iterator[Any]:
    """Yield the documents of a text. Raises ValueError."""
    try:
        documents = yaml.load_all(text, _LOADER)
        for _ in _check_document_sizes(text):
            yield next(documents)
    # PyYAML's constructors raise the last three errors if a tag does not fit its value, as in `!!bool x`.
    except (yaml.YAMLError, ValueError, RecursionError, LookupError, AttributeError, TypeError) as error:
        raise InvalidValueError(_describe_fault(error)) from error


def read_mapping(text: str) -> dict[str, Any]:
    """Return the first document of a YAML text. It is empty unless that is a mapping."""
    try:
        document = next(read_documents(text), None)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}


def _describe_fault(error: Exception) -> str:
    if isinstance(error, yaml.MarkedYAMLError) and (mark := error.problem_mark):
        return f"line {mark.line + 1}, column {mark.column + 1}: {error.problem}"[:200]
    return reason_for(error, "it has an invalid character, date, number or tag")


def _check_document_sizes(text: str) -> Iterator[None]:
    """Scan the text without building any values, and yield at the end of each document.

    Raises ValueError if a document is too large or too deep. Nested aliases can expand a few lines to gigabytes.
    """
    size = repeated = 0
    open_collections: list[tuple[str | None, int]] = []
    anchors: dict[str | None, int] = {}
    for event in yaml.parse(text, _LOADER):
        match event:
            case yaml.AliasEvent():
                size += anchors.get(event.anchor, 0)
                repeated += anchors.get(event.anchor, 0)
            case yaml.ScalarEvent():
                anchors[event.anchor] = _VALUE_SIZE + len(event.value)
                size += anchors[event.anchor]
            case yaml.CollectionStartEvent():
                open_collections.append((event.anchor, size))
                anchors[event.anchor] = _MAX_SIZE  # an alias inside its own collection expands forever
                size += _VALUE_SIZE
            case yaml.CollectionEndEvent():
                anchor, size_at_start = open_collections.pop()
                anchors[anchor] = size - size_at_start
            case yaml.DocumentEndEvent():
                yield
                size, anchors = 0, {}
        if size > _MAX_SIZE or repeated > _MAX_REPEATED:
            raise InvalidValueError("it is too large, or its anchors repeat too much")
        if len(open_collections) > _MAX_DEPTH:
            raise InvalidValueError(f"its nesting depth is more than {_MAX_DEPTH}")


class _Dumper(yaml.SafeDumper):
    """Also quotes the texts that only Kubernetes' parser takes for something else, such as `y` and `1e3`."""

    def represent_data(self, data: Any) -> yaml.Node:
        if isinstance(data, str) and re.fullmatch(r"[yYnN]|[-+]?[0-9.][0-9a-fA-FoOxX_.+-]*", data):
            return self.represent_scalar("tag:yaml.org,2002:str", data, style='"')
        node: yaml.Node = super().represent_data(data)
        return node


def write_document(document: Any) -> str:
    """Return YAML with each flag on one line. Equal documents give equal texts. Raises ValueError."""
    try:
        return yaml.dump(document, Dumper=_Dumper, width=_MAX_SIZE)
    except (yaml.YAMLError, RecursionError) as error:
        raise InvalidValueError("it cannot be written as YAML") from error
