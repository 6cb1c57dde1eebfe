"""Evidence of a member's contents, collected by the host script from a real etcd."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import Member
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.cost.live_keys import FIRST_KEY, key_page_query, read_key_page
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.plan import MasterFacts
from orchestrator.core.model.restored_state import VerifiedHash, restored_state
from orchestrator.core.verification.evidence import KeyStatistics, MemberEvidence, contents_query, read_member_evidence
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.integration.templates.host import FakeHost
from tests.support.builders import altered, masters

NODES = ("minions/alive", "minions/dead", "minions/without-lease")
LEASES = (
    "leases/kube-node-lease/alive",
    "leases/kube-node-lease/dead",
    "masterleases/10.0.0.1",
    "masterleases/10.0.0.9",
)
RENEWED = ("leases/kube-node-lease/alive", "masterleases/10.0.0.1")


@pytest.fixture
def member(tmp_path: Path) -> Iterator[Member]:
    (only,) = snapshots.members("etcd0")
    with snapshots.running(only, tmp_path / "data"):
        yield only


@pytest.fixture
def snapshot(member: Member, tmp_path: Path) -> SnapshotFacts:
    """A snapshot of a store with nodes and leases, and one deleted key."""
    for name in (*NODES, *LEASES, "pods/shop/cart"):
        snapshots.put(member, f"/registry/{name}", b"x")
    snapshots.delete(member, "/registry/pods/shop/cart")
    return open_snapshot(snapshots.save(member, tmp_path / "snapshot.db")).facts


def facts_of(member: Member) -> tuple[HostFacts, EtcdConfig]:
    facts = masters(1, quorum=True)["master-1"]
    assert facts.member.config is not None
    etcd = replace(facts.member.config, client_url=member.client_url, peer_url=member.peer_url, address="127.0.0.1")
    return altered(facts, config=etcd), etcd


def query_evidence(
    host: FakeHost, member: Member, snapshot: SnapshotFacts, verified_hash: VerifiedHash | None = None
) -> MemberEvidence:
    query = contents_query(facts_of(member)[1], snapshot.revision)
    master = MasterFacts(
        host="master-1",
        member="etcd0",
        peer_url=member.peer_url,
        initial_cluster={"etcd0": member.peer_url},
        token="etcd-cluster",
        data="/data",
        member_path="/data/member",
        manifest_sha256="",
        units_sha256="",
    )
    ids = predict_ids({"etcd0": (member.peer_url,)}, master.token)
    return read_member_evidence(
        master, host.look(query.file, **query.values).stdout, restored_state(snapshot), ids, verified_hash
    )


def test_member_reports_content_at_revision_and_now(host: FakeHost, member: Member, snapshot: SnapshotFacts) -> None:
    for number in range(3):
        snapshots.put(member, f"/registry/pods/new/{number}", b"x")
    evidence = query_evidence(host, member, snapshot)
    assert evidence.id == evidence.id_predicted != ""
    assert (evidence.revision, evidence.compacted_revision) == (snapshot.revision + 3, -1)
    assert (evidence.hash_kv, evidence.keys_then) == (snapshot.hash_kv, snapshot.live_keys)
    assert evidence.keys_now == snapshot.live_keys + 3
    assert evidence.alarms == ()


def test_hash_comes_from_proof_after_compaction(host: FakeHost, member: Member, snapshot: SnapshotFacts) -> None:
    snapshots.put(member, "/registry/pods/new/1", b"x")
    snapshots.compact(member, snapshot.revision + 1)
    evidence = query_evidence(
        host, member, snapshot, VerifiedHash("1", 1, 7, members={"master-1": VerifiedHash("1", 1, 42)})
    )
    assert (evidence.hash_kv, evidence.keys_then, evidence.compacted_revision) == (42, None, snapshot.revision + 1)
    assert evidence.keys_now == snapshot.live_keys + 1
    assert query_evidence(host, member, snapshot).hash_kv is None


def test_alarms_are_reported(host: FakeHost, member: Member, snapshot: SnapshotFacts) -> None:
    snapshots.call(member, "maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE"})
    assert query_evidence(host, member, snapshot).alarms == ("NOSPACE",)


def test_unreachable_member_reports_nothing(host: FakeHost, snapshot: SnapshotFacts) -> None:
    (stopped,) = snapshots.members("nobody")
    assert query_evidence(host, stopped, snapshot) == MemberEvidence(
        host="master-1", member="etcd0", id_predicted=query_evidence(host, stopped, snapshot).id_predicted
    )


def test_objects_without_renewal_are_stale(host: FakeHost, member: Member, snapshot: SnapshotFacts) -> None:
    for name in RENEWED:
        snapshots.put(member, f"/registry/{name}", b"renewed")
    facts, _ = facts_of(member)
    query = key_page_query(facts, FIRST_KEY, 0)
    key_statistics = KeyStatistics("/registry/", snapshot.revision)
    for key, revision in read_key_page(host.look_bytes(query.file, **query.values)).keys:
        key_statistics.add(key, revision)
    stale = key_statistics.stale_objects(facts, IN_RUNBOOK)
    assert [(entry.kind.value, entry.name) for entry in stale] == [
        ("node", "dead"),
        ("node", "without-lease"),
        ("API server", "10.0.0.9"),
    ]
    assert stale[0].command == "kubectl delete node/dead"
    assert stale[2].command.endswith(" del /registry/masterleases/10.0.0.9")
    assert {row.resource: row.now for row in key_statistics.resource_counts(())} == {
        "nodes": 3,
        "leases": 2,
        "masterleases": 2,
    }
