"""Which streams of a root shell sudo records, according to `sudo -l`. See "I/O logging" in sudoers(5)."""

import re
from collections.abc import Iterator, Mapping

_STREAMS = {"input": "input", "stdin": "input", "output": "output", "stdout": "output"}
_OPTION = re.compile(r"(?<![^\s,])(!?)log_(input|stdin|output|stdout)\b")
_TAG = re.compile(r"\b(NO)?LOG_(INPUT|OUTPUT):")
_SHELL = re.compile(r"ALL|/(usr/)?bin/(sh|\*)?( -s| \*)?")
_ROOT = re.compile(r"ALL|%?root|#0")


def parse_sudo_logs(facts: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return which of `input` and `output` are logged, or None if sudo did not list its rules."""
    listing = " ".join(facts.get("sudo_rules", "").split())  # sudo may wrap its lines
    if listing.endswith("unlisted"):
        return None
    defaults, _, rules = listing.partition(" may run the following commands ")
    settings = [*_default_options(defaults), *_shell_tags(rules)]
    is_logged = {_STREAMS[name.lower()]: not negation for negation, name in settings}  # the last setting wins
    return tuple(stream for stream in sorted(is_logged) if is_logged[stream])


def _default_options(defaults: str) -> Iterator[tuple[str, str]]:
    general, *specific = re.split(r" Defaults(?=[>!])", defaults)
    yield from _OPTION.findall(general)
    for entry in specific:
        targets, _, options = entry[1:].replace(", ", ",").partition(" ")
        pattern = _ROOT if entry.startswith(">") else _SHELL
        if _is_listed(pattern, targets):
            yield from _OPTION.findall(options)


def _shell_tags(rules: str) -> list[tuple[str, str]]:
    """Return the tags of the last rule that allows a root shell. If none is recognised, every logging tag counts."""
    shell_tags = [(negation, name) for negation, name in _TAG.findall(rules) if not negation]
    for rule in rules.split(" (")[1:]:
        run_as, _, listed = rule.partition(") ")
        commands = listed.split(", ")
        while commands and not _SHELL.fullmatch(commands[-1].rpartition(": ")[2]):
            commands.pop()
        if commands and _is_listed(_ROOT, run_as.partition(":")[0]):
            shell_tags = _TAG.findall(" ".join(commands))  # a tag also applies to the commands after it
    return shell_tags


def _is_listed(pattern: re.Pattern[str], items: str) -> bool:
    return any(pattern.fullmatch(item.strip()) for item in items.split(","))
