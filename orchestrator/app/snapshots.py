"""The one way from what the operator has typed to a snapshot that a command can read."""

from __future__ import annotations

import os
import posixpath
import shutil
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from orchestrator.adapters.stores.age import require_identity
from orchestrator.adapters.stores.codec import decrypt, unpack
from orchestrator.adapters.stores.directory import LocalSnapshot
from orchestrator.adapters.stores.file_type import STDIN, is_encrypted, is_readable_in_place
from orchestrator.adapters.stores.spool import Spool, cannot_write_error, create_private_file
from orchestrator.app.replay.histories import find_latest_time
from orchestrator.app.replay.kinds import resolve_point
from orchestrator.app.replay.snapshot import Confirmation, ReplayRequest, replay_snapshot
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import LAPTOP, ReadableSnapshot, errors_with_original_name
from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import locate_snapshot
from orchestrator.app.sources.checksums import verify_checksum, verify_local_checksum
from orchestrator.app.sources.locations import open_remote
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
    parse_snapshot,
)
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtRevision, BeforeDeletion, Point, parse_point
from orchestrator.core.replay.timeline import OutOfReachError
from orchestrator.errors import RefusedError, UsageError, suggest_retry


@dataclass(frozen=True, slots=True)
class SnapshotRequest:
    """The snapshot that the operator means. ``typed`` is the argument that ``location`` was parsed from."""

    location: Location | NewestInDirectory | LatestScheduled
    identity: Path | None = None
    replay: ReplayRequest | None = None
    typed: str = ""

    @classmethod
    def parse(
        cls,
        typed: str,
        identity: Path | None,
        at: str = "",
        wal: Sequence[Path] | None = None,
        *,
        namespaces: Sequence[str] = (),
        overrides: Collection[str] | None = None,
        confirmation: Confirmation = Confirmation.SKIP,
        etcd: Path | None = None,
    ) -> SnapshotRequest:
        if wal and not at:
            raise UsageError("--wal needs --at, which says how far to replay", suggest_retry(at="end"))
        replay = None
        if at:
            point = parse_at(at, namespaces)
            replay = ReplayRequest(point, tuple(wal or ()), confirmation, etcd, "unhashed" in (overrides or ()))
        return cls(parse_snapshot(typed), identity, replay, typed)


def parse_at(text: str, namespaces: Sequence[str]) -> Point:
    """Parse `--at`. The object of `before:KIND/NAME` is in ``namespaces``, if there is exactly one."""
    return parse_point(text, datetime.now(), namespaces[0] if len(namespaces) == 1 else "")


async def load_snapshot(request: SnapshotRequest, session: Session, keys: KeySource | None = None) -> ReadableSnapshot:
    """Locate, fetch, decrypt, decompress and roll forward. The result lasts as long as the session.

    The stored file is verified against its checksum file, and the base of a replay in full. The caller verifies the
    pages while it reads them, because that takes one pass, and because `snapshot get` must read a damaged file.
    """
    if not request.replay:
        return await _load_stored(await locate_snapshot(request.location, session), request.identity, session)
    snapshot = await _roll_forward(request, request.replay, keys or KeySource(session, None), session)
    session.cleanup.enter_context(errors_with_original_name(snapshot))
    return snapshot


async def _load_stored(location: Location, identity: Path | None, session: Session) -> ReadableSnapshot:
    snapshot = _unpack(await _fetch(location, session), str(location), identity, session)
    session.cleanup.enter_context(errors_with_original_name(snapshot))
    return snapshot


async def _fetch(location: Location, session: Session) -> ReadableSnapshot:
    """Return the file as it is stored, after a copy to the laptop unless it is a regular file here."""
    if isinstance(location, LocalLocation):
        return await _fetch_local(location, session)
    cluster = await session.cluster(needs=[location.host]) if isinstance(location, HostLocation) else None
    session.reporter.note(f"reading {location}: copied to this laptop once, and deleted afterwards")
    spool, name = session.new_spool(), posixpath.basename(str(location))
    async with open_remote(location, cluster) as stored:
        size_bytes = await stored.size_bytes()
        if reason := spool.disk_space_problem(size_bytes):
            raise UsageError(f"cannot copy {location}: {reason}; set TMPDIR to a directory on a larger disk")
        checksums = await stored.checksums()
        sha256 = await spool.receive(
            name, stored.chunks(), lambda done: session.reporter.transfer_progress(LAPTOP, done, size_bytes), size_bytes
        )
        metadata = await stored.read_metadata()
    verify_checksum(str(location), checksums, lambda: sha256, session.reporter)
    origin = location if isinstance(location, HostLocation) else None
    return ReadableSnapshot(spool.part_path(name), str(location), origin, metadata, spool=spool)


async def _fetch_local(location: LocalLocation, session: Session) -> ReadableSnapshot:
    path = Path(location.path)
    address = str(path.absolute())  # noqa: ASYNC240
    if location.path != STDIN and os.path.isfile(path):  # noqa: PTH113, ASYNC240 - never raises
        verify_local_checksum(path, session.reporter)
        return ReadableSnapshot(path, address, metadata=await LocalSnapshot(path).read_metadata())
    session.reporter.note(f"reading {location.path}")  # a pipe, which can be read only once
    spool, pipe = session.new_spool(), Path("/dev/stdin") if location.path == STDIN else path
    await spool.receive("pipe", LocalSnapshot(pipe).chunks(), lambda _: None)
    return ReadableSnapshot(spool.part_path("pipe"), address, spool=spool)


def _unpack(stored: ReadableSnapshot, name: str, identity: Path | None, session: Session) -> ReadableSnapshot:
    """Decrypt and decompress as needed. Each temporary copy is deleted as soon as the next one exists."""
    if is_readable_in_place(str(stored.path)):
        return stored
    path, spool = stored.path, stored.spool or session.new_spool()
    if is_encrypted(path):
        key = require_identity(identity, name)
        session.reporter.note(f"decrypting {name}")
        decrypt(path, spool.part_path("decrypted"), key, name)
        path = _replace_copy(path, spool.part_path("decrypted"), spool)
    if not is_readable_in_place(str(path)):
        session.reporter.note(f"decompressing {name}")
        unpack(path, spool.part_path("unpacked"), name)
        path = _replace_copy(path, spool.part_path("unpacked"), spool)
    return replace(stored, path=path, origin=None, spool=spool)  # only the laptop has the plain file


def _replace_copy(old: Path, new: Path, spool: Spool) -> Path:
    if old.parent == spool.path:
        old.unlink()
    return new


async def _roll_forward(
    request: SnapshotRequest, replay: ReplayRequest, keys: KeySource, session: Session
) -> ReadableSnapshot:
    """Replay the WAL onto the named file or, among several backups, onto the newest that is older than the point."""
    choice, is_first = BaseChoice(replay.point), True
    while True:
        location = await locate_snapshot(request.location, session, choice.pick)
        base = await _load_stored(location, request.identity, session)
        cluster = await session.cluster() if session.needs_hosts or not replay.wal_directories else session.connected
        wal = await open_wal(replay.wal_directories, request.identity, session.reporter, cluster, base.address)
        if isinstance(replay.point, BeforeDeletion):  # encryption at rest hides when a deletion began
            known = await keys.fetch()
            wal = replace(wal, decrypt=known.try_decrypt)
            replay = replace(replay, point=resolve_point(replay.point, base.path, known))
        spool = session.new_spool()
        try:
            return await replay_snapshot(base, replay, wal, spool, is_named=choice.chosen is None)
        except RefusedError as error:
            # The error suggests another `--at`, for which `latest` could select a different backup. So name the file.
            if error.next_step and not isinstance(request.location, LocalLocation):
                error.next_step = replace(error.next_step, replaced_value=(request.typed, base.address))
            choice.rule_out_chosen()
            if not (isinstance(error, OutOfReachError) and choice.has_candidate):
                raise
            if is_first and isinstance(replay.point, AtRevision | BeforeDeletion):  # cheaper than trying each backup
                choice.narrow(await find_latest_time(replay.point, wal, spool))
                if not choice.has_candidate:
                    raise
        session.reporter.note(f"{base.address} does not lead to the point: trying an older backup")
        is_first = False
        if base.spool:
            base.path.unlink()


def save_snapshot(snapshot: ReadableSnapshot, path: Path) -> None:
    """Copy a snapshot to a private file, which appears only when it is complete. Raises UsageError."""
    part = path.with_name(f"{path.name}.part")
    try:
        with snapshot.path.open("rb") as source, create_private_file(part) as file:
            shutil.copyfileobj(source, file, 1 << 20)
            file.flush()
            os.fsync(file.fileno())
        part.rename(path)
    except OSError as error:
        raise cannot_write_error(path, error) from error
    finally:
        with suppress(OSError):
            part.unlink()
