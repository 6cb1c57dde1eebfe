"""Find the segments of a WAL in the laptop's directories, and unpack a segment into memory."""

import glob
import os
import zlib
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.stores.age import decrypt_bytes, require_identity
from orchestrator.core.backups.wal_archive import ARCHIVE_DIRECTORY
from orchestrator.core.backups.wal_pieces import PIECES_DIRECTORY, Piece
from orchestrator.core.hosts.queries import decompress_output
from orchestrator.core.replay.sources import TAIL_BYTES, WalPlace, WalSource, archive_sources, list_segments
from orchestrator.errors import UsageError
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.wal import WalError, length_without_zeros
from orchestrator.etcd.wal_reader import (
    MAX_SEGMENT_BYTES,
    WalOwner,
    read_last_position,
    read_owner,
)

_GZIP_WINDOW = 16 + zlib.MAX_WBITS


def find_local_sources(directory: Path) -> list[WalSource]:
    """Return the WALs in a directory: a WAL directory, etcd's data directory, or a directory of scheduled backups.

    Raises UsageError if there is none.
    """
    try:
        os.listdir(directory)  # noqa: PTH208 - `glob` would hide the error
        candidates = (
            directory,
            directory / "wal",
            directory / "member/wal",
            *directory.glob("*/"),
            *directory.glob("wal/*/"),
        )
        found = {source.directory: source for path in dict.fromkeys(candidates) if (source := _read_source(path))}
        found |= {source.directory: source for source in _find_series_with_pieces(directory)}
        sources = list(found.values())
    except OSError as error:
        raise UsageError(f"cannot read the WAL in {directory}: {error.strerror}", suggest_listing(directory)) from error
    if not sources:
        raise UsageError(f"{directory} has no segments of etcd's WAL (*.wal)", suggest_listing(directory))
    return sources


def _find_series_with_pieces(directory: Path) -> list[WalSource]:
    """Look for pieces in a directory of backups, in its archive, or beside one series of an archive."""
    places = ((directory / ARCHIVE_DIRECTORY, "*"), (directory, "*"), (directory.parent, glob.escape(directory.name)))
    for archive, pattern in places:
        names = []
        for series in archive.glob(f"{PIECES_DIRECTORY}/{pattern}/"):
            closed = [path.name for path in (archive / series.name).glob("*.wal.gz*")]
            names += [f"{series.name}/{file}" for file in closed]
            replaced = {file.partition(".")[0] for file in sorted(closed)[:-1]}  # the last may be cut short
            for segment in series.glob("*/"):
                if segment.name not in replaced:  # a copy may have a year of those
                    names += [path.relative_to(archive).as_posix() for path in segment.iterdir()]
        if names:
            return archive_sources("", str(archive), names)
    return []


def _read_source(directory: Path) -> WalSource | None:
    segments = list_segments(path.name for path in directory.glob("*.wal*"))
    if not segments:
        return None
    if not segments[-1].file.endswith(".wal"):
        return WalSource("", str(directory), WalPlace.ARCHIVE, segments)
    last = directory / segments[-1].file
    owner, end = _read_owner_and_end(last)
    if end is None:  # etcd may have written to the segment while it was read
        owner, end = _read_owner_and_end(last)
    source = WalSource("", str(directory), WalPlace.LIVE, segments, owner, end, int(last.stat().st_mtime))
    return replace(source, kind=WalPlace.KEPT) if source.kept_by else source


def _read_owner_and_end(segment: Path) -> tuple[WalOwner | None, tuple[int, int] | None]:
    content = read_segment_file(segment)
    end = length_without_zeros(memoryview(content))
    tail = content[max(0, end - TAIL_BYTES) // 8 * 8 : end] + bytes(8)  # the last frame may end with zeros
    return read_owner(content[:256]), read_last_position(tail)


def read_segment_file(path: Path, head_bytes: int | None = None) -> bytes:
    """Read a segment file, up to one byte past the size limit so that an oversized file is detected. Raises OSError."""
    with path.open("rb") as file:
        return file.read(min(path.stat().st_size, head_bytes or MAX_SEGMENT_BYTES + 1))


def unpack_segment(stored: bytes, name: str, identity: Path | None = None) -> memoryview:
    """Decrypt and decompress a segment as needed. Raises WalError, or UsageError if the secret key is missing."""
    if len(stored) > MAX_SEGMENT_BYTES:  # the read was cut short, which would be mistaken for a torn last write
        raise WalError(f"it has more than {MAX_SEGMENT_BYTES >> 20} MiB")
    stored = _decrypt(stored, name, identity)
    if not stored.startswith(b"\x1f\x8b"):
        return memoryview(stored)
    content = bytearray()
    try:
        for piece in decompress_output(memoryview(stored), MAX_SEGMENT_BYTES):
            content += piece
    except ResponseError as error:
        raise WalError(str(error)) from error
    return memoryview(content).toreadonly()


def unpack_piece(stored: bytes, piece: Piece, path: str, identity: Path | None) -> bytes:
    """Like ``unpack_segment``, but only a whole file is accepted: its end would pass for the end of the WAL."""
    if len(stored) != piece.size_bytes:
        raise WalError(f"it has {len(stored)} bytes instead of {piece.size_bytes}")
    decompressor = zlib.decompressobj(_GZIP_WINDOW)
    try:
        content = decompressor.decompress(_decrypt(stored, path, identity), MAX_SEGMENT_BYTES)
    except zlib.error as error:
        raise WalError("its compressed content is damaged") from error
    if not decompressor.eof:
        raise WalError("its compressed content is damaged")
    return content


def _decrypt(stored: bytes, name: str, identity: Path | None) -> bytes:
    if not name.endswith(".age"):
        return stored
    try:
        return decrypt_bytes(stored, require_identity(identity, name), name)
    except OSError as error:
        raise WalError("its encrypted content is damaged") from error
