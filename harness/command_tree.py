"""Enumerate the CLI's commands and their required arguments."""

from collections.abc import Iterator
from typing import Any

from orchestrator.cli.main import load_all_commands


def commands(command: Any = None, path: tuple[str, ...] = ()) -> Iterator[tuple[list[str], Any]]:
    """Yield the path and the command object of every runnable command."""
    command = command or load_all_commands()
    children = getattr(command, "commands", {})
    if path and (not children or command.invoke_without_command):
        yield list(path), command
    for name, child in children.items():
        yield from commands(child, (*path, name))


def takes(command: Any, option: str) -> bool:
    return any(option in parameter.opts for parameter in command.params)


def needed(path: list[str], file: str) -> list[str]:
    """Return the required arguments of a command, with ``file`` for every file argument."""
    words = {
        "init": ["-o", f"{file}.new", "--snapshot", file, "master-1"],
        "apply": [file],
        "reinit": ["m1", "-i", file],
        "join": ["m1", "-i", file],
        "backup": ["-i", file, "--to", "."],
        "backup list": [file],
        "salvage": ["-i", file, "--to", f"{file}.db"],
        "plan": ["-i", file, "--snapshot", file],
        "restore": ["-i", file, "--snapshot", file],
        "recover": ["-i", file, "--snapshot", file, "-n", "shop"],
        "put-back": ["-i", file, "--from", file],
        "snapshot verify": [file],
        "snapshot inspect": [file],
        "snapshot status": [file],
        "snapshot ls": [file],
        "snapshot get": [file, "pods"],
        "rehearse": [file],
        "snapshot diff": [file, file],
        "snapshot replay": [file, "-i", file, "--at", "end", "--to", f"{file}.db"],
        "fleet": ["verify", file],
        "schema": [],
    }
    return words.get(" ".join(path), ["-i", file])
