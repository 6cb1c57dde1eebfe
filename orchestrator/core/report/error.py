"""A failure as JSON."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from pydantic import Field

from orchestrator.core.model.component import Component, StillDown
from orchestrator.errors import OrchestratorError
from orchestrator.frozen import Document

KINDS_WITH_ERROR_KEYS = ("recovery", "result")
"""The documents that also get the keys of an error if the command fails.

For some failures, one release printed such a document and another an error. Scripts read the keys of either.
"""


class ErrorDocument(Document):
    """A failure and its exit code.

    Attributes:
        error: The error message.
        details: The path of a file with more information. It may be empty.
        next: The command to run next. It may be empty.
    """

    kind: Literal["error"] = "error"
    error: str
    details: str
    next: str
    log: str = Field(default="", description="The path of the command's debug log.")
    exit_code: int
    down: StillDown = Field(default_factory=dict)


def with_error_keys(document: dict[str, Any], failure: ErrorDocument) -> dict[str, Any]:
    """Add a failure's keys to a document of a kind that takes them. The document's own keys keep their values."""
    if document["kind"] not in KINDS_WITH_ERROR_KEYS:
        return document
    details = failure.details or document.get("report", "")  # the details of a failed run are its report
    return failure.model_dump(mode="json") | {"details": details} | document


def down_json(down: Mapping[str, Sequence[str]] | None) -> dict[str, tuple[Component, ...]]:
    """Convert the stopped components of each host to the value of the key `down` in JSON documents."""
    return {host: tuple(map(Component, components)) for host, components in (down or {}).items()}


def error_json(error: OrchestratorError, next_command: str = "", log: str = "") -> ErrorDocument:
    """Build the document for a failure. ``log`` is the path of the debug log."""
    return ErrorDocument(
        error=error.message,
        details=error.details,
        next=next_command,
        log=log,
        exit_code=error.exit_code,
        down=down_json(error.down),
    )
