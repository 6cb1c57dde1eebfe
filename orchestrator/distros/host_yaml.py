"""Parse a host's YAML in bounded time and memory, whatever the text contains, and write YAML for a host."""

import re
from collections.abc import Iterator
from typing import Any, override

import yaml

from orchestrator.core.yaml_limits import (
    FAST_LOADER,
    MAX_DEPTH,
    SizeLimit,
    TooDeepError,
    TooLargeError,
    check_documents,
)
from orchestrator.reasons import InvalidValueError, reason_for

_SIZE_LIMIT = SizeLimit(per_value=20, per_character=1, max_size=2 << 20, max_repeated=1 << 16)
_LINE_WIDTH = 2 << 20


def read_documents(text: str, loader: Any = FAST_LOADER) -> Iterator[Any]:
    """Yield the documents of a text. Raises ValueError."""
    try:
        documents = yaml.load_all(text, loader)
        for _ in check_documents(text, _SIZE_LIMIT):
            yield next(documents)
    except TooLargeError as error:
        raise InvalidValueError("it is too large, or its anchors repeat too much") from error
    except TooDeepError as error:
        raise InvalidValueError(f"its nesting depth is more than {MAX_DEPTH}") from error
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


class _Dumper(yaml.SafeDumper):
    """Also quotes the texts that only Kubernetes' parser takes for something else, such as `y` and `1e3`."""

    @override
    def represent_data(self, data: Any) -> yaml.Node:
        if isinstance(data, str) and re.fullmatch(r"[yYnN]|[-+]?[0-9.][0-9a-fA-FoOxX_.+-]*", data):
            return self.represent_scalar("tag:yaml.org,2002:str", data, style='"')
        node: yaml.Node = super().represent_data(data)
        return node


def write_document(document: Any) -> str:
    """Return YAML with each flag on one line. Raises ValueError.

    The bytes are a stored format, and must never change: a plan has only the sha256 of a manifest that it derives, and
    any later release must derive it again. So this cannot use `write_yaml`, which lays a text out for people.
    """
    try:
        return yaml.dump(document, Dumper=_Dumper, width=_LINE_WIDTH)
    except (yaml.YAMLError, RecursionError) as error:
        raise InvalidValueError("it cannot be written as YAML") from error
