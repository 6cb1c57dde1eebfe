"""Find an option that is given twice. The parser would silently keep only the last value."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import typer
from typer.core import TyperGroup


def repeated_option(command: Any, words: Sequence[str]) -> str:
    """Return the first single-valued option that has two different values; empty if there is none."""
    options = {name: option for option in command.params if option.param_type_name == "option" for name in option.opts}
    values: dict[str, str] = {}
    rest = iter(words)
    for word in rest:
        if word == "--":
            break
        if isinstance(command, TyperGroup) and (subcommand := command.get_command(typer.Context(command), word)):
            return repeated_option(subcommand, list(rest))
        for name, value in _split(word):
            option = options.get(name)
            if option is None or option.is_flag or option.count:
                continue
            value = next(rest, "") if value is None else value
            if not option.multiple and values.setdefault(option.name, value) != value:
                return name
            break
    return ""


def _split(word: str) -> Iterator[tuple[str, str | None]]:
    """Yield each option that a word may name, with the value attached to it, as in `--to=x` or `-qix`."""
    if word.startswith("--"):
        name, equals, value = word.partition("=")
        yield name, value if equals else None
    elif word.startswith("-"):
        yield from ((f"-{letter}", word[at:] or None) for at, letter in enumerate(word[1:], start=2))
