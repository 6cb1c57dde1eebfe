"""Reads ssh_config files when `ssh -G` cannot be used.

A line that is not understood must not lock the operator out of the hosts, so it is skipped with a warning, unless it
decides which host is reached, and how.
"""

import getpass
import glob
import logging
import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from orchestrator.adapters.config.text_file import read_lines
from orchestrator.adapters.ssh.config import HostSettings, SettingsBuilder
from orchestrator.reasons import InvalidValueError, reason_for

log = logging.getLogger(__name__)

_ESSENTIAL_WORDS = {
    *("certificatefile", "ciphers", "hostkeyalgorithms", "hostkeyalias", "hostname", "identityagent", "identityfile"),
    *("kexalgorithms", "macs", "port", "proxyjump", "user"),
}
_ESSENTIAL_LISTS = {"globalknownhostsfile", "host", "include", "userknownhostsfile"}
_MAX_INCLUDE_DEPTH = 16

_LINE = re.compile(
    r"""\s*(?P<option>[^\s=\#]+)\s*=?\s*
    (?P<value>(?:\s*(?!\#)(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\\.|[^\s"'\\])+)*)
    \s*(?P<unterminated>[^\#])?""",
    re.VERBOSE,
)
"""Matches an option and its words, up to a comment or an unterminated quote."""


def read_config(files: Sequence[str], address: str, user: str | None = None, port: int | None = None) -> HostSettings:
    """Return the settings for one host. Raises OSError, or ValueError with the position of the invalid line."""
    reader = _Reader(address, SettingsBuilder(address, user, port))
    for file in files:
        reader.read(Path(file))
    if reader.wants_final_pass:  # ssh_config(5), Match: a second pass adds what is still unset
        reader.is_final_pass = True
        # A system-wide crypto policy sets this option there, and would prefer other key types to that of the known key.
        reader.builder.add("hostkeyalgorithms", ["none"])
        for file in files:
            reader.read(Path(file))
    return reader.builder.build()


def list_aliases(path: Path, depth: int = 0) -> Iterator[tuple[str, str]]:
    """Yield each `Host` name with the `HostName` of its block. Conditions are ignored. Raises OSError or ValueError."""
    names: list[str] = []
    for line in filter(None, map(_LINE.match, read_lines(path))):
        match line["option"].lower():
            case "host":
                names = [name for name in _split_words("host", line) if re.fullmatch(r"\w[\w.-]*", name)]
            case "match":
                names = []
            case "hostname":
                yield from ((name, _split_words("hostname", line)[0]) for name in names)
            case "include" if depth < _MAX_INCLUDE_DEPTH:
                for pattern in _split_words("include", line):
                    for file in _find_files(pattern):
                        yield from list_aliases(file, depth + 1)


class _Reader:
    def __init__(self, address: str, builder: SettingsBuilder) -> None:
        self._address = address
        self.builder = builder
        self.wants_final_pass = False
        self.is_final_pass = False

    def read(self, path: Path, depth: int = 0) -> None:
        if depth > _MAX_INCLUDE_DEPTH:
            raise InvalidValueError(
                f"{path} includes itself, or is included more than {_MAX_INCLUDE_DEPTH} levels deep"
            )
        applies = True
        for number, text in enumerate(read_lines(path), start=1):
            if not (line := _LINE.match(text)):
                continue
            option, included = line["option"].lower(), []
            try:
                if option in ("host", "match"):
                    applies = False  # stays so if the condition cannot be evaluated
                    words = _split_words(option, line)
                    applies = _matches(self._address, ",".join(words)) if option == "host" else self._holds(words)
                elif applies and option == "include":
                    included = [*_find_files(pattern) for pattern in _split_words(option, line)]
                elif applies:
                    self._add(option, _split_words(option, line))
            except ValueError as error:
                problem = f"{path} line {number}: {line['option']}: {reason_for(error, 'a quote is not closed')}"
                if option in _ESSENTIAL_WORDS | _ESSENTIAL_LISTS or (option == "match" and line["unterminated"]):
                    raise InvalidValueError(problem) from error
                log.warning("ssh_config: skipped %s", problem)
            for file in included:
                self.read(file, depth + 1)

    def _add(self, option: str, words: list[str]) -> None:
        if option == "hostname":
            words = [re.sub("%([h%])", lambda token: self._address if token[1] == "h" else "%", words[0])]
        self.builder.add(option, words)

    def _holds(self, words: list[str]) -> bool:
        """Return whether all conditions of a `Match` line hold. Raises ValueError."""
        settings = self.builder.so_far()
        flags = {"all": True, "canonical": False, "final": self.is_final_pass}
        subjects = {
            "host": settings.hostname,
            "localuser": getpass.getuser(),
            "originalhost": self._address,
            "tagged": settings.tag,
            "user": settings.user,
        }
        holds, rest = True, iter(words)
        for word in rest:
            condition, _, argument = word.removeprefix("!").partition("=")
            condition, expected = condition.lower(), not word.startswith("!")
            self.wants_final_pass |= condition == "final"
            if condition in flags:
                holds &= flags[condition] == expected
            elif condition not in (*subjects, "exec") or not (argument := argument or next(rest, "")):
                raise InvalidValueError(f"cannot evaluate {word!r}")
            elif condition in subjects:
                holds &= _matches(subjects[condition], argument) == expected
            elif holds:
                holds = _succeeds(self.builder.expand_command("exec", argument)) == expected
        return holds


def _split_words(option: str, line: re.Match[str]) -> list[str]:
    """Return the words of an option's value. Raises ValueError."""
    if line["unterminated"]:
        raise InvalidValueError("a quote is not closed")
    if not line["value"]:
        raise InvalidValueError("the value is missing")
    words = [line["value"]] if option == "proxycommand" else shlex.split(line["value"])
    if option in _ESSENTIAL_WORDS and len(words) > 1:
        raise InvalidValueError("it takes only one value")
    return words


def _matches(name: str, patterns: str) -> bool:
    """Return whether a name matches a list of patterns (ssh_config(5), PATTERNS)."""
    matching = [item for item in patterns.split(",") if fnmatchcase(name, item.removeprefix("!").replace("[", "[[]"))]
    return bool(matching) and not any(item.startswith("!") for item in matching)


def _find_files(pattern: str) -> list[Path]:
    directory = Path.home() / ".ssh"
    names = glob.glob(os.path.expanduser(pattern), root_dir=directory, recursive=True)  # noqa: PTH111, PTH207 - absolute
    return [directory / name for name in sorted(names) if (directory / name).is_file()]


def _succeeds(command: str) -> bool:
    quiet = subprocess.DEVNULL
    return subprocess.call(("/bin/sh", "-c", command), stdin=quiet, stdout=quiet, stderr=quiet) == 0
