"""Read hand-written text files in the encodings that editors and shells produce."""

import codecs
import os
import re
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.user_file import MAX_FILE_BYTES, MAX_GENERATED_BYTES, FileTooLargeError, read_file
from orchestrator.core.inventory.document import Fault, Mark, faults_error
from orchestrator.errors import UsageError, suggest_external


def detect_encoding(content: bytes) -> str:
    """Return the codec's name: UTF-16 if the content has a UTF-16 byte order mark (from PowerShell), or else UTF-8."""
    return "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def decode_text(content: bytes) -> str:
    """Decode the content, replacing invalid bytes and removing all byte order marks.

    A file that was concatenated from several others can contain more than one byte order mark.
    """
    return content.decode(detect_encoding(content), "replace").replace("\ufeff", "")


def read_lines(path: Path) -> list[str]:
    """Return a file's decoded lines. Raises OSError."""
    # `splitlines` would also split at characters that a comment may contain, such as U+2028.
    return re.split(r"\r?\n", decode_text(read_file(path, MAX_GENERATED_BYTES)))


def read_text(path: Path, description: str = "inventory") -> str:
    """Return the text of a file without its byte order mark. The file may be UTF-8, or UTF-16 as from PowerShell.

    ``description`` names the kind of file in error messages. Raises UsageError.
    """
    try:
        content = read_file(path)
    except FileTooLargeError as error:
        message = f"the {description} {path} exceeds the limit of {MAX_FILE_BYTES >> 20} MiB"
        raise UsageError(message, suggest_listing(path)) from error
    except OSError as error:
        if isinstance(error, FileNotFoundError) and description == "inventory":
            # Offer two remedies: pass an existing inventory with -i, or let `init` generate one.
            raise UsageError(
                f"no inventory {path}: name one with -i, or write one: orchestrator init USER@MASTER",
                suggest_external("orchestrator", "init", "--help"),
            ) from error
        raise UsageError(f"cannot read the {description} {path}: {error.strerror}", suggest_listing(path)) from error
    try:
        return content.decode(detect_encoding(content))
    except UnicodeDecodeError as error:
        valid_prefix = content[: error.start]
        mark = Mark(valid_prefix.count(b"\n") + 1, error.start - valid_prefix.rfind(b"\n"))
        raise faults_error(str(path), [Fault(mark, "", "not UTF-8: save the file as UTF-8")]) from error


def resolve_path(name: str, directory: Path) -> str:
    """Return the path ``name`` as an absolute path. A relative path starts at ``directory``. Raises UsageError."""
    try:
        return os.path.normpath(directory / Path(name).expanduser())
    except RuntimeError as error:
        raise UsageError(f"{name}: home directory does not exist; write the full path in the inventory") from error
