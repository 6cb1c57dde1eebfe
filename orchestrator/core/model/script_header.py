"""The named values that a host script takes, and the shell lines that start a script or an executable.

A script declares its values in its opening comment, for example `# values: folder [owner] units...`. Here `folder` is
required, `owner` is optional, and `units` is a list, which the script reads as `"$@"`. A script has at most one list.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache

ScriptValues = Mapping[str, str | tuple[str, ...]]
"""The values for a script, by name. A tuple is the value of the script's list."""

_NAME = re.compile(r"[a-z][a-z0-9_]*")


@dataclass(frozen=True, slots=True)
class ScriptHeader:
    """The names of the values that a script takes. ``list_name`` is empty if the script takes no list."""

    required: frozenset[str] = frozenset()
    optional: frozenset[str] = frozenset()
    list_name: str = ""

    @property
    def names(self) -> frozenset[str]:
        return self.required | self.optional | ({self.list_name} if self.list_name else frozenset())


@cache
def parse_header(text: str) -> ScriptHeader:
    """Parse the `# values:` lines of a rendered script.

    Raises ValueError if a name is not a lowercase identifier, or if there is more than one list.
    """
    words = [word for line in re.findall(r"^# values: (.*)$", text, re.MULTILINE) for word in line.split()]
    lists = [word.removesuffix("...") for word in words if word.endswith("...")]
    optional = [word[1:-1] for word in words if word.startswith("[") and word.endswith("]")]
    required = [word for word in words if not word.endswith(("...", "]"))]
    for name in (*lists, *optional, *required):
        if not _NAME.fullmatch(name):
            raise ValueError(f"{name!r} cannot name a value")
    if len(lists) > 1:
        raise ValueError(f"two lists: {' and '.join(lists)}")
    return ScriptHeader(frozenset(required), frozenset(optional), "".join(lists))


def bind_values(file: str, text: str, values: ScriptValues) -> tuple[dict[str, str], tuple[str, ...]]:
    """Check the values against the script's header, and return its variables and its list arguments.

    An optional value that is not given becomes an empty string. Raises ValueError if a required value is missing, or if
    a given value is undeclared or of the wrong kind.
    """
    header = parse_header(text)
    if mismatched := sorted((values.keys() - header.names) | (header.required - values.keys())):
        raise ValueError(f"{file}: values that do not fit its header: {', '.join(mismatched)}")
    variables = dict.fromkeys(sorted(header.optional), "")
    items: tuple[str, ...] = ()
    for name, value in values.items():
        if isinstance(value, str) == (name == header.list_name):
            raise ValueError(f"{file}: {name} is {'a list' if name == header.list_name else 'not a list'}")
        if isinstance(value, str):
            variables[name] = value
        else:
            items = value
    return variables, items


_SYSTEM_DIRECTORIES = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"
COMPLETE_PATH = f'case $PATH in *:{_SYSTEM_DIRECTORIES}) ;; *) export PATH="$PATH:{_SYSTEM_DIRECTORIES}" ;; esac\n'
"""A shell line that appends the directories that systemd gives its services, but that a login or sudo may leave out.

Red Hat's sudo omits /usr/local/bin, where containerd's archive and kubespray put `ctr`.
"""

COMMAND_FIXES = """echo() { printf '%s\\n' "$*"; }
if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi
"""
"""Shell functions that replace two commands in every script.

The `echo` of dash turns a backslash and an `n` in a value into a newline, so a crafted name could add lines to a file.
The `sync` of uutils (the Rust coreutils) flushes all disks even if given a file, and its `--data` ignores errors;
Ubuntu installs GNU's as `gnusync`.
"""


def shell_assignments(values: Mapping[str, str]) -> str:
    """Return shell lines that assign the values. Each value is quoted, so the shell never interprets its content."""
    for name in values:
        if not _NAME.fullmatch(name):
            raise ValueError(f"{name!r} cannot name a value")
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in sorted(values.items()))


def exec_script(argv: Sequence[str]) -> str:
    """Return a script that runs an executable, such as an operator's hook, as systemd would run a service.

    The umask is 022, because other users may need to read its files. SIGPIPE is ignored, because it would kill a
    shell that writes to `grep -q`, and so fail a hook with `pipefail`.
    """
    return f"umask 022\ntrap '' PIPE\nexec {shlex.join(argv)}"
