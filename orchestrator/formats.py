"""Read the JSON files that this program stores, whichever release wrote them.

Each file has a format number under the key `format`. The number rises when the file's structure changes.
"""

from typing import Any

from pydantic import BaseModel, ValidationError
from pydantic_core import from_json

from orchestrator.reasons import json_fault, model_fault

NEWER_RELEASE_MESSAGE = "written by a newer release; upgrade orchestrator"
_BOM = b"\xef\xbb\xbf"
_MIN_COLLECTION_BYTES = 24
_MIN_VALUE_BYTES = 6
_SMALL_FILE_BYTES = 4 << 20


class FormatError(ValueError):
    """A stored file cannot be read. The message completes the sentence "The file is ...", as in "not valid JSON"."""


class NewerFormatError(FormatError):
    """A stored file has a format number that this release does not know yet."""


def check_format(number: object, newest: int) -> None:
    """Raise FormatError unless ``number`` is a valid format number no higher than ``newest``."""
    if type(number) is not int or number < 1:
        raise FormatError("damaged: it has no valid format number")
    if number > newest:
        raise NewerFormatError(f"in format {number}, {NEWER_RELEASE_MESSAGE}")


def load_stored(text: bytes, newest: int) -> dict[str, Any]:
    """Parse a stored JSON object and check that its format number is at most ``newest``. Raises FormatError."""
    if _is_too_dense(text):
        raise FormatError("damaged: it has more values than a file of its size can hold")
    try:
        document = from_json(text.removeprefix(_BOM))
    except ValueError as error:
        raise FormatError(json_fault(error)) from error
    if not isinstance(document, dict):
        raise FormatError("not a JSON object")
    check_format(document.get("format"), newest)
    return document


def _is_too_dense(text: bytes) -> bool:
    """Return whether parsing would take far more memory than for a real file of this size.

    `{},` has 3 bytes, and takes 72. Real files spend over 80 bytes on each object or list, and over 20 on each value.
    """
    collections = text.count(b"{") + text.count(b"[")
    needed_bytes = collections * _MIN_COLLECTION_BYTES + text.count(b",") * _MIN_VALUE_BYTES
    return needed_bytes > len(text) + _SMALL_FILE_BYTES


def validate_stored[Model: BaseModel](model: type[Model], document: dict[str, Any]) -> Model:
    """Build a model from a stored object, ignoring keys that a later release has added. Raises FormatError."""
    try:
        return model.model_validate(document, extra="ignore")
    except ValidationError as error:
        raise FormatError(f"damaged: {model_fault(error)}") from error
