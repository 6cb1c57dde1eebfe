"""YAML from hosts. Whatever a text contains, reading it takes little time and memory. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import yaml

_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the one in C is ten times as fast
_SIZE_MAX, _VALUE_SIZE = 2 << 20, 20
"""The size of a document is its characters, and some more for each value, with all that its anchors repeat."""
_REPEATED_MAX = 1 << 16
_DEPTH_MAX = 100


def read_documents(text: str) -> Iterator[Any]:
    """Yield the documents of a text. Raises ValueError."""
    try:
        documents = yaml.load_all(text, _LOADER)
        for _ in _small_documents(text):
            yield next(documents)
    # PyYAML's constructors raise the last three for a tag that does not fit its value: `!!bool x`
    except (yaml.YAMLError, ValueError, RecursionError, LookupError, AttributeError, TypeError) as error:
        raise ValueError(" ".join(str(error).split())[:200]) from error


def _small_documents(text: str) -> Iterator[None]:
    """Yield at the end of each document, of which nothing is built yet.

    Raises ValueError if a few lines stand for gigabytes: an anchor may repeat or merge parts that repeat others.
    """
    size, repeated, begun, anchors = 0, 0, list[tuple[str | None, int]](), dict[str | None, int]()
    for event in yaml.parse(text, _LOADER):
        match event:
            case yaml.AliasEvent():
                size += anchors.get(event.anchor, 0)
                repeated += anchors.get(event.anchor, 0)
            case yaml.ScalarEvent():
                anchors[event.anchor] = _VALUE_SIZE + len(event.value)
                size += anchors[event.anchor]
            case yaml.CollectionStartEvent():
                begun.append((event.anchor, size))
                anchors[event.anchor] = _SIZE_MAX  # within itself it has no end
                size += _VALUE_SIZE
            case yaml.CollectionEndEvent():
                anchor, before = begun.pop()
                anchors[anchor] = size - before
            case yaml.DocumentEndEvent():
                yield
                size, anchors = 0, {}
        if size > _SIZE_MAX or repeated > _REPEATED_MAX:
            raise ValueError("it is too large, or its anchors repeat too much")
        if len(begun) > _DEPTH_MAX:
            raise ValueError(f"its nesting depth is more than {_DEPTH_MAX}")
