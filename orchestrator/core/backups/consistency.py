"""Compare the contents of snapshots that were taken from all masters."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.text import join_names
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class ComparisonPoint:
    """The point in etcd's history at which the snapshots are compared.

    Attributes:
        revision: A revision that every snapshot has reached and no snapshot has compacted.
        compacted_revision: The highest compacted revision of any snapshot. Every snapshot is hashed as if it had been
            compacted up to this revision.
    """

    revision: int
    compacted_revision: int


@dataclass(frozen=True, slots=True)
class SnapshotDigest:
    """The cluster id and the hash of one master's snapshot.

    ``hash_kv`` is computed at the common revision. It is None if the snapshots have no revision in common.
    """

    host: str
    cluster_id: str
    hash_kv: int | None


@dataclass(frozen=True, slots=True)
class ConsistencyResult:
    """The result of comparing the masters' snapshots.

    Attributes:
        revision: The revision at which the snapshots were compared, or None if their contents could not be compared.
        equal: The largest group of masters whose snapshots agree.
        differing: For each master outside that group, how its snapshot differs.
        missing: The masters that provided no snapshot.
        is_split: Whether the snapshots have different cluster ids.
    """

    revision: int | None
    equal: tuple[str, ...]
    differing: Mapping[str, str]
    missing: tuple[str, ...]
    is_split: bool = False

    @property
    def is_verified(self) -> bool:
        """Whether every master provided a snapshot and all snapshots have the same content."""
        return self.revision is not None and not self.differing and not self.missing

    @property
    def description(self) -> str:
        if self.revision is None:
            compared = "cluster ids only: one snapshot was compacted past the last revision of another"
        else:
            compared = f"cluster id and HashKV at revision {self.revision}, computed from the files"
        verdict = [f"equal on {join_names(self.equal)}"] if len(self.equal) > 1 else []
        verdict += [f"{host} differs: {difference}" for host, difference in self.differing.items()]
        verdict += [f"no snapshot from {join_names(self.missing)}"] if self.missing else []
        return f"{compared}: {'; '.join(verdict) or 'nothing to compare with'}"


def find_comparison_point(snapshots: Sequence[SnapshotFacts]) -> ComparisonPoint | None:
    """Return the point at which to compare the snapshots, or None if they have no revision in common."""
    revision = min(snapshot.revision for snapshot in snapshots)
    compacted = max(snapshot.compacted_revision for snapshot in snapshots)
    return ComparisonPoint(revision, compacted) if compacted <= revision else None


def compare_snapshots(
    contents: Sequence[SnapshotDigest], common: ComparisonPoint | None, masters: Sequence[str]
) -> ConsistencyResult:
    """Compare the masters' snapshots. ``masters`` lists all masters, including those without a snapshot.

    ``contents`` must be sorted by trust, highest first: if two groups of agreeing masters have the same size, the
    first group counts as correct. ``common`` is the point at which the hashes were computed, if there is one.
    """
    groups: dict[tuple[str, int | None], list[str]] = {}
    for content in contents:
        groups.setdefault((content.cluster_id, content.hash_kv), []).append(content.host)
    majority = max(groups, key=lambda key: len(groups[key]))
    cluster_id, hash_kv = majority
    differing = {}
    for content in contents:
        if content.cluster_id != cluster_id:
            differing[content.host] = f"cluster id {content.cluster_id}, not {cluster_id}"
        elif content.hash_kv != hash_kv:
            differing[content.host] = f"HashKV {content.hash_kv}, not {hash_kv}"
    present = {content.host for content in contents}
    return ConsistencyResult(
        revision=common.revision if common else None,
        equal=tuple(host for host in masters if host in groups[majority]),
        differing=differing,
        missing=tuple(host for host in masters if host not in present),
        is_split=any(content.cluster_id != cluster_id for content in contents),
    )
