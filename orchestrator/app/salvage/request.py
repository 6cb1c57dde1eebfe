"""The options of `salvage`."""

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.file_status import exists, is_file
from orchestrator.app.session.ids import cluster_directory, new_run_id
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.replay.sources import WalPlace, WalSource, is_within
from orchestrator.errors import UsageError


def salvage_directory() -> Path:
    """Return where `--salvage` keeps its files, which have every Secret. The working directory may be a Git clone."""
    return cluster_directory("salvage")


def new_salvage_path() -> Path:
    """Return a name that differs even for two clusters in the same second."""
    return salvage_directory() / f"salvaged-{new_run_id(SystemClock())}.db"


@dataclass(frozen=True, slots=True)
class SalvageRequest:
    """Where to write the salvaged snapshot.

    Attributes:
        backup: A backup, or a directory of them, to consider besides the scheduled ones.
        only_host: Restricts the choice to one master.
        directory: The data on that master whose history is wanted, instead of the member's own.
        etcd: A binary to upload and use there.
        includes_member: Whether ``directory`` holds the member's own data, whose WAL may be on another disk.
        kept_by: The run whose set-aside data is wanted, on all masters.
    """

    path: Path
    backup: SnapshotRequest | None = None
    only_host: str = ""
    directory: str = ""
    etcd: Path | None = None
    identity: Path | None = None
    allow_unhashed: bool = False
    includes_member: bool = False
    kept_by: str = ""

    def __post_init__(self) -> None:
        if self.path.suffix != ".db":
            raise UsageError(f"the file name must end in .db: {self.path}")
        if exists(self.path):
            raise UsageError(f"{self.path} already exists: choose another name")
        if self.etcd and not is_file(self.etcd):
            raise UsageError(f"--etcd {self.etcd} is not a file")
        if self.directory and not (self.only_host and is_host_path(self.directory)):
            raise UsageError(
                f"--from needs a master, or a master and an absolute path: {self.only_host}:{self.directory}"
            )

    def only_from(self, typed: str) -> SalvageRequest:
        """Apply the value of `--from`."""
        host, _, directory = typed.partition(":")
        return replace(self, only_host=host, directory=directory.rstrip("/"))

    def wants(self, source: WalSource) -> bool:
        """Return whether this WAL defines the wanted history."""
        if self.kept_by:
            return source.kept_by == self.kept_by
        if self.includes_member and source.kind is WalPlace.LIVE:
            return True
        if self.directory:
            return is_within(source.directory, self.directory)
        return source.kind is WalPlace.LIVE


def narrow_source(source: SnapshotRequest | SalvageRequest, only: str | None) -> SnapshotRequest | SalvageRequest:
    """Apply the `--from` of a restore."""
    if not only:
        return source
    if isinstance(source, SnapshotRequest):
        raise UsageError("--from chooses the data of --salvage, and does not work without it")
    return source.only_from(only)
