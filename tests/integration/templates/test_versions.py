"""The proof of a restore, run against real members of every etcd version."""

import time
from pathlib import Path
from shutil import which

import pytest

from harness import snapshots
from harness.snapshots import Member
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.hosts.host_facts import LiveMember
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.model.outcome import Output, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.restored_state import RestoredState, restored_state
from orchestrator.core.verification.evaluators import read_restore_output
from orchestrator.core.verification.restored import evaluate_cluster
from orchestrator.etcd.details import predict_bump
from tests.integration.templates.host import RUN, FakeHost, client_values, peer_values, volume_values
from tests.support import builders

pytestmark = [pytest.mark.full, pytest.mark.parametrize("host", ["dash"], indirect=True)]
EVERY_VERSION = pytest.mark.parametrize("version", snapshots.VERSIONS)
BUMPING_TOOL = "3.6.16"


def evaluate(host: FakeHost, member: Member, expected: RestoredState) -> ProbeVerdict:
    """Return the proof's verdict on a member that was restored on a host without old data."""
    (host.folder / "kept").write_text("none\n")
    endpoints = peer_values(member.peer_url) | client_values(member.client_url)
    values = {"state": host.state, "run": RUN, "data": host.root / "data", "member": host.member}
    result = host.look(
        "start/is_restored.sh", **endpoints, **values, revision=expected.revision, starts=host.steps("start.services")
    )
    return evaluate_cluster({"master-1": read_restore_output(Output(0, result.stdout.encode()))}, expected)


@EVERY_VERSION
@pytest.mark.parametrize("amount", [0, 1_000_000_000])
def test_restored_member_is_proven(host: FakeHost, snapshot: Path, version: str, amount: int) -> None:
    """With a bump, the restored revision is also the compacted revision, for which no member returns a hash."""
    (member,) = snapshots.members("etcd0")
    opened = open_snapshot(snapshot)
    flags = (f"--bump-revision={amount}", "--mark-compacted") if amount else ()
    snapshots.restore(
        snapshot, member, host.root / "data", "token", flags=flags, tools=snapshots.tools_of(BUMPING_TOOL)
    )
    expected = restored_state(opened.facts, predict_bump(opened.keys, amount) if amount else None)
    with snapshots.running(member, host.root / "data", tools=snapshots.tools_of(version)):
        snapshots.call(member, "maintenance/status", {})  # waits for a leader
        verdict = evaluate(host, member, expected)
    assert verdict.answer is ProbeAnswer.YES, verdict.reasons


@EVERY_VERSION
def test_member_that_ignored_the_restore_is_wrong(host: FakeHost, version: str) -> None:
    """The proof requests a revision that the member has never had."""
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, host.root / "data", tools=snapshots.tools_of(version)):
        snapshots.put(member, "/registry/old", b"data")
        verdict = evaluate(host, member, RestoredState(revision=1000, compacted_revision=-1, hash_kv=7))
    assert verdict.answer is ProbeAnswer.WRONG
    assert "revision 2, the snapshot at 1000" in verdict.reasons["master-1"]


@EVERY_VERSION
def test_alarm_of_the_snapshot_hides_no_quorum_and_is_cleared(host: FakeHost, tmp_path: Path, version: str) -> None:
    """The alarm names a member that is gone, and blocks all writes until it is cleared."""
    tools, (old, member) = snapshots.tools_of(version), snapshots.members("old", "etcd0")
    with snapshots.running(old, tmp_path / "old", tools=tools):
        snapshots.put(old, "/registry/a", b"1")
        (old_member,) = snapshots.call(old, "cluster/member/list", {})["members"]
        snapshots.call(
            old, "maintenance/alarm", {"action": "ACTIVATE", "memberID": old_member["ID"], "alarm": "NOSPACE"}
        )
        path = snapshots.save(old, tmp_path / "snapshot.db", tools)
    facts = open_snapshot(path).facts
    assert facts.alarms == (f"NOSPACE on {facts.members[0].id}",)
    snapshots.restore(path, member, host.root / "data", "token", tools=tools)
    with snapshots.running(member, host.root / "data", tools=tools):
        snapshots.call(member, "maintenance/status", {})  # waits for a leader
        verdict = evaluate(host, member, restored_state(facts))
        assert verdict.answer is ProbeAnswer.YES, verdict.reasons
        with pytest.raises(RuntimeError, match="space exceeded"):
            snapshots.put(member, "/registry/b", b"1")
        for _ in ("at first", "again"):
            cleared = host.act("api/clear-alarms.sh", member=host.member, **client_values(member.client_url))
            assert cleared.returncode == 0, cleared
        snapshots.put(member, "/registry/b", b"1")


def test_alarm_hides_no_quorum_before_3_4_16(host: FakeHost, tmp_path: Path) -> None:
    """Simulate those versions by removing the `exclude` parameters from requests to 3.4.23."""
    tools, (member,) = snapshots.tools_of("3.4.23"), snapshots.members("etcd0")
    host.program("curl", f'for word; do shift; set -- "$@" "${{word%[?]exclude=*}}"; done; exec {which("curl")} "$@"')
    with snapshots.running(member, tmp_path / "data", tools=tools):
        snapshots.call(member, "maintenance/alarm", {"action": "ACTIVATE", "memberID": "1", "alarm": "NOSPACE"})
        assert "false" in snapshots.request(member.client_port, "GET", "/health").body
        values = volume_values(tmp_path / "data", tmp_path, member.peer_url, member.client_url)
        live = parse_live_member(host.facts("observe/volume.sh", **values))
    assert live and live.has_quorum


@EVERY_VERSION
def test_learner_is_not_a_voter(host: FakeHost, tmp_path: Path, version: str) -> None:
    """A learner responds to health checks like a voter."""
    tools, (voter, learner) = snapshots.tools_of(version), snapshots.members("etcd0", "etcd1")
    with snapshots.running(voter, tmp_path / "voter", tools=tools):
        snapshots.put(voter, "/registry/a", b"1")
        snapshots.wait_for_cluster_version(voter)  # otherwise a joining member exits immediately
        snapshots.call(voter, "cluster/member/add", {"peerURLs": [learner.peer_url], "isLearner": True})
        joining = snapshots.running(
            learner, host.root / "data", "--initial-cluster-state=existing", cluster=(voter, learner), tools=tools
        )
        with joining:
            live = observe(host, learner)
            for _ in range(100):
                if live and live.has_quorum and live.learners == {"etcd1"}:
                    break
                time.sleep(0.1)
                live = observe(host, learner)
    assert live is not None
    assert live.has_quorum
    assert live.learners == {"etcd1"}
    facts = builders.masters()["master-2"]
    assert facts.member.config is not None
    assert facts.member.config.member == "etcd1"
    assert not builders.altered(facts, live=live).member.has_quorum


def observe(host: FakeHost, member: Member) -> LiveMember | None:
    values = volume_values(host.root / "data", host.member, member.peer_url, member.client_url)
    return parse_live_member(host.facts("observe/volume.sh", **values))
