"""Keep what `recover` has read from the members' history, because etcd compacts that within minutes.

A record beside each kept file lists what it is still needed for. A file without a readable record is never deleted.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256
from pathlib import Path

from orchestrator.adapters.file_status import exists
from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import create_private_file
from orchestrator.adapters.user_file import MAX_GENERATED_BYTES, read_file
from orchestrator.app.objects.reading import decode_objects
from orchestrator.app.session.ids import cluster_directory
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import save_snapshot
from orchestrator.core.objects.unrecovered import Unrecovered, worth_recovering
from orchestrator.errors import Change, OrchestratorError, UsageError
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey, api_resource
from orchestrator.kubernetes.store import ObjectQuery, ObjectStore

_RECORD_FORMAT = 1


class _Record(Frozen):
    """The stored form of ``Unrecovered``."""

    format: int = _RECORD_FORMAT
    objects: tuple[ObjectKey, ...]
    recovered: tuple[ObjectKey, ...]
    commands: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class KeptSnapshot:
    path: Path

    @classmethod
    def named(cls, typed: str) -> KeptSnapshot | None:
        """Return the kept file that `--snapshot` refers to, as in the commands that `recover` prints."""
        path = Path(typed)
        # The operator's copy under another suffix would share the original's record.
        if path.suffix != ".db" or path.parent.resolve() != _directory().resolve():
            return None
        return cls(path)

    @property
    def _record_path(self) -> Path:
        return self.path.with_suffix(".unrecovered")

    def read_record(self) -> Unrecovered | None:
        try:
            content = read_file(self._record_path, MAX_GENERATED_BYTES)
            record = validate_stored(_Record, load_stored(content, _RECORD_FORMAT))
        except OSError, FormatError:
            return None
        return Unrecovered(frozenset(record.objects), frozenset(record.recovered), frozenset(record.commands))

    def write_record(self, unrecovered: Unrecovered) -> None:
        """Replace the record. Raises OSError, and then leaves none, or an unreadable one."""
        record = _Record(
            objects=tuple(sorted(unrecovered.objects)),
            recovered=tuple(sorted(unrecovered.recovered)),
            commands=tuple(sorted(unrecovered.commands)),
        )
        with create_private_file(self._record_path) as file:
            file.write(record.model_dump_json().encode())

    def delete(self) -> None:
        self.path.unlink()
        self._record_path.unlink()


@dataclass(frozen=True)
class Perishable:
    """A temporary file, and where to keep it.

    Attributes:
        find_affected: Given the namespaces of the recovery, returns what the accident has hit, selected or not.
        is_of_moment: False if the file has the history around an undo.
    """

    path: Path
    target: Path
    find_affected: Callable[[Collection[str] | None], Collection[ObjectKey]]
    is_of_moment: bool = True

    @property
    def options(self) -> dict[str, Change]:
        """The options with which `recover` reads the kept file."""
        return {"snapshot": str(self.target)} | ({"at": None, "wal": None} if self.is_of_moment else {})

    @cached_property
    def best(self) -> Path:
        """An earlier run's file may be from before a compaction, and this run may have read more of the WAL."""
        if self.is_of_moment and exists(self.target) and _value_bytes(self.path) > _value_bytes(self.target):
            return self.path
        return self.target if exists(self.target) else self.path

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


def kept_path(cluster: str, deletion: str, kube_system: bytes) -> Path:
    """Name the file after the deletion's revisions and the cluster's identity, so that a second run finds it."""
    return _directory() / f"{cluster}-{sha256(deletion.encode() + kube_system).hexdigest()[:12]}.db"


def find_deleted(
    earlier: Path, present: Path, keys: EncryptionKeys, namespaces: Collection[str] | None
) -> set[ObjectKey]:
    """Return the objects that only the earlier snapshot has, and that someone may want back."""
    before = ObjectStore(open_snapshot(earlier).keys)
    deleted = before.object_keys() - ObjectStore(open_snapshot(present).keys).object_keys()
    served = {key for key in deleted if api_resource(key.resource) and key.resource not in NOT_SERVED}
    directories = {ObjectQuery(key.resource, key.namespace) for key in served}
    stored = [entry for entry in before.find(*directories) if entry.key in served and entry.value]
    decoded = decode_objects(stored, keys, secrets=False)
    return worth_recovering({one.key: {"metadata": {}} if one.fault else one.value for one in decoded}, namespaces)


def _directory() -> Path:
    return cluster_directory("recover")


def _value_bytes(path: Path) -> int:
    """Measure how complete a reconstruction is, in which a lost value is empty."""
    keys = open_snapshot(path).keys
    return sum(keys.ends) - sum(keys.starts)
