"""Command lines: which programs they start, behind shells and other starters, and containers of `docker run`. Pure."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise, takewhile

SHELLS = frozenset(("sh", "ash", "bash", "dash"))
_STARTERS = frozenset(("busybox", "env", "exec", "go-runner", "hyperkube", "nice", "tini", "dumb-init"))
_BEGINS = frozenset((";", "&", "&&", "|", "||", "(", "{", "then", "do", "else", "exec"))
"""After these words a shell expects a program."""
_BRANCHES = frozenset(("if", "case", "||"))
_ALONE = frozenset(("-d", "--detach", "-i", "--interactive", "-t", "--tty", "-it", "--rm", "--init", "--privileged"))
"""Options of `docker run` without a value."""
_PLAIN = re.compile(r"""(?:GOMAXPROCS=\$\(nproc\) +)?(?:exec +)?(/[\w/.,:=@%+"' \[\]-]*)""")
"""One program with arguments in which a shell expands nothing."""
_SUBSTITUTION = re.compile(r"\$\([^()]*\)")
_SEPARATORS, _MASKS = " ;&|()", "\ue000\ue001\ue002\ue003\ue004\ue005"
"""Characters that end a word, and private ones that stand for them within `$(...)`."""
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::-([^${}]*))?\})")


class Expansions:
    """Limits what variables add to one pod or unit: a few that repeat each other would fill the laptop's memory."""

    def __init__(self) -> None:
        self._characters_left = 1 << 16

    def replace(self, reference: str, value: str) -> str:
        """The value; beyond the limit, the reference stays."""
        self._characters_left -= len(value)
        return value if self._characters_left >= 0 else reference


def programs(words: Sequence[str]) -> Iterator[str]:
    """The names of the programs that a command line starts."""
    if script := script_of(words):
        before = ";"
        for word in script:
            if before in _BEGINS and word not in _BEGINS and "=" not in word:
                yield posixpath.basename(word)
            before = word
        return
    names = [posixpath.basename(word) for word in words if not word.startswith("-") and "=" not in word]
    for before, name in zip(["", *names], names, strict=False):
        if name not in _STARTERS:  # until Kubernetes 1.18, hyperkube is one program for all parts
            yield f"kube-{name.removeprefix('kube-')}" if before == "hyperkube" else name
            return


def behind_shell(words: tuple[str, ...]) -> tuple[str, ...]:
    """The command that a shell starts, if it does nothing else, as in Red Hat's etcd.service; else the same words."""
    match words:
        case (shell, "-c", script) if posixpath.basename(shell) in SHELLS and (found := _PLAIN.fullmatch(script)):
            return shell_words(found[1])
    return words


def script_of(words: Sequence[str]) -> tuple[str, ...]:
    """The words of a script that a shell gets as an argument; none without one."""
    if not words or posixpath.basename(words[0]) not in SHELLS:
        return ()
    return shell_words(next((word for option, word in pairwise(words) if re.fullmatch("-[a-z]*c", option)), ""))


def assigned(script: Sequence[str]) -> Iterator[tuple[str, str]]:
    """The variables that a script sets to plain text. None if it has branches: nobody knows which of them it takes."""
    lines = [tuple(words) for is_end, words in groupby(script, ";".__eq__) if not is_end]
    may_skip = any("&&" in word for line in lines[:-1] for word in line)  # in the last line it skips etcd, too
    if _BRANCHES.isdisjoint(script) and not may_skip:
        pairs = (word.partition("=") for word in script)
        yield from ((name, value) for name, equals, value in pairs if equals and not {"$", "`"} & set(value))


def variables_of(script: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """The variables that a script's commands see. One whose value only the shell knows stands for itself: `$NAME`."""
    known, variables = dict(assigned(script)), dict(environment)
    for name, _, value in (word.partition("=") for command in commands(script) for word in _assignments(command)):
        found = _VARIABLE.fullmatch(value)
        keeps_value = found and name in found.groups()[:2] and variables.get(name)  # as in NAME=${NAME:-DEFAULT}
        if not keeps_value:
            variables[name] = value if known.get(name) == value else f"${name}"
    return variables


def _assignments(command: Sequence[str]) -> Iterable[str]:
    if command[0] in ("declare", "export", "local", "readonly"):
        return (word for word in command if "=" in word)
    return takewhile(lambda word: "=" in word, command)


def commands(script: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """The simple commands of a script."""
    return (tuple(words) for is_between, words in groupby(script, _BEGINS.__contains__) if not is_between)


def expanded(word: str, variables: Mapping[str, str], expansions: Expansions) -> str:
    """Replace `$NAME`, `${NAME}` and `${NAME:-DEFAULT}` as a shell does. An unknown name stays."""

    def value(found: re.Match[str]) -> str:
        return expansions.replace(found[0], variables.get(found[1] or found[2]) or found[3] or found[0])

    return _VARIABLE.sub(value, word)


def shell_words(text: str) -> tuple[str, ...]:
    """Split a shell script into words; variables and `$(...)` stay. A newline that ends a command is the word `;`."""
    text = re.sub(r"(^|\s)#.*", "", text.replace("\\\n", " "))
    text = re.sub(r"(&&|\|)\s+", r"\1 ", text).replace("\n", " ; ")
    masked = _SUBSTITUTION.sub(lambda found: found[0].translate(str.maketrans(_SEPARATORS, _MASKS)), text)
    split = shlex.shlex(masked, posix=True, punctuation_chars=";&|()")
    split.whitespace_split, split.commenters = True, ""
    try:
        return tuple(word.translate(str.maketrans(_MASKS, _SEPARATORS)) for word in split)
    except ValueError:  # an open quote
        return tuple(text.split())


def on_host(inside: str, volumes: Mapping[str, str]) -> str:
    """The host's path for a path in a container, whose mount paths are the keys; empty if no volume has it."""
    path = posixpath.normpath(inside)
    for mount in sorted(volumes, key=len, reverse=True):
        if path == mount or path.startswith(mount.rstrip("/") + "/"):
            return posixpath.normpath(f"{volumes[mount]}/{path[len(mount) :]}")
    return ""


@dataclass(frozen=True, slots=True)
class DockerRun:
    """A container that `docker run` starts: its image, what it runs, its volumes by mount path, and its options."""

    image: str
    argv: tuple[str, ...]
    volumes: Mapping[str, str]
    options: tuple[tuple[str, str], ...]

    def values(self, *names: str) -> tuple[str, ...]:
        """The values of the options with these names."""
        return tuple(value for name, value in self.options if name in names)


def docker_run(words: Sequence[str]) -> DockerRun | None:
    """The container that a command line or a script starts; None if it does not call `docker run`."""
    at = next((i for i, pair in enumerate(pairwise(map(posixpath.basename, words))) if pair == ("docker", "run")), None)
    if at is None:
        return None
    options, rest = [], list(words[at + 2 :])
    while rest and rest[0].startswith("-"):
        name, equals, value = rest.pop(0).partition("=")
        alone = equals or name in _ALONE or not rest
        options.append((name, value if alone else rest.pop(0)))
    end = rest.index(";") if ";" in rest else len(rest)
    mounts = (value.split(":") for name, value in options if name in ("-v", "--volume"))
    volumes = {posixpath.normpath(parts[1]): parts[0] for parts in mounts if len(parts) > 1}
    return DockerRun("".join(rest[:1]), tuple(rest[1:end]), volumes, tuple(options))
