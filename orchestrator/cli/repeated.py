"""Detect an option that is given twice, because the parser would silently keep only the last value."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import typer
from typer.core import TyperGroup


def find_repeated_option(command: Any, words: Sequence[str]) -> str:
    """Return the first option that takes one value but is given two different ones, or an empty string if none is."""
    options = {name: option for option in command.params if option.param_type_name == "option" for name in option.opts}
    values: dict[str, str] = {}
    rest = iter(words)
    for word in rest:
        if word == "--":
            break
        if isinstance(command, TyperGroup) and (subcommand := command.get_command(typer.Context(command), word)):
            return find_repeated_option(subcommand, list(rest))
        for name, value in _options_in(word):
            option = options.get(name)
            if option is None or option.is_flag or option.count:
                continue
            value = next(rest, "") if value is None else value
            if not option.multiple and values.setdefault(option.name, value) != value:
                return name
            break
    return ""


def _options_in(word: str) -> Iterator[tuple[str, str | None]]:
    """Yield each option that an argument may name, together with its attached value or None.

    `--to=x` yields `--to` with "x". `-qi` yields `-q` with "i" and then `-i` with None, because only the caller knows
    whether `-q` takes a value.
    """
    if word.startswith("--"):
        name, equals, value = word.partition("=")
        yield name, value if equals else None
    elif word.startswith("-"):
        yield from ((f"-{letter}", word[end:] or None) for end, letter in enumerate(word[1:], start=2))
