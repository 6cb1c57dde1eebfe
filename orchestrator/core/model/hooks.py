"""Hooks, which are commands from the operator's inventory that run as steps of a plan."""

from typing import Literal

from pydantic import Field

from orchestrator.frozen import Frozen

PLAN_PATH_ENV = "ORCHESTRATOR_FACTS"
"""The environment variable that gives a hook the path of the plan."""
WHOLE_PLAN_FILE = "whole-plan.json"
"""The file that a hook gets instead of a packed `plan.json`, in the same directory."""


class Hook(Frozen):
    """A hook that runs as root on its step's host. The plan shows its arguments and its environment.

    The exit status is the only evidence of what a hook did. If the hook reported a failure, `resume` runs it again. If
    the hook was interrupted, it runs again only if the operator has declared that to be safe. Otherwise the operator
    checks the result, completes the work if necessary, and resumes with the option ``answer_flag``.

    Attributes:
        answer_flag: The command-line option with which the operator confirms that the hook's work is done.
        leaves_daemon: Whether the hook may start processes that keep running after it has ended.
    """

    kind: Literal["hook"] = "hook"
    argv: tuple[str, ...]
    env: dict[str, str] = Field(default_factory=dict)
    timeout_s: float
    answer_flag: str
    leaves_daemon: bool = True

    @property
    def command_line(self) -> tuple[str, ...]:
        return command_line(self.argv, self.env)


class LocalHook(Frozen):
    """A hook that runs once, on the operator's machine. Marker files on every master record its start and its result.

    ``answer_flag`` is the command-line option with which the operator confirms that the hook's work is done.
    """

    kind: Literal["local-hook"] = "local-hook"
    argv: tuple[str, ...]
    env: dict[str, str] = Field(default_factory=dict)
    timeout_s: float
    answer_flag: str

    @property
    def command_line(self) -> tuple[str, ...]:
        return command_line(self.argv, self.env)


def command_line(argv: tuple[str, ...], env: dict[str, str]) -> tuple[str, ...]:
    """Return the command line that runs ``argv`` with the given environment variables, through `env`."""
    return ("env", *(f"{name}={value}" for name, value in env.items()), *argv)


BEGUN_SUFFIX = ".begun"
"""The suffix of the marker that records the start of a ``LocalHook`` or a pause. That for its result has none."""
