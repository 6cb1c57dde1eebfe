"""age: encrypts a file for recipients, and decrypts it, by the library pyrage: an optional part of the installation.

Keys are read from files only, so that none is in a list of processes. No message repeats what a key's file contains.
"""

from __future__ import annotations

import io
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any, TypeVar

from orchestrator.adapters.text_decoding import decode_text
from orchestrator.core.text import join_names
from orchestrator.errors import UsageError, suggest_external

MARKS = (b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----")
"""The first bytes of an encrypted file, binary or as text."""
_SECRET = "AGE-SECRET-KEY-"  # noqa: S105 - how every secret key begins
_PUBLIC = ("age1", "ssh-")
_KEY = re.compile(r"(age1[0-9a-z]+|ssh-[0-9a-z]+ [A-Za-z0-9+/]+={0,2})(?=\s|$)")
"""A public key, without the comment that follows one of SSH."""
_PEM = re.compile(r"-----BEGIN [A-Z ]+-----")
_KEY_FILE_BYTES_MAX = 1 << 20
T = TypeVar("T")


def read_recipients(given: Iterable[str]) -> tuple[Any, ...]:
    """The recipients that the operator names: a public key of age or SSH, or a file with one in each line. Raises
    UsageError."""
    return tuple(_recipient(key, where) for key, where in _public_keys(given))


def read_public_keys(given: Iterable[str]) -> tuple[str, ...]:
    """The same as text, without comments, for a host's `age`. Raises UsageError."""
    return tuple(key for key, _ in _public_keys(given))


def _public_keys(given: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield each key, and where it was found."""
    for word in given:
        is_key = word.startswith((*_PUBLIC, _SECRET))
        lines = {0: word} if is_key else _lines(Path(word).expanduser())
        if not lines:
            raise UsageError(f"{word} has no recipient (expected age1... or ssh-... in each line)")
        # No line is skipped: a recipient that is left out could not read the backup.
        for number, line in lines.items():
            where = "--encrypt-to" if is_key else f"{word}, line {number},"
            if line.startswith(_SECRET):
                raise UsageError(f"{where} has a secret key: use its public key, which `age-keygen -y` prints")
            if not (key := _KEY.match(" ".join(line.split()))):
                raise _invalid(where)
            yield key[0], where


def _recipient(key: str, where: str) -> Any:
    pyrage = _library()
    kind = pyrage.ssh if key.startswith("ssh-") else pyrage.x25519
    try:
        return kind.Recipient.from_str(key)
    except pyrage.RecipientError as error:
        raise _invalid(where) from error


def _invalid(where: str) -> UsageError:
    return UsageError(f"{where} has an invalid recipient (expected age1... or ssh-...)")


def encrypt(source: Path, part: Path, recipients: Sequence[Any]) -> None:
    """Write the encrypted file to ``part``. Raises OSError."""
    with source.open("rb") as found, part.open("wb") as made:
        _convert(_library().encrypt_io, found, made, recipients)


def encrypt_bytes(content: bytes, part: Path, recipients: Sequence[Any]) -> None:
    """Write these bytes encrypted to ``part``: their clear text is in no file. Raises OSError."""
    with part.open("wb") as made:
        _convert(_library().encrypt_io, io.BytesIO(content), made, recipients)


def decrypt(source: Path, part: Path, identity: Path, name: str) -> None:
    """Write the decrypted file to ``part``. ``identity`` is a file with secret keys, ``name`` the source's, for
    messages. Raises UsageError, and OSError if the file is damaged."""
    with source.open("rb") as found, part.open("wb") as made:
        _decrypt(found, made, identity, name)


def decrypt_bytes(content: bytes, identity: Path, name: str) -> bytes:
    """The clear text, which gets into no file. Raises UsageError, and OSError if the content is damaged."""
    made = io.BytesIO()
    _decrypt(io.BytesIO(content), made, identity, name)
    return made.getvalue()


def _decrypt(found: IO[bytes], made: IO[bytes], identity: Path, name: str) -> None:
    pyrage = _library()
    identities, skipped = _identities(pyrage, identity)
    try:
        _convert(pyrage.decrypt_io, found, made, identities)
    except pyrage.DecryptError as error:
        raise UsageError(f"{name} cannot be decrypted with {identity}: {str(error).lower()}{skipped}") from error


def _convert(work: Callable[..., None], found: IO[bytes], made: IO[bytes], keys: Sequence[Any]) -> None:
    files = _Watched(found), _Watched(made)
    try:
        work(*files, keys)
    finally:
        for error in (file.error for file in files if file.error):
            raise error


class _Watched:
    """A file for the library, which tells errors of the system as text only, and that of the last write never."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self.error: OSError | None = None

    def read(self, size: int = -1) -> bytes:
        return self._watch(self._file.read, size)

    def write(self, data: bytes) -> int:
        return self._watch(self._file.write, data)

    def flush(self) -> None:
        self._watch(self._file.flush)

    def _watch(self, work: Callable[..., T], *arguments: object) -> T:
        try:
            return work(*arguments)
        except OSError as error:
            self.error = error
            raise


def _identities(pyrage: Any, path: Path) -> tuple[list[Any], str]:
    """Return the usable secret keys of a file, and a remark for messages about the lines that were skipped."""
    identities, unusable = [], []
    for number, entry in _entries(_lines(path)):
        try:
            if _PEM.match(entry):
                identities.append(pyrage.ssh.Identity.from_buffer(entry.encode()))
            else:
                identities.append(pyrage.x25519.Identity.from_str(entry))
        except pyrage.IdentityError:
            unusable.append(f"line {number}")
    remark = "plugin and post-quantum keys, and keys with a passphrase, are not supported"
    skipped = f"; skipped {join_names(unusable)}: {remark}" if unusable else ""
    if not identities:
        raise UsageError(f"{path} has no secret key of age or SSH{skipped}")
    return identities, skipped


def _entries(lines: dict[int, str]) -> Iterator[tuple[int, str]]:
    """Yield each line, or each PEM block as a whole, with the number of its first line."""
    remaining = iter(lines.items())
    for number, line in remaining:
        block = [line]
        if _PEM.match(line):
            for _, following in remaining:
                block.append(following)
                if following.startswith("-----END"):
                    break
            block.append("")
        yield number, "\n".join(block)


def _lines(path: Path) -> dict[int, str]:
    """Return the lines of a file of keys by number, without comments. Raises UsageError."""
    try:
        with path.open("rb") as file:
            content = file.read(_KEY_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise UsageError(
            f"cannot read the keys in {path}: {error.strerror}", suggest_external("ls", "-l", str(path))
        ) from error
    if len(content) > _KEY_FILE_BYTES_MAX:
        raise UsageError(
            f"{path} is not a file of keys: it is larger than 1 MiB", suggest_external("ls", "-l", str(path))
        )
    lines = enumerate((line.strip() for line in decode_text(content).splitlines()), 1)
    return {number: line for number, line in lines if line and not line.startswith("#")}


def _library() -> Any:
    try:
        import pyrage
    except ModuleNotFoundError as error:
        raise UsageError(
            "age needs a library that is not installed: pyrage; without pipx: pip install pyrage",
            suggest_external("pipx", "inject", "etcd-orchestrator", "pyrage"),
        ) from error
    return pyrage
