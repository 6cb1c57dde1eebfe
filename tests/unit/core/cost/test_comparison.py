"""Comparison of the live keys with the snapshot's keys."""

from hypothesis import given
from hypothesis import strategies as st

from harness.kubernetes_objects import pair_of, volume_bytes
from orchestrator.core.cost.comparison import (
    KeyComparison,
    deleted_volumes,
    explain_no_comparison,
    lost_history_s,
    merge_namespaces,
)
from orchestrator.core.model.cost import ChangeKind, Changes, ResourceCost
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.kubernetes.contents import ContentsReader
from tests.support.builders import altered, masters

Rows = tuple[ResourceCost, ...]


def compare(
    snapshot_keys: dict[str, int],
    live_keys: dict[str, int],
    *,
    snapshot_revision: int = 100,
    live_revision: int = 200,
    all_names: bool = True,
) -> tuple[bool, Rows]:
    index = KeyIndex()
    for key, revision in snapshot_keys.items():
        index.add(f"/registry/{key}".encode(), memoryview(b""), revision)
    comparison = KeyComparison(index, "/registry/", snapshot_revision, all_names=all_names)
    for key, revision in sorted(live_keys.items()):
        comparison.add(f"/registry/{key}".encode(), revision)
    return comparison.result(live_revision)


def names_by_change(rows: Rows) -> dict[str, set[str]]:
    """Return `RESOURCE NAME` of every object, by kind of change."""
    return {
        change.value: {f"{row.resource} {name}" for row in rows for name in row.changes(change).names}
        for change in ChangeKind
    }


def test_created_changed_and_deleted_keys_are_reported() -> None:
    snapshot_keys = {"configmaps/a/same": 5, "configmaps/a/other": 6, "configmaps/b/gone": 7, "minions/w1": 8}
    live_keys = {
        "configmaps/a/same": 5,
        "configmaps/a/other": 101,
        "configmaps/b/new": 102,
        "minions/w1": 8,
        "minions/w2": 103,
    }
    same_history, rows = compare(snapshot_keys, live_keys)
    assert same_history
    assert names_by_change(rows) == {
        "created": {"configmaps b/new", "nodes w2"},
        "changed": {"configmaps a/other"},
        "deleted": {"configmaps b/gone"},
    }
    assert [(row.resource, row.namespace) for row in rows] == [("configmaps", "a"), ("configmaps", "b"), ("nodes", "")]


def test_deleted_and_recreated_key_counts_as_changed() -> None:
    assert names_by_change(compare({"pods/a/x": 5}, {"pods/a/x": 150})[1])["changed"] == {"pods a/x"}


NAMES = st.sampled_from(
    [f"{resource}/n{number}" for resource in ("pods/a", "pods/b", "minions") for number in range(6)]
)


@given(st.lists(st.tuples(NAMES, st.booleans()), max_size=40), st.lists(st.tuples(NAMES, st.booleans()), max_size=40))
def test_counts_match_any_history(before: list[tuple[str, bool]], after: list[tuple[str, bool]]) -> None:
    """Each write or deletion takes the next revision, as in etcd."""
    store: dict[str, int] = {}
    revision = 1
    snapshot: dict[str, int] = {}
    for number, (key, written) in enumerate([*before, *after]):
        if number == len(before):
            snapshot, snapshot_revision = dict(store), revision
        if written or key in store:
            revision += 1
        if written:
            store[key] = revision
        else:
            store.pop(key, None)
    if not after:
        snapshot, snapshot_revision = dict(store), revision
    same_history, rows = compare(snapshot, store, snapshot_revision=snapshot_revision, live_revision=revision)
    assert same_history
    assert sum(row.created.total for row in rows) == len(store.keys() - snapshot.keys())
    assert sum(row.deleted.total for row in rows) == len(snapshot.keys() - store.keys())
    both = store.keys() & snapshot.keys()
    assert sum(row.changed.total for row in rows) == sum(store[key] != snapshot[key] for key in both)


def test_other_history_is_detected() -> None:
    """The cluster was since restored from an older snapshot, so other writes reused the same revisions."""
    snapshot_keys = {"pods/a/x": 5, "pods/a/y": 90}
    for live_keys in ({"pods/a/x": 5, "pods/a/z": 91}, {"pods/a/x": 80, "pods/a/y": 90}):
        same_history, rows = compare(snapshot_keys, live_keys)
        assert not same_history
        assert names_by_change(rows)["changed"] == set()
    assert names_by_change(compare(snapshot_keys, {"pods/a/x": 5, "pods/a/z": 91})[1])["created"] == {"pods a/z"}
    assert not compare(snapshot_keys, {"pods/a/x": 5}, live_revision=60)[0]


def test_only_first_names_are_kept() -> None:
    live_keys = {f"pods/{namespace}/{number}": 101 + number for namespace in "ab" for number in range(9)}
    live_keys |= {f"persistentvolumes/pv-{number:02}": 150 + number for number in range(30)}
    _, rows = compare({}, live_keys, all_names=False)
    volumes, pods_a, _ = rows
    assert pods_a.created == Changes(total=9, names=("a/0", "a/1", "a/2"))
    assert (volumes.created.total, len(volumes.created.names)) == (30, 20)
    assert [(row.resource, row.namespace, row.created.total) for row in merge_namespaces(rows)] == [
        ("persistentvolumes", "", 30),
        ("pods", "", 18),
    ]


def test_deleted_volumes_are_listed_with_their_handles() -> None:
    reader = ContentsReader()
    value = volume_bytes("pv-1", "ebs.csi.aws.com", "vol-0a", ("shop", "data"))
    key = b"/registry/persistentvolumes/pv-1"
    reader.add(key, pair_of(key, value, 5), 5)
    _, rows = compare({"persistentvolumes/pv-1": 5, "persistentvolumes/pv-2": 6}, {})
    assert deleted_volumes(rows, reader.result()) == ("pv-1 (ebs.csi.aws.com vol-0a)", "pv-2")


def test_seconds_lost_since_newest_renewal() -> None:
    contents = ContentsReader().result()
    assert lost_history_s(contents, 0.0) is None
    renewed = contents.model_copy(update={"newest_renewal_utc": "1970-01-01T01:00:00.500000+00:00"})
    assert (lost_history_s(renewed, 3700.0), lost_history_s(renewed, 5.0)) == (100, 0)


def test_last_write_comes_from_files_if_no_member_responds() -> None:
    facts = masters()
    assert "last wrote" not in explain_no_comparison(facts)
    facts["master-2"] = altered(facts["master-2"], data_written_s=1763845177)
    assert explain_no_comparison(facts).endswith("at 2025-11-22T20:59:37Z (clock of master-2)")
