"""Encrypt and decrypt files in the age format, through the library pyrage.

In age's terms, a recipient is a public key, and an identity is a secret key.

Secret keys are read only from files, so they never appear in a process list. No error message quotes the content of a
key file.
"""

import io
import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any

from orchestrator.adapters.config.text_file import decode_text
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.user_file import FileTooLargeError, read_file
from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE
from orchestrator.core.text import join_names
from orchestrator.errors import MissingIdentityError, UsageError, suggest_external

MAGIC_PREFIXES = (b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----")
"""The first bytes of an encrypted file, in the binary and in the ASCII-armored format."""
_SECRET_KEY_PREFIX = "AGE-SECRET-KEY-"  # noqa: S105 - a prefix, not a secret
_PUBLIC_KEY = re.compile(r"(age1[0-9a-z]+|ssh-[0-9a-z]+ [A-Za-z0-9+/]+={0,2})(?=\s|$)")
"""Matches a public key, without the comment that may follow an SSH key."""
_PEM_START = re.compile(r"-----BEGIN [A-Z ]+-----")
_MAX_KEY_FILE_BYTES = 1 << 20


def read_recipients(arguments: Iterable[str]) -> tuple[Any, ...]:
    """Return a pyrage recipient for each public key that the operator has specified.

    Each argument is an age or SSH public key, or the path of a file with one key per line. Raises UsageError.
    """
    return tuple(_parse_recipient(key, origin) for key, origin in _public_keys(arguments))


def read_public_keys(arguments: Iterable[str]) -> tuple[str, ...]:
    """Return the operator's public keys as text without comments, to be passed to the `age` binary on a host.

    The arguments are the same as for `read_recipients`. Raises UsageError.
    """
    return tuple(key for key, _ in _public_keys(arguments))


def _public_keys(arguments: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield each public key with its origin, which error messages show: the option, or a file and line number."""
    for argument in arguments:
        is_key = _is_key_text(argument)
        lines = _key_lines(argument) if is_key else _read_key_lines(Path(argument).expanduser())
        if not lines:
            origin = "--encrypt-to" if is_key else argument
            raise UsageError(f"{origin} has no recipient (expected age1... or ssh-... in each line)")
        # An invalid line is an error. If it were silently skipped, the key's owner could not decrypt the backup.
        for number, line in lines.items():
            origin = "--encrypt-to" if is_key else f"{argument}, line {number},"
            if line.startswith(_SECRET_KEY_PREFIX):
                raise UsageError(f"{origin} has a secret key: use its public key, which `age-keygen -y` prints")
            if not (key := _PUBLIC_KEY.match(" ".join(line.split()))):
                raise _invalid_recipient_error(origin)
            yield key[0], origin


def _is_key_text(argument: str) -> bool:
    """Return whether an argument holds keys instead of naming a file. Error messages quote only file names."""
    if _SECRET_KEY_PREFIX in argument or "PRIVATE KEY-----" in argument:
        return True
    return any(_PUBLIC_KEY.match(" ".join(line.split())) for line in argument.splitlines())


def _parse_recipient(key: str, origin: str) -> Any:
    pyrage = _import_pyrage()
    kind = pyrage.ssh if key.startswith("ssh-") else pyrage.x25519
    try:
        return kind.Recipient.from_str(key)
    except pyrage.RecipientError as error:
        raise _invalid_recipient_error(origin) from error


def _invalid_recipient_error(origin: str) -> UsageError:
    return UsageError(f"{origin} has an invalid recipient (expected age1... or ssh-...)")


def encrypt(source: Path, target: Path, recipients: Sequence[Any]) -> None:
    """Encrypt the file ``source`` into the file ``target``. Raises OSError."""
    with source.open("rb") as reader, target.open("wb") as writer:
        _run_pyrage(_import_pyrage().encrypt_io, reader, writer, recipients)


def encrypt_bytes(content: bytes, target: Path, recipients: Sequence[Any]) -> None:
    """Encrypt bytes into the file ``target``, without writing the plaintext to disk. Raises OSError."""
    with target.open("wb") as writer:
        _run_pyrage(_import_pyrage().encrypt_io, io.BytesIO(content), writer, recipients)


def require_identity(typed: Path | None, name: str) -> Path:
    """Return the file with the secret keys for ``name``, from `--identity` or else from the environment."""
    if typed:
        return typed.expanduser().absolute()
    if variable := os.environ.get(IDENTITY_FILE_VARIABLE):
        return Path(variable)
    raise MissingIdentityError(name)


def decrypt(source: Path, target: Path, identity: Path, name: str) -> None:
    """Decrypt the file ``source`` into the file ``target``.

    ``identity`` is a file with secret keys, and ``name`` identifies the source in error messages. Raises UsageError if
    no key matches, and OSError if the source is damaged.
    """
    with source.open("rb") as reader, target.open("wb") as writer:
        _decrypt(reader, writer, identity, name)


def decrypt_bytes(content: bytes, identity: Path, name: str) -> bytes:
    """Decrypt bytes in memory, without writing the plaintext to disk. ``name`` identifies them in error messages.

    Raises UsageError if no key in the file ``identity`` matches, and OSError if the content is damaged.
    """
    writer = io.BytesIO()
    _decrypt(io.BytesIO(content), writer, identity, name)
    return writer.getvalue()


def _decrypt(reader: IO[bytes], writer: IO[bytes], identity: Path, name: str) -> None:
    pyrage = _import_pyrage()
    identities, skipped = _load_identities(pyrage, identity)
    try:
        _run_pyrage(pyrage.decrypt_io, reader, writer, identities)
    except pyrage.DecryptError as error:
        if "key" not in str(error).lower():  # pyrage has one exception for a wrong key and for a damaged header
            raise OSError(str(error)) from error
        raise UsageError(f"{name} cannot be decrypted with {identity}: {str(error).lower()}{skipped}") from error


def _run_pyrage(operation: Callable[..., None], reader: IO[bytes], writer: IO[bytes], keys: Sequence[Any]) -> None:
    """Run a pyrage operation on two files, and raise the original OSError if reading or writing failed."""
    files = _ErrorRecordingFile(reader), _ErrorRecordingFile(writer)
    try:
        operation(*files, keys)
    finally:
        for error in (file.error for file in files if file.error):
            raise error


class _ErrorRecordingFile:
    """A file wrapper that remembers an OSError.

    pyrage reports operating system errors only as text, and does not report at all that the last write failed.
    """

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self.error: OSError | None = None

    def read(self, size: int = -1) -> bytes:
        return self._call(self._file.read, size)

    def write(self, data: bytes) -> int:
        return self._call(self._file.write, data)

    def flush(self) -> None:
        self._call(self._file.flush)

    def _call[T](self, operation: Callable[..., T], *arguments: object) -> T:
        try:
            return operation(*arguments)
        except OSError as error:
            self.error = error
            raise


def _load_identities(pyrage: Any, path: Path) -> tuple[list[Any], str]:
    """Return the usable secret keys in a file, and a suffix for error messages that lists the unusable lines."""
    identities, unusable = [], []
    for number, entry in _key_entries(_read_key_lines(path)):
        try:
            if _PEM_START.match(entry):
                identities.append(pyrage.ssh.Identity.from_buffer(entry.encode()))
            else:
                identities.append(pyrage.x25519.Identity.from_str(entry))
        except pyrage.IdentityError:
            unusable.append(f"line {number}")
    remark = "plugin and post-quantum keys, and keys with a passphrase, are not supported"
    skipped = f"; skipped {join_names(unusable)}: {remark}" if unusable else ""
    if not identities:
        raise UsageError(f"{path} has no age or SSH secret key{skipped}")
    return identities, skipped


def _key_entries(lines: dict[int, str]) -> Iterator[tuple[int, str]]:
    """Yield each entry of a key file with the number of its first line. An entry is a line or a whole PEM block."""
    remaining = iter(lines.items())
    for number, line in remaining:
        block = [line]
        if _PEM_START.match(line):
            for _, next_line in remaining:
                block.append(next_line)
                if next_line.startswith("-----END"):
                    break
            block.append("")
        yield number, "\n".join(block)


def _read_key_lines(path: Path) -> dict[int, str]:
    """Return the lines of a key file by line number, omitting blank lines and comments. Raises UsageError."""
    try:
        content = read_file(path, _MAX_KEY_FILE_BYTES)
    except FileTooLargeError as error:
        raise UsageError(f"{path} is not a key file: it is larger than 1 MiB", suggest_listing(path)) from error
    except OSError as error:
        raise UsageError(f"cannot read the keys in {path}: {error.strerror}", suggest_listing(path)) from error
    return _key_lines(decode_text(content))


def _key_lines(text: str) -> dict[int, str]:
    lines = enumerate((line.strip() for line in text.splitlines()), 1)
    return {number: line for number, line in lines if line and not line.startswith("#")}


def _import_pyrage() -> Any:
    try:
        import pyrage
    except ModuleNotFoundError as error:
        raise UsageError(
            "age needs the library pyrage, which is not installed. Installing it may need a Rust compiler. "
            "If you do not use pipx, run `pip install pyrage`",
            suggest_external("pipx", "inject", "etcd-orchestrator", "pyrage"),
        ) from error
    return pyrage
