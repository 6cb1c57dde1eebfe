"""Read hand-written text files in the encodings that editors and shells produce."""

import json
import os
import re
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.user_file import MAX_FILE_BYTES, MAX_GENERATED_BYTES, FileTooLargeError, read_file
from orchestrator.core.inventory.document import Fault, Mark, faults_error
from orchestrator.errors import UsageError, suggest_external

_QUOTED_OR_SPACES = re.compile(r"""(?<!\w)(?:"[^"]*"|'[^']*')|(?P<spaces>\s+)""")
_UNUSUAL_SPACE = re.compile("[\xa0\u2000-\u200a\u202f\u205f\u3000]")
_SYNTAX_AFTER_SPACE = re.compile(r"[#;:,=\[\]{}]|[\w-]+=|$")


def normalize_whitespace(text: str) -> str:
    """Return YAML or INI with LF line ends, and with plain spaces wherever a space is part of the syntax.

    Text that was copied from a web page or a chat has no-break spaces. Those within a value are kept: a path may
    really have one.
    """
    lines = re.split(r"\r\n?|\n", text)
    if _UNUSUAL_SPACE.search(text):
        lines = [_QUOTED_OR_SPACES.sub(_plain_if_syntax, line) for line in lines]
    return "\n".join(lines)


def _plain_if_syntax(match: re.Match[str]) -> str:
    if not match["spaces"]:
        return match[0]
    follows_syntax = match.start() == 0 or match.string[match.start() - 1] in "-:,=[{"
    if follows_syntax or _SYNTAX_AFTER_SPACE.match(match.string, match.end()):
        return _UNUSUAL_SPACE.sub(" ", match[0])
    return match[0]


def decode_text(content: bytes, errors: str = "replace") -> str:
    """Decode the content, and remove all byte order marks. By default, invalid bytes become U+FFFD.

    A file that was concatenated from several others can contain more than one byte order mark.
    """
    encoding = json.detect_encoding(content)  # one of the UTFs, for any text; it guesses no code page
    return content.decode(encoding, errors).replace("\ufeff", "")


def as_plain_utf8(content: bytes, errors: str = "replace") -> bytes:
    """Convert text from an editor's or a shell's encoding, for a parser that takes bytes."""
    return decode_text(content, errors).replace("\r\n", "\n").encode()


def read_lines(path: Path) -> list[str]:
    """Return a file's decoded lines. Raises OSError."""
    text = decode_text(read_file(path, MAX_GENERATED_BYTES))
    # `splitlines` would also split at characters that a comment may contain, such as U+2028.
    return re.split(r"\r?\n" if "\n" in text else "\r", text)


def read_text(path: Path, description: str, *, if_missing: UsageError | None = None) -> str:
    """Return the normalized text of a YAML or INI file. The file may be UTF-8, or UTF-16 as from PowerShell.

    ``description`` names the kind of file in error messages. Raises UsageError, which is ``if_missing`` if that is
    given and the file does not exist.
    """
    try:
        content = read_file(path)
    except FileTooLargeError as error:
        message = f"the {description} {path} exceeds the limit of {MAX_FILE_BYTES >> 20} MiB"
        raise UsageError(message, suggest_listing(path)) from error
    except OSError as error:
        if isinstance(error, FileNotFoundError) and if_missing:
            raise if_missing from error
        raise UsageError(f"cannot read the {description} {path}: {error.strerror}", suggest_listing(path)) from error
    try:
        return normalize_whitespace(decode_text(content, "strict"))
    except UnicodeDecodeError as error:
        valid_prefix = decode_text(error.object[: error.start])
        mark = Mark(valid_prefix.count("\n") + 1, len(valid_prefix) - valid_prefix.rfind("\n"))
        raise faults_error(str(path), [Fault(mark, "", "not UTF-8: save the file as UTF-8")]) from error


def read_inventory_text(path: Path) -> str:
    missing = UsageError(
        f"no inventory {path}: specify one with -i, or create one: orchestrator init USER@MASTER",
        suggest_external("orchestrator", "init", "--help"),
    )
    return read_text(path, "inventory", if_missing=missing)


def expand_path(name: str, directory: Path) -> Path:
    """Expand `~`, `$NAME` and `${NAME}`. A relative path starts at ``directory``.

    An unset variable stays as it is written. Raises RuntimeError for the home directory of an unknown user.
    """
    as_written = directory / Path(name).expanduser()
    if os.path.lexists(as_written):  # a real name may contain `$`, as on a Windows share
        return as_written
    return directory / Path(os.path.expandvars(name)).expanduser()


def resolve_path(name: str, directory: Path) -> str:
    """Return the path ``name`` as an absolute path. A relative path starts at ``directory``. Raises UsageError."""
    try:
        return os.path.normpath(expand_path(name, directory))
    except RuntimeError as error:
        raise UsageError(f"{name}: home directory does not exist; write the full path in the inventory") from error
