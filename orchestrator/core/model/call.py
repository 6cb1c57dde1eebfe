"""What a host is asked to run: a program, or a script of ours. Pure."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from orchestrator.core.model.header import bind
from orchestrator.core.model.outcome import Command
from orchestrator.frozen import Frozen


class Exec(Frozen):
    """A program with its arguments. ``question`` says what a look asks."""

    kind: Literal["exec"] = "exec"
    argv: tuple[str, ...]
    question: str = ""
    timeout_s: float = 60.0
    leaves_daemon: bool = False


class Script(Frozen):
    """A rendered file of the plan, run by ``sh`` with these values. ``question`` says what a look asks."""

    kind: Literal["script"] = "script"
    file: str
    values: dict[str, str | tuple[str, ...]] = Field(default_factory=dict)
    question: str = ""
    timeout_s: float = 60.0
    leaves_daemon: bool = False

    def command(self, text: str) -> Command:
        """The command that runs ``text``, the file's content. Raises ValueError if its header does not fit."""
        values, items = bind(self.file, text, self.values)
        words = (self.file, *items)
        return Command(words, text, values=values, timeout_s=self.timeout_s, leaves_daemon=self.leaves_daemon)


Call = Annotated[Exec | Script, Field(discriminator="kind")]
