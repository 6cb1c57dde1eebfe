"""Hooks, which are the operator's own commands that a plan runs as actions."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from orchestrator.frozen import Frozen


class Hook(Frozen):
    """A hook that runs as root on its step's host. The plan shows its arguments and its environment.

    The exit status is the only evidence of what a hook did. If the hook reported a failure, a later attempt runs it
    again. If it was interrupted, it runs again only if the operator has declared that to be safe. Otherwise the
    operator checks the result, completes the work if necessary, and resumes with the option ``answer_flag``.
    """

    kind: Literal["hook"] = "hook"
    argv: tuple[str, ...]
    env: dict[str, str] = Field(default_factory=dict)
    timeout_s: float
    answer_flag: str
    leaves_daemon: bool = True

    @property
    def command_line(self) -> tuple[str, ...]:
        """The hook's command line, with its environment set through `env`."""
        return command_line(self.argv, self.env)


class LocalHook(Frozen):
    """A hook that runs once, on the operator's laptop. Markers on every master record its start and its result."""

    kind: Literal["local-hook"] = "local-hook"
    argv: tuple[str, ...]
    env: dict[str, str] = Field(default_factory=dict)
    timeout_s: float
    answer_flag: str

    @property
    def command_line(self) -> tuple[str, ...]:
        """The hook's command line, with its environment set through `env`."""
        return command_line(self.argv, self.env)


def command_line(argv: tuple[str, ...], env: dict[str, str]) -> tuple[str, ...]:
    """Return the command line that runs ``argv`` with the given environment variables, through `env`."""
    return ("env", *(f"{name}={value}" for name, value in env.items()), *argv)


BEGUN_SUFFIX = ".begun"
"""The suffix of the marker that is written before a laptop hook starts. The marker without it records the result."""
