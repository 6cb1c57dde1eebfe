"""Work out the command line and environment with which systemd starts a service.

D-Bus returns the unit with all drop-ins, quotes, line continuations and specifiers resolved. systemd reads environment
files and expands variables only when it starts the service, so this module imitates both steps. Sources:
systemd.exec(5), "Environment"; systemd.service(5), "Command lines"; systemd 252, src/basic/env-file.c and env-util.c.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.text import to_int
from orchestrator.distros.command import ExpansionBudget, unwrap_shell

PROPERTIES = ("ExecStart", "Environment", "EnvironmentFiles", "User", "WorkingDirectory", "RootDirectory")
"""The properties that `templates/host/lib/facts/unit_facts.sh` queries, in this order."""


_MAX_CHARACTERS = 200_000
"""The limit on the length of one property or file, because the regexes need 250 bytes of memory per character.

The properties and files of an etcd unit have about 2,000 characters.
"""
_TOKEN = re.compile(r'"((?:[^"\\]|\\.)*)"|(\S+)', re.DOTALL)
_ESCAPE = re.compile(rb"\\([0-3][0-7]{2}|x[0-9a-fA-F]{2}|.)", re.DOTALL)
_ESCAPED = {b"a": b"\a", b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_VARIABLE = re.compile(r"\$(\$|\{([A-Za-z_][A-Za-z0-9_]*)\})")
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_QUOTED = r"""'[^']*'|"(?:[^"\\]|\\.)*\""""
_ASSIGNMENT = re.compile(
    rf"^[ \t]*([A-Za-z_][A-Za-z0-9_]*)[ \t]*=((?:[ \t]*(?:{_QUOTED}))*)[ \t]*((?:\\.|[^\\\n])*)",
    re.DOTALL | re.MULTILINE,
)


@dataclass(frozen=True, slots=True)
class UnitService:
    """How a unit starts its process.

    Attributes:
        argv: The command line; empty if the unit starts nothing.
        environment: The variables, including those from ``files``.
        files: The paths of the unit's environment files.
        folder: The working directory.
        root: The unit's RootDirectory.
    """

    argv: tuple[str, ...] = ()
    environment: dict[str, str] = field(default_factory=dict)
    files: tuple[str, ...] = ()
    user: str = ""
    folder: str = "/"
    root: str = ""


def parse_service(properties: str, files: Sequence[str]) -> UnitService:
    """Parse a service from its properties and its environment files.

    ``properties`` has one line of `busctl get-property` for each of PROPERTIES. ``files`` has the text of each
    environment file, in order.
    """
    settings = read_properties(properties)
    environment = dict(pair.partition("=")[::2] for pair in settings["Environment"])
    for text in files:  # "Settings from these files override settings made with Environment="; the later file wins
        environment.update(parse_environment_file(text))
    expansions = ExpansionBudget()
    argv = tuple(word for raw in settings["ExecStart"] for word in _expand_variables(raw, environment, expansions))
    user, directory, root = ("".join(settings[name][:1]) for name in PROPERTIES[3:])
    environment_files = tuple(settings["EnvironmentFiles"])
    return UnitService(unwrap_shell(argv), environment, environment_files, user, directory.lstrip("!") or "/", root)


def read_properties(properties: str) -> dict[str, list[str]]:
    """Return the words of each of PROPERTIES, without the counts and flags that D-Bus adds."""
    values: dict[str, list[str]] = {name: [] for name in PROPERTIES}
    values.update(zip(PROPERTIES, map(_values, properties.splitlines()), strict=False))
    # ExecStart has the D-Bus type a(sasbttttuii): the number of commands, then the first command's executable, its
    # number of words, the words, and the status of its last run.
    start = values["ExecStart"]
    count = to_int(start[2]) if len(start) > 2 else 0
    values["ExecStart"] = start[3 : 3 + count]
    values["Environment"] = values["Environment"][1:]
    # EnvironmentFiles has the type a(sb): the count, then each path followed by whether it may be missing.
    values["EnvironmentFiles"] = values["EnvironmentFiles"][1::2]
    return values


def read_service(name: str, facts: Mapping[str, str]) -> UnitService:
    """Read the service that `templates/host/lib/facts/unit_facts.sh` printed under this name, `etcd` or `api`."""
    prefix = f"{name}_environment_"
    numbers = sorted(to_int(fact.removeprefix(prefix)) for fact in facts if fact.startswith(prefix))
    files = [facts.get(f"{name}_environment_{number}", "") for number in numbers]
    return parse_service(facts.get(f"{name}_unit", ""), files)


def _values(line: str) -> list[str]:
    """Split a busctl line such as `as 2 "A=b" "C=d"` into `2`, `A=b` and `C=d`."""
    tokens = [
        _decode_escapes(quoted) if quoted or not plain else plain
        for quoted, plain in _TOKEN.findall(line, 0, _MAX_CHARACTERS)
    ]
    return tokens[1:]


def _decode_escapes(text: str) -> str:
    """Decode C escapes. busctl escapes each byte of a UTF-8 character separately (systemd 252, cescape)."""

    def byte(match: re.Match[bytes]) -> bytes:
        code = match[1]
        if len(code) == 1:
            return _ESCAPED.get(code, code)
        return bytes([int(code[1:], 16) if code.startswith(b"x") else int(code, 8)])

    return _ESCAPE.sub(byte, text.encode(errors="replace")).decode(errors="replace")


def _expand_variables(word: str, environment: Mapping[str, str], expansions: ExpansionBudget) -> list[str]:
    """Expand the variables in a word. A lone `$NAME` is split into words, whereas `${NAME}` is not."""
    if _NAME.fullmatch(word[1:]) and word.startswith("$"):
        value = expansions.replace(word, environment.get(word[1:], ""))
        try:
            return shlex.split(value)
        except ValueError:  # an unclosed quote, which systemd leaves unchanged
            return value.split()
    return [
        _VARIABLE.sub(
            lambda match: expansions.replace(match[0], environment.get(match[2], "")) if match[2] else "$", word
        )
    ]


def parse_environment_file(text: str) -> dict[str, str]:
    """Parse the variables of an EnvironmentFile.

    Quotes are special only at the beginning of a value. A value may continue on the next line, within quotes or after a
    backslash. Lines without an assignment are ignored.
    """
    return {
        name: _join_quoted(quoted) + _remove_backslashes(plain).rstrip()
        for name, quoted, plain in _ASSIGNMENT.findall(text, 0, _MAX_CHARACTERS)
    }


def _join_quoted(quoted: str) -> str:
    parts = re.findall(_QUOTED, quoted, re.DOTALL)
    return "".join(part[1:-1] if part[0] == "'" else _remove_backslashes(part[1:-1], '"\\\\$`\n') for part in parts)


def _remove_backslashes(text: str, characters: str = "") -> str:
    """Remove the backslashes before ``characters``, or before any character. An escaped newline joins two lines."""
    pattern = rf"\\([{characters}])" if characters else r"\\(.)"
    return re.sub(pattern, lambda match: match[1].strip("\n"), text, flags=re.DOTALL)
