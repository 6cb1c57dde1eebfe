"""Comparison of the snapshots of all masters, and the description of what was compared."""

from orchestrator.core.backups.consistency import (
    ComparisonPoint,
    SnapshotDigest,
    compare_snapshots,
    find_comparison_point,
)
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.support.builders import snapshot_facts

MASTERS = ("master-1", "master-2", "master-3")
POINT = ComparisonPoint(100, 40)


def snapshot_at(revision: int, compacted: int) -> SnapshotFacts:
    return snapshot_facts().model_copy(update={"revision": revision, "compacted_revision": compacted})


def digests(*hashes: int, cluster_ids: tuple[str, ...] = ("a", "a", "a")) -> list[SnapshotDigest]:
    return [SnapshotDigest(*fields) for fields in zip(MASTERS, cluster_ids, hashes, strict=False)]


def test_comparison_point_is_oldest_revision_and_newest_compaction() -> None:
    facts = [snapshot_at(105, 40), snapshot_at(100, -1)]
    assert find_comparison_point(facts) == ComparisonPoint(100, 40)
    assert find_comparison_point([*facts, snapshot_at(200, 101)]) is None


def test_equal_hashes_verify_consistency() -> None:
    result = compare_snapshots(digests(7, 7, 7), POINT, MASTERS)
    assert result.is_verified
    assert result.equal == MASTERS
    assert "HashKV at revision 100" in result.description


def test_differing_snapshot_is_reported() -> None:
    result = compare_snapshots(digests(8, 7, 7), POINT, MASTERS)
    assert not result.is_verified
    assert (result.equal, dict(result.differing)) == (("master-2", "master-3"), {"master-1": "HashKV 8, not 7"})
    other = compare_snapshots(digests(7, 7, 7, cluster_ids=("a", "b", "a")), POINT, MASTERS)
    assert dict(other.differing) == {"master-2": "cluster id b, not a"}


def test_missing_snapshot_or_hash_is_inconclusive() -> None:
    incomplete = compare_snapshots(digests(7, 7), POINT, MASTERS)
    assert (incomplete.is_verified, incomplete.missing, dict(incomplete.differing)) == (False, ("master-3",), {})
    without_hashes = compare_snapshots([SnapshotDigest(host, "a", None) for host in MASTERS], None, MASTERS)
    assert (without_hashes.is_verified, dict(without_hashes.differing)) == (False, {})
    assert "cluster ids only" in without_hashes.description
