"""Compress and encrypt backups, and extract snapshots from compressed, encrypted or archived files."""

import bz2
import errno
import gzip
import hashlib
import io
import lzma
import os
import shutil
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from compression import zstd
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.bounded_archives import walk_tar, walk_zip
from orchestrator.adapters.stores.file_type import (
    BZIP2,
    GZIP,
    HEAD_BYTES,
    TAR,
    TAR_MAGIC_OFFSET,
    XZ,
    ZIP,
    ZSTANDARD,
    ZSTANDARD_SKIPPABLE,
    needs_unpacking,
)
from orchestrator.adapters.stores.skipped_content import LINK, Layer, SkippedContent, SkippedMember, detect_content_type
from orchestrator.adapters.stores.spool import cannot_write_error, create_private_file
from orchestrator.core.backups.catalog import EncodedFile, FileFingerprint
from orchestrator.core.backups.foreign import ListedFile, Skipped, SnapshotLikelihood
from orchestrator.errors import OrchestratorError, RefusedError, UsageError
from orchestrator.etcd.bbolt import read_metas
from orchestrator.etcd.snapshot import SAVE_AGAIN
from orchestrator.reasons import InvalidValueError, reason_for

_DECOMPRESSORS: dict[bytes, tuple[str, Callable[[Any], Any]]] = {
    GZIP: ("gzip", lambda file: gzip.GzipFile(fileobj=file, mode="rb")),
    **dict.fromkeys((ZSTANDARD, *ZSTANDARD_SKIPPABLE), ("zstd", zstd.ZstdFile)),
    BZIP2: ("bzip2", bz2.BZ2File),
    XZ: ("xz", lzma.LZMAFile),
}
_CHUNK_BYTES = 1 << 20
_HEADER_BUFFER_BYTES = 8 << 10
"""A walk through an archive skips from header to header, and would read Python's default of 128 KiB at each."""
_MAX_UNPACKED_BYTES = 64 << 30
"""The size limit for an unpacked snapshot. etcd advises against databases above 8 GiB."""
_MAX_NESTING = 8
"""The limit for nested archives and compression layers, because a crafted archive can contain itself."""
_MAX_PADDING_BYTES = 16 << 20
COMPRESSORS: dict[str, tuple[str, Callable[[IO[bytes]], Any]]] = {
    "zstd": (".zst", lambda file: zstd.ZstdFile(file, "w", options={zstd.CompressionParameter.checksum_flag: 1})),
    "gzip": (".gz", lambda file: gzip.GzipFile(fileobj=file, mode="wb", filename="", compresslevel=6)),
}
"""For each supported compression: the file name suffix, and a function that wraps an output file."""
UNPACK_ERRORS = (
    *(EOFError, OSError, zlib.error, lzma.LZMAError, zstd.ZstdError, tarfile.TarError, zipfile.BadZipFile),
    *(RuntimeError, ValueError, OverflowError),  # from zipfile (password, unsupported feature) and from tarfile
)


@dataclass(frozen=True, slots=True)
class CodecOptions:
    """How to compress and encrypt a backup before it is stored.

    Attributes:
        compression: A key of ``COMPRESSORS``, or empty for no compression.
        recipients: The result of ``age.read_recipients``, or empty for no encryption.
    """

    compression: str = ""
    recipients: tuple[Any, ...] = ()


def make_codec_options(compression: str, recipients: Iterable[str]) -> CodecOptions:
    """Validate the operator's choice of compression and load the age recipients. Raises UsageError."""
    if compression and compression not in COMPRESSORS:
        raise UsageError(f"unknown compression {compression!r} (expected {' or '.join(COMPRESSORS)})")
    return CodecOptions(compression, age.read_recipients(recipients))


def compress_and_encrypt(part: Path, options: CodecOptions) -> EncodedFile:
    """Compress and then encrypt the file ``part`` in place. ``options`` may turn off either operation.

    Return the size, sha256 and file name suffix of the result. Raises UsageError.
    """
    temporary, suffix = part.with_name(f"{part.name}.packing"), ""
    try:
        if options.compression:
            suffix, opener = COMPRESSORS[options.compression]
            with part.open("rb") as source, create_private_file(temporary) as file, opener(file) as compressor:
                shutil.copyfileobj(source, compressor, _CHUNK_BYTES)
            temporary.replace(part)
        if options.recipients:
            create_private_file(temporary).close()
            age.encrypt(part, temporary, options.recipients)
            temporary.replace(part)
            suffix += ".age"
        with part.open("rb") as file:
            os.fsync(file.fileno())
            sha256 = hashlib.file_digest(file, "sha256").hexdigest()
            return EncodedFile(size_bytes=file.tell(), sha256=sha256, ending=suffix)
    except OSError as error:
        raise cannot_write_error(part, error) from error
    finally:
        temporary.unlink(missing_ok=True)


def write_encrypted(content: bytes, target: Path, recipients: Sequence[Any]) -> FileFingerprint:
    """Encrypt bytes into a new file that only its owner can read, and return its size and sha256.

    Raises UsageError.
    """
    try:
        create_private_file(target).close()
        age.encrypt_bytes(content, target, recipients)
        with target.open("rb") as file:
            os.fsync(file.fileno())
            sha256 = hashlib.file_digest(file, "sha256").hexdigest()
            return FileFingerprint(size_bytes=file.tell(), sha256=sha256)
    except OSError as error:
        raise cannot_write_error(target, error) from error


def decrypt(source: Path, target: Path, identity: Path, name: str) -> None:
    """Decrypt ``source`` into the private file ``target``, with a secret key from the file ``identity``.

    ``name`` identifies the source in error messages. Raises RefusedError if it is damaged, or UsageError.
    """
    try:
        create_private_file(target).close()
        age.decrypt(source, target, identity, name)
    except OSError as error:
        raise _explain(error, target, f"{name} is damaged, and cannot be decrypted") from error


def unpack(source: Path, target: Path, name: str) -> list[SkippedMember]:
    """Extract the snapshot in ``source`` to ``target``. The source must contain exactly one snapshot.

    Return the unreadable members that may be snapshots too.
    ``name`` identifies the source in error messages. Raises RefusedError if it is damaged, or UsageError.
    """
    skipped = SkippedContent(name)
    try:
        with source.open("rb", buffering=_HEADER_BUFFER_BYTES) as file:
            snapshot_count = 0
            for member_name, snapshot in _find_snapshots(file, skipped):
                snapshot_count += 1
                if snapshot_count > 1:
                    raise UsageError(
                        f"{name} contains several snapshots, such as {member_name}: extract one, and pass that file"
                    )
                _write_snapshot(snapshot, target, name)
            if not snapshot_count:
                raise _no_snapshot_error(source, skipped)
    except UNPACK_ERRORS as error:
        raise _explain(error, target, f"{name} cannot be unpacked") from error
    return skipped.possible_snapshots


def open_decompressed(file: IO[bytes]) -> Any:
    """Return a stream of the file's content, whether it is compressed or not."""
    head = file.read(HEAD_BYTES)
    file.seek(0)
    for magic, (_, decompressor) in _DECOMPRESSORS.items():
        if head.startswith(magic):
            return decompressor(file)
    return file


def _no_snapshot_error(source: Path, skipped: SkippedContent) -> RefusedError:
    if not skipped.possible_snapshots:
        return RefusedError("\n  ".join((f"{skipped.name} contains no etcd snapshot:", *skipped.lines())))
    advice, next_step = skipped.possible_snapshots[0].remedy(source, skipped.name)
    heading = f"{skipped.name} may contain a snapshot, but cannot be read as it is:"
    return RefusedError("\n  ".join((heading, *skipped.lines(), *advice)), next_step)


def skip_by_content(file: ListedFile, head: bytes) -> Skipped | None:
    """Return why a file that starts with these bytes is skipped, or None if it is or contains a snapshot."""
    if head.startswith(age.MAGIC_PREFIXES):
        return Skipped(
            file.name, "encrypted with age: specify the file, and add --identity", SnapshotLikelihood.UNDECIDED
        )
    skipped = SkippedContent(file.name)
    is_damaged = False
    try:
        if any(_find_snapshots(io.BytesIO(head), skipped)):
            return None
    except UNPACK_ERRORS:
        is_damaged = True
    members = [str(member) for member in skipped.possible_snapshots[:1]]
    if needs_unpacking(head) and len(head) < file.size_bytes:
        reason = "; ".join((*members, "only its start was read: specify the file to read all of it"))
        return Skipped(file.name, reason, SnapshotLikelihood.UNDECIDED)
    if members:
        return Skipped(file.name, members[0], SnapshotLikelihood.UNREADABLE)
    if is_damaged:
        return Skipped(file.name, "cannot be unpacked", SnapshotLikelihood.UNDECIDED)
    return Skipped(file.name, "no etcd snapshot in it")


def _explain(error: Exception, target: Path, context: str) -> OrchestratorError:
    """Blame a system error on writing ``target``, and any other error on the source."""
    # A damaged offset makes zipfile seek to before the file's start, which fails with EINVAL.
    if isinstance(error, OSError) and error.errno and error.errno != errno.EINVAL:
        return cannot_write_error(target, error)
    if isinstance(error, RuntimeError):  # from zipfile, whose headers have no checksum
        reason = "it is damaged, or needs a password or an unsupported method"
        return RefusedError(f"{context}: {reason}; try to extract the snapshot yourself")
    return RefusedError(f"{context}: {reason_for(error, 'its data is incomplete or invalid')}; {SAVE_AGAIN}")


def _find_snapshots(
    file: IO[bytes], skipped: SkippedContent, layers: tuple[Layer, ...] = ()
) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the name and stream of every snapshot in a file, searching through nested archives and compressed layers.

    The name is the snapshot's path in the outermost archive, or empty if there is no archive.
    """
    if len(layers) > _MAX_NESTING:
        raise InvalidValueError(f"it has more than {_MAX_NESTING} nested layers")
    head = file.read(HEAD_BYTES)
    file.seek(0)
    for magic, (program, decompressor) in _DECOMPRESSORS.items():
        if head.startswith(magic):
            with decompressor(file) as decompressed:
                has_snapshot = False
                for found in _find_snapshots(decompressed, skipped, (*layers, Layer(program))):
                    has_snapshot = True
                    yield found
                if has_snapshot:  # tarfile stops before the padding, and the checksum is verified only after that
                    decompressed.read(_MAX_PADDING_BYTES)
            return
    if head.startswith(ZIP):
        for name, member in walk_zip(file):
            if not name.endswith("/"):
                yield from _find_in_member(name, member, skipped, (*layers, Layer("unzip", name)))
    elif head[TAR_MAGIC_OFFSET:].startswith(TAR):
        for entry, content in walk_tar(file):
            inner = (*layers, Layer("tar", entry.name))
            if content:
                yield from _find_in_member(entry.name, content, skipped, inner)
            elif entry.issym():
                skipped.add(SkippedMember(LINK, inner))
    elif any(read_metas(memoryview(head))):
        yield "", file
    else:
        names = [skipped.name, *(layer.member for layer in layers if layer.member)]
        skipped.add(SkippedMember(detect_content_type(head, names[-1]), layers), len(head))


def _find_in_member(
    name: str, member: IO[bytes], skipped: SkippedContent, layers: tuple[Layer, ...]
) -> Iterator[tuple[str, IO[bytes]]]:
    if ".." in name.replace("\\", "/").split("/"):
        raise InvalidValueError(f"the path {name!r} points outside the archive")
    for _, snapshot in _find_snapshots(member, skipped, layers):
        yield name, snapshot


def _write_snapshot(snapshot: IO[bytes], target: Path, name: str) -> None:
    remaining_bytes = _MAX_UNPACKED_BYTES
    with create_private_file(target) as file:
        while chunk := snapshot.read(min(remaining_bytes + 1, _CHUNK_BYTES)):
            remaining_bytes -= len(chunk)
            if remaining_bytes < 0:
                raise RefusedError(
                    f"{name} unpacks to more than {_MAX_UNPACKED_BYTES >> 30} GiB: a snapshot is never that large"
                )
            file.write(chunk)
