"""Turn the operator's snapshot argument into a readable snapshot. Every command uses this module for that."""

import shutil
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from orchestrator.adapters.stores.atomic_file import atomic_file
from orchestrator.adapters.stores.spool import cannot_write_error
from orchestrator.app.replay.request import Confirmation, ReplayRequest
from orchestrator.app.session.local_snapshot import ReadableSnapshot, errors_with_original_name
from orchestrator.app.session.session import Session
from orchestrator.app.sources.fetch import load_stored
from orchestrator.app.sources.locate import locate_snapshot
from orchestrator.core.backups.locations import (
    LatestScheduled,
    Location,
    NewestInDirectory,
    parse_snapshot,
)
from orchestrator.core.model.check_name import Check
from orchestrator.core.replay.point import Point, parse_point
from orchestrator.errors import UsageError, suggest_command
lazy from orchestrator.app.replay.roll_forward import roll_forward
lazy from orchestrator.app.session.encryption_keys import KeySource


@dataclass(frozen=True, slots=True)
class SnapshotRequest:
    """The snapshot that the operator requested. ``typed`` is the argument that ``location`` was parsed from."""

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
        wal: Sequence[str] | None = None,
        *,
        namespaces: Sequence[str] = (),
        overrides: Collection[str] | None = None,
        confirmation: Confirmation = Confirmation.SKIP,
        etcd: Path | None = None,
    ) -> SnapshotRequest:
        if wal and not at:
            raise UsageError(
                "--wal needs --at, which says how far to replay: a revision, a time, end or before:KIND/NAME",
                suggest_command("changes"),
            )
        replay = None
        if at:
            point = parse_at(at, namespaces)
            replay = ReplayRequest(point, tuple(wal or ()), confirmation, etcd, Check.UNHASHED in (overrides or ()))
        return cls(parse_snapshot(typed), identity, replay, typed)


def parse_at(text: str, namespaces: Sequence[str]) -> Point:
    """Parse `--at`. The object of `before:KIND/NAME` is in ``namespaces``, if there is exactly one."""
    return parse_point(text, datetime.now(), namespaces[0] if len(namespaces) == 1 else "")


async def load_snapshot(request: SnapshotRequest, session: Session, keys: KeySource | None = None) -> ReadableSnapshot:
    """Locate, fetch, decrypt, decompress and roll forward a snapshot. It is valid until the session ends.

    The stored file is verified against its checksum file, and the base of a replay in full. The caller verifies the
    pages while it reads them, because that takes one pass, and because `snapshot get` must read a damaged file.
    """
    if not request.replay:
        return await load_stored(await locate_snapshot(request.location, session), request.identity, session)

    snapshot = await roll_forward(request.location, request.typed, request.identity, request.replay, keys, session)
    session.cleanup.enter_context(errors_with_original_name(snapshot))
    return snapshot


def save_snapshot(snapshot: ReadableSnapshot, path: Path) -> None:
    """Copy a snapshot to a private file, which appears only when it is complete. Raises UsageError."""
    try:
        with snapshot.path.open("rb") as source, atomic_file(path) as file:
            shutil.copyfileobj(source, file, 1 << 20)
    except OSError as error:
        raise cannot_write_error(path, error) from error
