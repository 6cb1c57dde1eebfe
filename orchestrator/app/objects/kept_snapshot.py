"""Keep what `recover` has read from the members' history, because etcd compacts that within minutes."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.ids import cluster_directory
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import save_snapshot
from orchestrator.errors import Change, OrchestratorError, UsageError


@dataclass(frozen=True)
class Perishable:
    """A temporary file, and where to keep it. ``is_of_moment`` is false if it has the history around an undo."""

    path: Path
    target: Path
    is_of_moment: bool = True

    @classmethod
    def of(cls, path: Path, cluster: str, deletion: str, kube_system: bytes, *, is_of_moment: bool) -> Perishable:
        """Name it after the deletion's revisions and the cluster's identity, so that a second run finds it."""
        name = f"{cluster}-{sha256(deletion.encode() + kube_system).hexdigest()[:12]}.db"
        return cls(path, cluster_directory("recover") / name, is_of_moment)

    @property
    def options(self) -> dict[str, Change]:
        """The options with which `recover` reads the kept file."""
        return {"snapshot": str(self.target)} | ({"at": None, "wal": None} if self.is_of_moment else {})

    @cached_property
    def best(self) -> Path:
        """An earlier run's file may be from before a compaction, and this run may have read more of the WAL."""
        if self.is_of_moment and self.target.exists() and _value_bytes(self.path) > _value_bytes(self.target):
            return self.path
        return self.target if self.target.exists() else self.path

    def keep(self, session: Session) -> bool:
        try:
            if self.best != self.target:
                self.target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                save_snapshot(ReadableSnapshot(self.path, ""), self.target)
        except (OSError, UsageError) as error:
            session.warn(f"the deleted objects could not be saved, and etcd may discard them within minutes: {error}")
            return False
        return True

    def advise(self, error: OrchestratorError) -> None:
        """Let the error's `recover` command read the kept file."""
        step = error.next_step
        if step and (step.kind == "again" or step.command == "recover"):
            error.next_step = step.with_options(**self.options)


def _value_bytes(path: Path) -> int:
    """Measure how complete a reconstruction is, in which a lost value is empty."""
    keys = open_snapshot(path).keys
    return sum(keys.ends) - sum(keys.starts)
