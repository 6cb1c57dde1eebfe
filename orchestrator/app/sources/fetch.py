"""Download a stored snapshot to the laptop, verify its checksum, and decrypt and decompress it."""

import hashlib
import posixpath
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.config.text_file import decode_text
from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.stores.age import require_identity
from orchestrator.adapters.stores.codec import decrypt, unpack
from orchestrator.adapters.stores.directory import LocalSnapshot
from orchestrator.adapters.stores.file_type import STDIN, is_encrypted, is_readable_in_place
from orchestrator.adapters.stores.spool import Spool
from orchestrator.adapters.user_file import read_file
from orchestrator.app.session.local_snapshot import LAPTOP, ReadableSnapshot, errors_with_original_name
from orchestrator.app.session.session import Session
from orchestrator.app.sources.locations import open_remote
from orchestrator.core.backups.catalog import (
    CHECKSUM_SUFFIX,
    MAX_CHECKSUM_BYTES,
    describe_stored_backup,
    recorded_checksums,
    stored_file_mismatch_error,
)
from orchestrator.core.backups.locations import (
    HostLocation,
    LocalLocation,
    Location,
)
from orchestrator.core.text import printable
from orchestrator.errors import RefusedError, UsageError
from orchestrator.ports import Reporter
lazy from orchestrator.app.session.sudo_log import warn_of_sudo_log  # a local file needs nothing about hosts


async def load_stored(location: Location, identity: Path | None, session: Session) -> ReadableSnapshot:
    if not isinstance(location, LocalLocation) and str(location).endswith(".age"):  # before the download
        require_identity(identity, str(location))
    snapshot = _unpack(await _fetch(location, session), str(location), identity, session)
    session.cleanup.enter_context(errors_with_original_name(snapshot))
    return snapshot


async def _fetch(location: Location, session: Session) -> ReadableSnapshot:
    """Return the file as it is stored. Anything but a regular local file is first copied to the laptop."""
    if isinstance(location, LocalLocation):
        return await _fetch_local(location, session)
    cluster = await session.cluster(needs=[location.host]) if isinstance(location, HostLocation) else None
    session.reporter.note(f"reading {location}: copied to this laptop once, and deleted afterwards")
    spool, name = session.new_spool(), posixpath.basename(str(location))
    async with open_remote(location, cluster) as stored:
        if cluster and isinstance(location, HostLocation):
            await warn_of_sudo_log(cluster, location.host)
        size_bytes = await stored.size_bytes()
        if reason := spool.disk_space_problem(size_bytes):
            raise UsageError(f"cannot copy {location}: {reason}; set TMPDIR to a directory on a larger disk")
        checksums = await stored.checksums()
        await spool.receive(
            name, stored.chunks(), lambda done: session.reporter.transfer_progress(LAPTOP, done, size_bytes), size_bytes
        )
        metadata = await stored.read_metadata()
    verify_checksum(str(location), checksums, spool.part_path(name), session.reporter)
    origin = location if isinstance(location, HostLocation) else None
    if origin and cluster and cluster.inventory.host(origin.host) in cluster.inventory.left_out:
        origin = None  # that host takes no part in a run, so it cannot forward the file
    return ReadableSnapshot(spool.part_path(name), str(location), origin, metadata, spool=spool)


async def _fetch_local(location: LocalLocation, session: Session) -> ReadableSnapshot:
    path = Path(location.path)
    address = str(path.absolute())  # noqa: ASYNC240
    if location.path != STDIN and path.is_file():  # noqa: ASYNC240
        verify_local_checksum(path, session.reporter)
        return ReadableSnapshot(path, address, metadata=await LocalSnapshot(path).read_metadata())
    session.reporter.note(f"reading {location.path}")  # a pipe, which can be read only once
    spool, pipe = session.new_spool(), Path("/dev/stdin") if location.path == STDIN else path
    await spool.receive("pipe", LocalSnapshot(pipe).chunks(), lambda _: None)
    return ReadableSnapshot(spool.part_path("pipe"), address, spool=spool)


def _unpack(stored: ReadableSnapshot, name: str, identity: Path | None, session: Session) -> ReadableSnapshot:
    """Decrypt and decompress as needed. Each temporary copy is deleted as soon as the next one exists."""
    if is_readable_in_place(str(stored.path), name):
        return stored
    path, spool = stored.path, stored.spool or session.new_spool()
    if is_encrypted(path):
        try:
            key = require_identity(identity, name)
            session.reporter.note(f"decrypting {name}")
            decrypt(path, spool.part_path("decrypted"), key, name)
        except UsageError:  # a wrong key and a damaged list of recipients look the same
            verify_against_metadata(path, stored.metadata, name)
            raise
        path = _replace_copy(path, spool.part_path("decrypted"), spool)
    if not is_readable_in_place(str(path), name):
        session.reporter.note(f"decompressing {name}")
        for member in unpack(path, spool.part_path("unpacked"), name):
            with session.reporter.suspended():
                print_warning(stderr_console(), f"{name} may contain another snapshot: {member}")
        path = _replace_copy(path, spool.part_path("unpacked"), spool)
    return replace(stored, path=path, origin=None, spool=spool)  # only the laptop has the plain file


def _replace_copy(old: Path, new: Path, spool: Spool) -> Path:
    if old.parent == spool.path:
        old.unlink()
    return new


def verify_checksum(address: str, content: bytes | None, path: Path, reporter: Reporter) -> None:
    """Raise RefusedError if a snapshot's sha256 differs from the one in its checksum file.

    ``address`` is the snapshot's location, and ``path`` is its copy on the laptop. ``content`` is the content of the
    checksum file, or None if there is no such file. If the checksum file has no entry for the snapshot, only a warning
    is printed.
    """
    if content is None:
        return
    checksum_file = f"{address}{CHECKSUM_SUFFIX}"
    recorded = recorded_checksums(decode_text(content), posixpath.basename(address))
    if not recorded:
        with reporter.suspended():  # warn even with --quiet, because the operator relies on this check
            warning = f"not checked: cannot read the snapshot's sha256 in {printable(checksum_file)}"
            print_warning(stderr_console(), warning)
        return
    if (actual := _hash_file(path)) not in recorded:
        raise RefusedError(
            f"{address} does not match its checksum file: its sha256 is {actual}, "
            f"but {checksum_file} has {min(recorded)}; "
            "copy the snapshot again, or remove the checksum file if it is out of date"
        )
    reporter.note(f"the sha256 matches {checksum_file}")


def verify_local_checksum(path: Path, reporter: Reporter) -> None:
    """Verify a file on the laptop, if it has a checksum file. Raises RefusedError or UsageError."""
    content = _read_checksum_file(Path(f"{path}{CHECKSUM_SUFFIX}"))
    verify_checksum(str(path), content, path, reporter)


def verify_against_metadata(path: Path, metadata: bytes, address: str) -> None:
    """Raise RefusedError if the backup's metadata records another sha256 for the stored file."""
    backup = describe_stored_backup(posixpath.basename(address), 0, metadata)
    if backup.metadata and (error := stored_file_mismatch_error(backup, address, _hash_file(path))):
        raise error


def _hash_file(path: Path) -> str:
    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise UsageError(f"cannot read the snapshot {path}: {error.strerror}") from error


def _read_checksum_file(path: Path) -> bytes | None:
    """Return the content of a checksum file, None if there is no such file, or empty bytes if it is unreadable."""
    if not path.is_file():
        return None
    try:
        return read_file(path, MAX_CHECKSUM_BYTES)
    except OSError:
        return b""
