"""What a command returns: one result, from which both its text and its JSON are made."""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core.inventory.kubectl import PLACEHOLDER, PLACEHOLDER_NOTE
from orchestrator.core.text import ShellLine
from orchestrator.errors import OrchestratorError, Render, render_nothing
from orchestrator.frozen import Document

Lines = tuple[tuple[str, str], ...]
"""Pairs of a label and a text."""


def labelled(label: str, texts: Iterable[str]) -> Lines:
    """Return lines of which only the first has the label."""
    return tuple(("" if number else label, text) for number, text in enumerate(texts))


def with_placeholder_note(lines: Lines) -> Lines:
    """Explain the placeholder in the commands once, if any has it."""
    if any(isinstance(text, ShellLine) and PLACEHOLDER in text for _, text in lines):
        return (*lines, ("note", PLACEHOLDER_NOTE))
    return lines


class Result(ABC):
    @abstractmethod
    def document(self) -> Document:
        """Return what `--json` prints."""

    @property
    def error(self) -> OrchestratorError | None:
        """The error with which the command fails after it has printed this result."""
        return None


@dataclass(frozen=True, kw_only=True)
class Suggesting(Result):
    """A result that has suggestions. `cli` sets ``render`` and ``is_verbose`` when it shows the result."""

    render: Render = render_nothing
    is_verbose: bool = False


class Summary(Result):
    """A result whose text needs no layout of its own."""

    @abstractmethod
    def lines(self) -> Lines: ...


@dataclass(frozen=True, slots=True)
class Export:
    """Objects for another program to read, and the error that follows them if some are missing."""

    content: str | bytes
    error: OrchestratorError | None = None
