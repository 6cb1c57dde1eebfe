"""The two kinds of call that a plan can make on a host: an executable with arguments, or one of the plan's scripts."""

from typing import Annotated, Literal

from pydantic import Field

from orchestrator.core.model.outcome import Command
from orchestrator.core.model.script_header import ScriptValues, bind_values
from orchestrator.frozen import Frozen


class Exec(Frozen):
    """A call of an executable with its arguments.

    Attributes:
        question: For a read-only query, the condition that it checks, in words for readers of the plan.
        leaves_daemon: Whether the call starts processes that keep running after the call has ended.
    """

    kind: Literal["exec"] = "exec"
    argv: tuple[str, ...]
    question: str = ""
    timeout_s: float = 60.0
    leaves_daemon: bool = False


class Script(Frozen):
    """A call of one of the plan's scripts, which ``sh`` runs with the named ``values``.

    Attributes:
        file: The script's name, such as `stop/hold.sh`. The plan stores the script's text under this name.
        values: The script's arguments, by name. A string becomes a shell variable, and a tuple becomes `"$@"`.
        question: For a read-only query, the condition that it checks, in words for readers of the plan.
        leaves_daemon: Whether the call starts processes that keep running after the call has ended.
    """

    kind: Literal["script"] = "script"
    file: str
    values: ScriptValues = Field(default_factory=dict)
    question: str = ""
    timeout_s: float = 60.0
    leaves_daemon: bool = False

    def command(self, text: str) -> Command:
        """Return the command that runs ``text``, the script's content.

        Raises ValueError if the values do not match those that the script declares in its `# values:` comment.
        """
        values, items = bind_values(self.file, text, self.values)
        words = (self.file, *items)
        return Command(words, text, values=values, timeout_s=self.timeout_s, leaves_daemon=self.leaves_daemon)


Call = Annotated[Exec | Script, Field(discriminator="kind")]
