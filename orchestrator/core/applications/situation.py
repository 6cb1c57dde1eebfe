"""What a forecast starts from, and the harms that it finds."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline


@dataclass(frozen=True, slots=True)
class Situation:
    """The snapshot, and what is known of the cluster today.

    Attributes:
        live: Today's objects, or None if no member has them. Newer pods may be missing: the hosts report those.
        live_note: Why ``live`` is None, or why it may lack the last writes.
        skipped_database: Whether a master has a database that only `--protect` would have read.
        pods_by_node: The pods of each host that has answered.
        workers: The Nodes of the inventory's workers.
        restarts_pods: Whether the worker policy restarts even the pods that the snapshot knows.
        stopped_s: When the controllers stopped working at the latest, or None if they may still work.
        changed_resources: The resources and foreign key prefixes that may differ from the snapshot's.
    """

    snapshot: OutlineStore
    now_s: float
    live: OutlineStore | None = None
    live_note: str = ""
    skipped_database: bool = False
    pods_by_node: Mapping[str, Sequence[HostPod]] = field(default_factory=dict)
    workers: Collection[str] = ()
    restarts_pods: bool = False
    stopped_s: float | None = None
    changed_resources: Collection[str] = ()

    @property
    def has_current_objects(self) -> bool:
        """Whether ``live`` is certainly complete. If it is not, the hosts may know better."""
        return self.live is not None and not self.live_note

    def live_object(self, kind: str, name: str) -> Outline | None:
        return self.live.get(kind, name) if self.live else None

    def is_deleted(self, kind: str, name: str) -> bool:
        """Return whether the live data shows that an object of the snapshot is gone."""
        return self.live is not None and name not in self.live.names(kind)

    def created(self, kind: str) -> list[str]:
        """Return the names that only the live data has."""
        if self.live is None:
            return []
        known = self.snapshot.names(kind)
        return [name for name in self.live.names(kind) if name not in known]

    def running_pods(self) -> Iterator[HostPod]:
        for pods in self.pods_by_node.values():
            yield from (pod for pod in pods if pod.containers)


@dataclass(frozen=True, slots=True)
class Harm:
    """An effect of the restore, and the writes that prevent it, if any can. If it ``remains``, they soften it."""

    kind: EffectKind
    subject: str
    what: str
    writes: tuple[ProtectiveWrite, ...] = ()
    remains: bool = False
