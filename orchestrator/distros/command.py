"""Analyze command lines: the executables that they start, their shell variables, and their `docker run` containers."""

import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise, takewhile

SHELLS = frozenset(("sh", "ash", "bash", "dash"))
"""The names of the shells whose `-c` scripts are analyzed."""
_WRAPPERS = frozenset(("busybox", "env", "exec", "go-runner", "hyperkube", "nice", "tini", "dumb-init"))
"""Executables that only start the command that follows them."""
_COMMAND_STARTS = frozenset((";", "&", "&&", "|", "||", "(", "{", "then", "do", "else", "exec"))
"""After one of these words, a shell expects a command name."""
_BRANCHES = frozenset(("if", "case", "||"))
_DOCKER_SWITCHES = frozenset(
    ("-d", "--detach", "-i", "--interactive", "-t", "--tty", "-it", "--rm", "--init", "--privileged")
)
"""Options of `docker run` that take no value."""
_PLAIN_COMMAND = re.compile(r"""(?:GOMAXPROCS=\$\(nproc\) +)?(?:exec +)?(/[\w/.,:=@%+"' \[\]-]*)""")
"""Matches a single command with arguments in which a shell expands nothing."""
_SUBSTITUTION = re.compile(r"\$\([^()]*\)")
_SEPARATORS, _MASKS = " ;&|()", "\ue000\ue001\ue002\ue003\ue004\ue005"
"""Characters that end a word, and the private-use characters that mask them inside `$(...)` during splitting."""
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::-([^${}]*))?\})")


class ExpansionBudget:
    """A limit on how much text variable expansion may add to one pod or unit.

    Without the limit, a few variables that refer to each other repeatedly could exhaust the laptop's memory.
    """

    def __init__(self) -> None:
        self._characters_left = 1 << 16

    def replace(self, reference: str, value: str) -> str:
        """Return the ``value`` of a variable ``reference``, or the reference itself once the limit is used up."""
        self._characters_left -= len(value)
        return value if self._characters_left >= 0 else reference


def started_executables(words: Sequence[str]) -> Iterator[str]:
    """Yield the names of the executables that a command line starts, skipping shells and wrappers such as `env`."""
    if script := inline_script_words(words):
        previous = ";"
        for word in script:
            if previous in _COMMAND_STARTS and word not in _COMMAND_STARTS and "=" not in word:
                yield posixpath.basename(word)
            previous = word
        return
    names = [posixpath.basename(word) for word in words if not word.startswith("-") and "=" not in word]
    for previous, name in zip(["", *names], names, strict=False):
        if name not in _WRAPPERS:  # until Kubernetes 1.18, hyperkube is one binary for all components
            yield f"kube-{name.removeprefix('kube-')}" if previous == "hyperkube" else name
            return


def unwrap_shell(words: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command inside `sh -c`, if the shell runs nothing else, as in Red Hat's etcd.service.

    Any other command line is returned unchanged.
    """
    match words:
        case (shell, "-c", script) if posixpath.basename(shell) in SHELLS and (
            match := _PLAIN_COMMAND.fullmatch(script)
        ):
            return shell_words(match[1])
    return words


def inline_script_words(words: Sequence[str]) -> tuple[str, ...]:
    """Return the words of the script in `sh -c SCRIPT`, or nothing for any other command line."""
    if not words or posixpath.basename(words[0]) not in SHELLS:
        return ()
    return shell_words(next((word for option, word in pairwise(words) if re.fullmatch("-[a-z]*c", option)), ""))


def literal_assignments(script: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the variables that a script sets to literal text.

    Yield nothing if the script has branches, because it is unknown which branch will run.
    """
    lines = [tuple(words) for is_end, words in groupby(script, ";".__eq__) if not is_end]
    # If the command before `&&` fails, an assignment after it is skipped. On the last line that is harmless, because
    # etcd is then skipped too.
    may_skip = any("&&" in word for line in lines[:-1] for word in line)
    if _BRANCHES.isdisjoint(script) and not may_skip:
        pairs = (word.partition("=") for word in script)
        yield from ((name, value) for name, equals, value in pairs if equals and not {"$", "`"} & set(value))


def script_variables(script: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a script's commands see. A value that is only known at run time is left as `$NAME`."""
    literals, variables = dict(literal_assignments(script)), dict(environment)
    for name, _, value in (word.partition("=") for command in split_commands(script) for word in _assignments(command)):
        match = _VARIABLE.fullmatch(value)
        keeps_value = match and name in match.groups()[:2] and variables.get(name)  # as in NAME=${NAME:-DEFAULT}
        if not keeps_value:
            variables[name] = value if literals.get(name) == value else f"${name}"
    return variables


def _assignments(command: Sequence[str]) -> Iterable[str]:
    """Return the `NAME=VALUE` words with which a simple command sets variables."""
    if command[0] in ("declare", "export", "local", "readonly"):
        return (word for word in command if "=" in word)
    return takewhile(lambda word: "=" in word, command)


def split_commands(script: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """Split the words of a script into its simple commands."""
    return (tuple(words) for is_between, words in groupby(script, _COMMAND_STARTS.__contains__) if not is_between)


def expand_shell_variables(word: str, variables: Mapping[str, str], expansions: ExpansionBudget) -> str:
    """Expand `$NAME`, `${NAME}` and `${NAME:-DEFAULT}` as a shell does, leaving unknown variables unchanged."""

    def value(match: re.Match[str]) -> str:
        return expansions.replace(match[0], variables.get(match[1] or match[2]) or match[3] or match[0])

    return _VARIABLE.sub(value, word)


def shell_words(text: str) -> tuple[str, ...]:
    """Split a shell script into words without expanding anything. A newline that ends a command becomes `;`."""
    text = re.sub(r"(^|\s)#.*", "", text.replace("\\\n", " "))
    text = re.sub(r"(&&|\|)\s+", r"\1 ", text).replace("\n", " ; ")
    masked = _SUBSTITUTION.sub(lambda match: match[0].translate(str.maketrans(_SEPARATORS, _MASKS)), text)
    lexer = shlex.shlex(masked, posix=True, punctuation_chars=";&|()")
    lexer.whitespace_split, lexer.commenters = True, ""
    try:
        return tuple(word.translate(str.maketrans(_MASKS, _SEPARATORS)) for word in lexer)
    except ValueError:  # an unclosed quote
        return tuple(text.split())


def container_path_on_host(container_path: str, volumes: Mapping[str, str]) -> str:
    """Translate a path in a container to the path on the host, or return an empty string if no volume contains it.

    ``volumes`` maps mount paths to paths on the host.
    """
    path = posixpath.normpath(container_path)
    for mount in sorted(volumes, key=len, reverse=True):
        if path == mount or path.startswith(mount.rstrip("/") + "/"):
            return posixpath.normpath(f"{volumes[mount]}/{path[len(mount) :]}")
    return ""


@dataclass(frozen=True, slots=True)
class DockerRun:
    """A parsed `docker run` command.

    Attributes:
        argv: The command line that runs in the container.
        volumes: The path on the host for each mount path.
        options: The name and value of each option of `docker run` itself, such as `("--net", "host")`.
    """

    image: str
    argv: tuple[str, ...]
    volumes: Mapping[str, str]
    options: tuple[tuple[str, str], ...]

    def option_values(self, *names: str) -> tuple[str, ...]:
        return tuple(value for name, value in self.options if name in names)


def find_docker_run(words: Sequence[str]) -> DockerRun | None:
    """Return the `docker run` command in a command line or script, or None if there is none."""
    pairs = list(pairwise(map(posixpath.basename, words)))
    if ("docker", "run") not in pairs:
        return None
    options, rest = [], list(words[pairs.index(("docker", "run")) + 2 :])
    while rest and rest[0].startswith("-"):
        name, equals, value = rest.pop(0).partition("=")
        takes_no_next_word = equals or name in _DOCKER_SWITCHES or not rest
        options.append((name, value if takes_no_next_word else rest.pop(0)))
    end = rest.index(";") if ";" in rest else len(rest)
    mounts = (value.split(":") for name, value in options if name in ("-v", "--volume"))
    volumes = {posixpath.normpath(parts[1]): parts[0] for parts in mounts if len(parts) > 1}
    return DockerRun("".join(rest[:1]), tuple(rest[1:end]), volumes, tuple(options))
