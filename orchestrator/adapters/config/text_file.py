"""Read hand-written text files in the encodings that editors and shells produce."""

import os
from pathlib import Path

from orchestrator.adapters.text_decoding import detect_encoding
from orchestrator.core.inventory.document import Fault, Mark, faults_error
from orchestrator.errors import UsageError, suggest_external

MAX_FILE_MIB = 4
"""The size limit for a hand-written file. An inventory of 1,000 hosts takes about 100 kB."""


def read_text(path: Path, description: str = "inventory") -> str:
    """Return the text of a file without its byte order mark. The file may be UTF-8, or UTF-16 as from PowerShell.

    ``description`` names the kind of file in error messages. Raises UsageError.
    """
    limit_bytes = MAX_FILE_MIB << 20
    try:
        with path.open("rb") as file:  # a device or a pipe has no size to check beforehand
            content = file.read(limit_bytes + 1)
    except OSError as error:
        if isinstance(error, FileNotFoundError) and description == "inventory":
            # Offer two remedies: pass an existing inventory with -i, or let `init` generate one.
            raise UsageError(
                f"no inventory {path}: name one with -i, or write one: orchestrator init USER@MASTER",
                suggest_external("orchestrator", "init", "--help"),
            ) from error
        raise UsageError(
            f"cannot read the {description} {path}: {error.strerror}", suggest_external("ls", "-l", str(path))
        ) from error
    if len(content) > limit_bytes:
        raise UsageError(
            f"the {description} {path} exceeds the limit of {MAX_FILE_MIB} MiB",
            suggest_external("ls", "-l", str(path)),
        )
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
