"""Reject YAML that would take too much time or memory, before a loader builds anything from it.

Nested aliases can expand a few lines to gigabytes, and libyaml's composer recurses without a limit.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import yaml

FAST_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""The C loader is ten times as fast as the Python loader."""
MAX_DEPTH = 100


class TooLargeError(Exception):
    pass


class TooDeepError(Exception):
    pass


@dataclass(frozen=True, slots=True)
class SizeLimit:
    """How a document is measured, with all its aliases expanded, and how large it may be.

    Attributes:
        per_value: The size of each key, scalar, list and mapping.
        per_character: What each character of a key or a scalar adds to that.
        max_size: The limit for each document.
        max_repeated: The limit for the size that aliases add, in all documents of a text together.
    """

    per_value: int
    per_character: int
    max_size: int
    max_repeated: float = math.inf


def check_documents(text: str, limit: SizeLimit) -> Iterator[None]:
    """Scan the text, and yield at the end of each document that is safe to load.

    Raises TooLargeError, TooDeepError, or YAMLError if the text is invalid.
    """
    size = repeated = 0
    open_collections: list[tuple[str | None, int]] = []  # the anchor of each, and the size at its start
    size_by_anchor: dict[str | None, int | None] = {}  # None while the collection is open
    for event in yaml.parse(text, FAST_LOADER):
        match event:
            case yaml.ScalarEvent():
                scalar_size = limit.per_value + limit.per_character * len(event.value)
                size_by_anchor[event.anchor] = scalar_size
                size += scalar_size
            case yaml.CollectionStartEvent():
                open_collections.append((event.anchor, size))
                size_by_anchor[event.anchor] = None
                size += limit.per_value
            case yaml.CollectionEndEvent():
                anchor, size_at_start = open_collections.pop()
                size_by_anchor[anchor] = size - size_at_start
            case yaml.AliasEvent():
                alias_size = size_by_anchor.get(event.anchor, limit.per_value)  # the loader reports an unknown anchor
                if alias_size is None:  # an alias inside its own collection nests forever
                    raise TooDeepError
                size += alias_size
                repeated += alias_size
            case yaml.DocumentEndEvent():
                yield
                size = 0
                size_by_anchor = {}
        if size > limit.max_size or repeated > limit.max_repeated:
            raise TooLargeError
        if len(open_collections) > MAX_DEPTH:
            raise TooDeepError
