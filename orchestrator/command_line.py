"""Derive a suggested command from the arguments that the operator has typed.

The lower layers cannot import the commands, so the few facts about them are listed here. A test compares the lists
with the real command line.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

_RESTORING = ("check", "plan", "restore")
_CONTINUING = ("resume", "restart-workers", "abort", "rollback", "finish", "unlock")
_READING = ("snapshot ls", "snapshot get", "snapshot verify", "snapshot inspect", "snapshot status", "snapshot diff")

INHERITED_BY = {
    "--identity": (*_RESTORING, "apply", "resume", "salvage", "changes", "snapshot ls", "snapshot verify"),
    "--without": (*_RESTORING, *_CONTINUING),
    "--gone": _RESTORING,
    "--etcd": ("plan", "restore", "salvage", "join"),
    "--at": ("snapshot ls",),
    "--wal": ("changes", "snapshot ls"),
    "--encryption-config": ("changes",),
    "--host-timeout": (
        *_RESTORING,
        *_CONTINUING,
        *("apply", "status", "runs", "join", "salvage", "changes", "backup", "backup list", "backup status"),
    ),
}
"""The options that describe the operator's situation, each with the suggested commands that need it too."""
WITHOUT_INVENTORY = ("apply", "changes", "backup list", *_READING)
"""The commands that can be suggested although no inventory is named."""
WITH_POINT = ("plan", "restore", "recover", "snapshot ls", "snapshot get", "snapshot replay")
"""The commands that have `--at`."""
WITHOUT_HOST_TIMEOUT = _READING
"""The commands that may log in to a host, but have no `--host-timeout`."""
REPEATABLE = ("--without", "--gone", "--destroyed", "--override", "--late", "--wal")
EXCLUDE_POINT = ("--undo", "--runbook")

_SUBCOMMANDS = ("backup list", "backup status", "backup schedule", "snapshot replay", *_READING)
_OUTPUT_FLAGS = ("--json", "-q", "--quiet", "-v", "-vv", "--verbose")


def command_name(words: Sequence[str]) -> str:
    """Return the command that these arguments start with, such as `plan` or `backup list`."""
    pair = " ".join(words[:2])
    return pair if pair in _SUBCOMMANDS else "".join(words[:1])


def typed_inventory(typed: Sequence[str]) -> str:
    return next(iter(_values(typed, "-i") + _values(typed, "--inventory")), "")


def inherited_options(command: str, words: Sequence[str], typed: Sequence[str]) -> list[str]:
    """Return the typed options that the suggested command needs, and does not have in ``words``."""
    inherited: list[str] = []
    for option in (option for option, commands in INHERITED_BY.items() if command in commands):
        for value in _values(typed, option):
            present = _values([*words, *inherited], option)
            if not (value in present if option in REPEATABLE else present):
                inherited += [option, value]
    return inherited


def with_options(typed: Sequence[str], options: Sequence[str]) -> list[str] | None:
    """Return the typed arguments with these options, which replace earlier values. None if they cannot be added."""
    command, names = command_name(typed), [word for word in options if word.startswith("--")]
    if "--at" in names and (command not in WITH_POINT or any(_values(typed, other) for other in EXCLUDE_POINT)):
        return None
    if names == ["--host-timeout"] and command in WITHOUT_HOST_TIMEOUT:
        return list(typed)
    end = typed.index("--") if "--" in typed else len(typed)  # what follows `--` is never an option
    kept = list(typed[:end])
    for name, value in zip(options, (*options[1:], "--"), strict=False):
        if name in names and value.startswith("--"):
            kept = [word for word in kept if word != name]
        elif name in names:
            kept = _without(kept, name, value if name in REPEATABLE else None)
    return [*kept, *options, *typed[end:]]


def is_same_command(suggested: Sequence[str], typed: Sequence[str]) -> bool:
    """Return whether the suggestion does no more than the typed command, however it is spelled and prints."""
    confirms = set(_values(suggested, "--confirm")) - set(_values(typed, "--confirm"))
    return not confirms and _essentials(suggested) == _essentials(typed)


def _essentials(words: Sequence[str]) -> Counter[str]:
    for option in ("-i", "--inventory", "--confirm"):
        words = _without(words, option)
    parts = (part for word in words for part in (word.split("=", 1) if word.startswith("--") else (word,)))
    return Counter(part for part in parts if part not in (*_OUTPUT_FLAGS, "--snapshot"))


def _occurrences(words: Sequence[str], option: str) -> Iterator[tuple[range, str]]:
    """Yield the positions and the value of each use of an option that takes a value."""
    for index, word in enumerate(words):
        if word == option and index + 1 < len(words):
            yield range(index, index + 2), words[index + 1]
        elif word.startswith(prefix := f"{option}=" if option.startswith("--") else option):
            yield range(index, index + 1), word.removeprefix(prefix)


def _values(words: Sequence[str], option: str) -> list[str]:
    return [value for _, value in _occurrences(words, option)]


def _without(words: Sequence[str], option: str, only_value: str | None = None) -> list[str]:
    dropped = {index for span, value in _occurrences(words, option) if only_value in (None, value) for index in span}
    return [word for index, word in enumerate(words) if index not in dropped]
