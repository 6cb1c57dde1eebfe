"""Formatting and parsing of quantities, lists of names and untrusted text."""

import posixpath
import re
import shlex
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import overload

from orchestrator.errors import UsageError

MAX_NAMED = 3
"""How many names stand for a long list in a sentence."""
MAX_LISTED = 10
"""How many stand for a list whose items may each need a decision."""
_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")
_END_OF_9999_S = 253_402_300_799
_ESCAPES = {"\n": "\\n", "\t": "\\t", "'": "\\x27", "\\": "\\\\"}  # in dash, \' would end the quotation
ADVISED_OPTION = re.compile(
    r"(?P<lead>: |\b(?:add|and|needs|omit|or|pass|use|with|without) )"
    r"(?P<option>--[a-z-]+)"
    r"(?P<value> [A-Z][A-Z:]*\b| [\w.:-]*\w(?=[;,]|$))?",
    re.MULTILINE,
)
"""Matches an option that a sentence suggests. Options in a command line do not follow any of these words."""


def format_size(size_bytes: float) -> str:
    """Format a size: 1_288_490_188 -> `1.2 GiB`."""
    for unit in _UNITS[:-1]:
        if size_bytes < 1024:
            return f"{size_bytes:.0f} B" if unit == "B" else f"{size_bytes:.1f} {unit}"
        size_bytes /= 1024
    return f"{size_bytes:.1f} {_UNITS[-1]}"


def format_duration(seconds: float) -> str:
    """Format a duration, for example as `42s`, `1m42s`, `10m` or `1h02m`."""
    whole = max(0, round(seconds))
    if whole < 60:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02}s".removesuffix("00s")
    return f"{whole // 3600}h{whole % 3600 // 60:02}m".removesuffix("00m")


def format_age(seconds: float) -> str:
    """Format a duration, but as whole days from two days on."""
    return f"{int(seconds // 86400)} days" if seconds >= 2 * 86400 else format_duration(seconds)


def format_utc(seconds: float) -> str:
    """Format a Unix time as `2026-11-22T03:10:07Z`. Times after the year 9999 are clamped to its end."""
    return datetime.fromtimestamp(max(0, min(seconds, _END_OF_9999_S)), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_rate(text: str) -> float:
    """Parse a rate with a suffix as in curl's `--limit-rate` into bytes per second: `2.5M` -> 2_621_440.0.

    An empty text means no limit and gives 0. Raises UsageError.
    """
    if not text:
        return 0
    match = re.fullmatch(r"([0-9]+(?:\.[0-9]+)?)([KMG]?)", text.upper())
    rate = float(match[1]) * 1024 ** ("", "K", "M", "G").index(match[2]) if match else 0
    if not rate:
        raise UsageError(f"invalid rate {text!r} (expected for example 800K, 2.5M, 1G)")
    return rate


def parent_directories(path: str) -> list[str]:
    """Return the directories above an absolute path, from the nearest to `/`."""
    directories = []
    while (parent := posixpath.dirname(path)) != path:
        directories.append(parent)
        path = parent
    return directories


def pluralize(number: int, noun: str, plural: str = "") -> str:
    """Format a count: `1 worker`, `2 workers`, `100,321 keys`."""
    return f"{number:,} {agree(number, noun, plural or f'{noun}s')}"


def agree(number: int, singular: str, plural: str) -> str:
    """Return the words that agree with a count, such as `is` or `are`."""
    return singular if number == 1 else plural


def join_names(names: Sequence[str], limit: int = MAX_NAMED, *, total: int = 0) -> str:
    """Join the first ``limit`` names with commas, and count the rest, unless it is so short that it is named too.

    Cut a list only where it is printed. If only a part of it was kept, ``total`` is its whole length.
    """
    shown = names if len(names) <= min(2 * limit, MAX_LISTED) else names[:limit]
    rest = max(total, len(names)) - len(shown)
    text = one_line(", ".join(shown))
    return f"{text} {and_more(rest)}" if rest else text


def truncate_list(lines: Sequence[str], limit: int = MAX_LISTED, *, total: int = 0, where: str = "") -> tuple[str, ...]:
    """Like `join_names`, but the count is another line. It ends with ``where``, such as `-v lists them`."""
    shown = tuple(lines[:limit])
    rest = max(total, len(lines)) - len(shown)
    return (*shown, and_more(rest, where)) if rest else shown


def and_more(count: int, where: str = "") -> str:
    """End a list that was cut. Only a list whose items are not single texts needs to call this itself."""
    return f"and {count:,} more; {where}" if where else f"and {count:,} more"


def with_alias(name: str, alias: str) -> str:
    """Add another name of the same thing, as in `master-1 (etcd0)`, unless it only repeats the first."""
    if alias.casefold() in ("", name.casefold()):
        return name
    return f"{name} ({alias})"


def bracketed(host: str) -> str:
    """Return a host as it is written before a port."""
    return f"[{host}]" if ":" in host else host


def one_per_line(heading: str, texts: Sequence[str]) -> str:
    """Format a single text as `heading: text`, and several texts as indented lines below the heading."""
    lines = [one_line(text) for text in texts]
    return f"{heading}: {lines[0]}" if len(lines) == 1 else "\n  ".join((f"{heading}:", *lines))


def split_reason(host: str, reason: str) -> tuple[str, str]:
    """Split a host's error into the host and the cause. An error from SSH contains `HOST (ADDRESS): `."""
    match = re.search(rf"(?:^|(?<=: ))({re.escape(host)}(?: \((?:port )?\S+\))?): ", reason)
    return (match[1], reason[: match.start()] + reason[match.end() :]) if match else (host, reason)


def hosts_by_cause(reasons: Mapping[str, str]) -> dict[str, str]:
    """Return each distinct cause in the hosts' errors, with the list of the hosts that it affects."""
    groups: dict[str, list[str]] = {}
    for host, reason in sorted(reasons.items()):
        who, cause = split_reason(host, reason)
        groups.setdefault(cause, []).append(who)
    return {cause: join_names(hosts) for cause, hosts in groups.items()}


def group_reasons(reasons: Mapping[str, str]) -> list[str]:
    """Format the hosts' errors as `HOSTS: CAUSE`, with each cause once."""
    return [f"{hosts}: {cause}" for cause, hosts in hosts_by_cause(reasons).items()]


def join_lines(text: str) -> str:
    """Join the lines of a text into one line, with separators that keep the messages apart."""
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    return " ".join([line if line[-1] in ".,:;" else f"{line};" for line in lines[:-1]] + lines[-1:])


def with_advice(text: str, advice: str) -> str:
    """Append advice to a message: after a semicolon, or on a new line if the message has several lines."""
    return f"{text}\n  {advice}" if "\n" in text else f"{text}; {advice}"


@overload
def to_int(text: str) -> int: ...


@overload
def to_int[T](text: str, default: T) -> int | T: ...


def to_int(text: str, default: object = 0) -> object:
    """Parse a non-negative integer that a host printed. Return ``default`` if the text is anything else."""
    digits = text.strip()
    return int(digits) if re.fullmatch(r"[0-9]{1,18}", digits) else default


def printable(text: str) -> str:
    """Return untrusted text as a single line without terminal control characters."""
    if isinstance(text, ShellLine):
        return ShellLine(one_line(text))
    if " " not in text and text.isprintable():
        return text
    return strip_controls(" ".join(text.split()))


def one_line(text: str) -> str:
    """Like `printable`, but keep the spaces, and show where a newline was."""
    return strip_controls(text).replace("\n", "\\n")


def strip_controls(text: str) -> str:
    """Replace every unprintable character except the newline with `?`."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() or character == "\n" else "?" for character in text)


class ShellLine(str):
    """A command for the operator to paste. The screen never wraps it, or changes its spaces."""

    __slots__ = ()


def shell_line(argv: Sequence[str]) -> str:
    """Format a command as one shell line. Words with unprintable characters use bash's $'...' quoting."""
    return " ".join(shlex.quote(word) if word.isprintable() else _ansi_c_quote(word) for word in argv)


def quote_readably(word: str) -> str:
    """Quote a word like `shlex.quote`, but so that people can still read one that contains quotes."""
    if "'" not in word or not word.isprintable():
        return shell_line((word,))
    if "!" in word:  # an interactive shell expands it between double quotes
        return "'" + word.replace("'", r"'\''") + "'"
    for special in '\\"$`':
        word = word.replace(special, f"\\{special}")
    return f'"{word}"'


def _ansi_c_quote(word: str) -> str:
    return f"$'{''.join(_ESCAPES.get(character) or _escape_unprintable(character) for character in word)}'"


def _escape_unprintable(character: str) -> str:
    if character.isprintable():
        return character
    is_raw_byte = "\udc80" <= character <= "\udcff"  # how Python keeps a file name that is not UTF-8
    encoded = character.encode(errors="surrogateescape" if is_raw_byte else "replace")
    # bash reads each \xNN as one byte, so a multi-byte character is escaped byte by byte.
    return "".join(f"\\x{byte:02x}" for byte in encoded)


def name_commands(text: str, command_by_option: Mapping[str, str]) -> str:
    """Prefix each suggested option that the mapping has with the command that accepts it: `check --without HOST`."""

    def with_command(match: re.Match[str]) -> str:
        command = command_by_option.get(match["option"])
        if command is None:
            return match[0]
        return f"{match['lead']}`{command} {match['option']}{match['value'] or ''}`"

    return ADVISED_OPTION.sub(with_command, text)
