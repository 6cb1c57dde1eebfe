"""Ask at a terminal for the file of a missing secret key."""

import asyncio
import os
import sys
from pathlib import Path

from orchestrator.app.session.terminal import ask
from orchestrator.cli.choices import Choices

_ANSWER_S = 300
"""Ansible and `ssh -t` have a terminal, but nobody who answers."""


def restart_with_key(name: str, typed: Choices) -> None:
    """Replace this process with the same command plus `--identity`. Return if the operator names no file.

    So the plan and every later suggestion have the key, as if it had been typed.
    """
    try:
        path = asyncio.run(asyncio.wait_for(_ask_for_file(name), _ANSWER_S))
    except TimeoutError:
        return
    if path is None:
        return
    # The option directly follows the command, because it would be an argument after `--`.
    position = len(sys.orig_argv) - len(sys.argv[1:]) + len(typed.command.split())
    argv = [sys.executable, *sys.orig_argv[1:position], "--identity", str(path), *sys.orig_argv[position:]]
    sys.stdout.flush()
    os.execv(sys.executable, argv)  # noqa: S606 - this program


async def _ask_for_file(name: str) -> Path | None:
    """Accept only an existing path, and never repeat the answer: it may be the key itself."""
    question = f"{name} is encrypted.\nPath of the file with your secret key, or Enter to cancel:"
    while answer := await ask(question):
        path = os.path.expanduser(answer)  # noqa: PTH111, ASYNC240 - pathlib raises for an unknown user
        if os.path.isfile(path):  # noqa: PTH113, ASYNC240
            return Path(path)
        question = "There is no such file.\nPath of the file with your secret key, or Enter to cancel:"
    return None
