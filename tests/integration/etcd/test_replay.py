"""A snapshot plus a WAL gives the state that a real cluster had, at any revision, and a real etcd agrees."""

import json
import random
import shutil
import stat
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import EVERY_VERSION, tools_of
from harness.wal import (
    MemoryScratch,
    commit_record,
    encode_segments,
    entry_record,
    open_buckets,
    read_copies,
    segment_name,
    snapshot_bytes,
)
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.replay.point import AtRevision
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.state import hash_kv, locate, snapshot_buckets
from orchestrator.etcd.requests import DeleteRange, Put, decode_usual_write
from orchestrator.etcd.verify import verify
from orchestrator.etcd.versions import split_version
from orchestrator.etcd.wal_reader import WalReader, read_owner
from orchestrator.etcd.wal_search import search_entries
from tests.integration.cli.command import orchestrator
from tests.support.workload import Workload, three_members

MEMBERS = ("m1", "m2", "m3")


@dataclass(frozen=True)
class Crashed:
    """A cluster that was killed right after it acknowledged the write of ``last_revision``."""

    tools: snapshots.Tools
    directory: Path
    base: Path
    older_history: Path
    hashes: dict
    last_revision: int

    def wal_options(self, members=MEMBERS):
        return [word for name in members for word in ("--wal", str(self.directory / name))]

    def segment(self, member="m1"):
        (path,) = (self.directory / member / "member/wal").glob("*.wal")
        return path.read_bytes().rstrip(b"\0") + bytes(16)


@pytest.fixture(scope="module", params=EVERY_VERSION)
def crashed(request, tmp_path_factory):
    tools, directory = tools_of(request.param), tmp_path_factory.mktemp("crashed")
    (member,) = snapshots.members("first")
    with snapshots.running(member, directory / "first", tools=tools):
        Workload([member], seed=1).run(30)
        older = snapshots.save(member, directory / "older.db", tools)
    bump = ("--bump-revision=1000000", "--mark-compacted") if split_version(request.param) >= (3, 5, 10) else ()
    with three_members(directory, tools, older, bump) as cluster:
        workload = Workload(cluster, seed=2)
        workload.run(20)
        base = snapshots.save(cluster[1], directory / "base.db", tools)
        for event in (
            workload.change_leader,
            workload.let_a_lease_expire,
            lambda: workload.run_out_of_space(20),
            workload.add_and_remove_learner,
        ):
            workload.run(70)
            event()
        for lease in workload.leases:  # none may expire after the last write
            workload.send("lease/revoke", {"ID": lease})
        last_revision = workload.put("/workload/last", b"acknowledged")
        workload.observe()
    yield Crashed(tools, directory, base, older, workload.hashes, last_revision)
    shutil.rmtree(directory)


def replay_segment(crashed, segment):
    replay = Replay(open_snapshot(crashed.base), MemoryScratch())
    return replay, read_copies(replay, {"m1": {segment_name(): segment}})[0]


def replay_command(crashed, point, target, *options, base=None, members=MEMBERS):
    arguments = ("replay", str(base or crashed.base), *crashed.wal_options(members), "--at", str(point))
    return orchestrator(*arguments, "--to", str(target), *options)


def test_hashkv_equals_the_clusters_at_100_random_revisions(crashed):
    replay, sequence = replay_segment(crashed, crashed.segment())
    assert sequence.stop_reason == ""
    observed = [
        revision for revision in crashed.hashes if replay.base.facts.revision < revision <= replay.machine.revision
    ]
    for revision in random.Random(3).sample(observed, 100):
        position = locate(replay, AtRevision(revision), b"/registry/", "")
        facts = open_buckets(snapshot_buckets(replay, position)).facts
        compacted, expected = crashed.hashes[revision]
        assert (facts.revision, facts.compacted_revision, facts.hash_kv) == (revision, compacted, expected)
        assert hash_kv(replay, revision, compacted) == expected
    assert len({crashed.hashes[revision][0] for revision in observed}) > 2, "the workload has compactions"
    assert verify(memoryview(snapshot_bytes(snapshot_buckets(replay, position)))).damages == ()


def test_replay_that_stops_early_has_the_clusters_hashkv(crashed):
    replay = Replay(open_snapshot(crashed.base), MemoryScratch())
    revision = min(revision for revision in crashed.hashes if revision > replay.base.facts.revision + 40)
    copies = {"m1": {segment_name(): crashed.segment()}}
    sequence, _ = read_copies(replay, copies, is_enough=lambda _: replay.machine.revision > revision + 3)
    assert (sequence.stop_reason, replay.machine.revision) == ("", revision + 4)
    facts = open_buckets(snapshot_buckets(replay, locate(replay, AtRevision(revision), b"/registry/", ""))).facts
    assert (facts.compacted_revision, facts.hash_kv) == crashed.hashes[revision]


def test_shortcuts_recognise_kubernetes_writes_as_etcd_encodes_them(crashed):
    entries = list(WalReader().read(memoryview(crashed.segment()), is_last=True))
    writes = {entry: usual[0] for entry in entries if (usual := decode_usual_write(entry.data))}
    assert {type(write) for write in writes.values()} == {Put, DeleteRange}
    last = max(writes)
    of_one_term = [entry for entry in entries if entry.term == last.term]
    (segment,) = encode_segments(map(entry_record, of_one_term))
    passed_over = {*of_one_term} - {*search_entries(memoryview(segment), writes[last].key.__eq__)}
    others = {entry for entry, write in writes.items() if write.key != writes[last].key}
    assert others & {*of_one_term[1:]} <= passed_over
    assert not passed_over & ({*writes} - others)


@pytest.mark.full
def test_replay_refuses_with_any_one_entry_removed(crashed):
    owner = read_owner(crashed.segment())
    entries = list(WalReader().read(memoryview(crashed.segment()), is_last=True))
    ids = {"member": int(owner.member_id, 16), "cluster": int(owner.cluster_id, 16)}
    base_index = open_snapshot(crashed.base).facts.consistent_index
    for removed in (None, *(entry for entry in entries if entry.raft_index > base_index)):
        kept = [
            entry
            for entry in entries
            if entry is not removed and entry.raft_index <= (removed or entries[-1]).raft_index + 1
        ]
        commit = commit_record(max(kept[-1].raft_index, (removed or kept[-1]).raft_index))
        replay, sequence = replay_segment(crashed, encode_segments([*map(entry_record, kept), commit], **ids)[0])
        assert ("it has a gap" in sequence.stop_reason) is bool(removed), removed
        assert not removed or replay.index < removed.raft_index


def test_end_has_the_last_acknowledged_write_and_etcd_serves_the_file(crashed, tmp_path):
    target = tmp_path / "end.db"
    result = replay_command(crashed, "end", target, "--etcd", str(crashed.tools.etcd), "--json")
    assert result.code == 0, result.err
    replay = json.loads(result.out)["replay"]
    assert (replay["revision"], replay["is_confirmed"], replay["end_note"]) == (crashed.last_revision, True, "")
    assert stat.S_IMODE(target.stat().st_mode) == 0o600
    assert snapshots.status(target, crashed.tools)["revision"] == crashed.last_revision
    (member,) = snapshots.members("restored")
    snapshots.restore(target, member, tmp_path / "data", "token", tools=crashed.tools)
    with snapshots.running(member, tmp_path / "data", tools=crashed.tools):
        assert json.loads(snapshots.hash_kv(member).body)["hash"] == crashed.hashes[crashed.last_revision][1]
        Workload([member], seed=4).run(60)
        snapshots.save(member, tmp_path / "later.db", crashed.tools)
    assert open_snapshot(tmp_path / "later.db").facts.revision > crashed.last_revision


def test_real_etcd_confirms_a_revision_in_the_middle(crashed, tmp_path):
    revision = sorted(crashed.hashes)[len(crashed.hashes) // 2]
    result = replay_command(
        crashed, revision, tmp_path / "middle.db", "--etcd", str(crashed.tools.etcd), members=["m3"]
    )
    assert f"replayed to the same HashKV, {crashed.hashes[revision][1]}" in result.out, result.err


def test_wal_from_after_a_restore_is_refused(crashed, tmp_path):
    result = replay_command(crashed, "end", tmp_path / "end.db", base=crashed.older_history)
    assert result.code == 3
    assert "from another cluster, or from before or after a restore" in result.err
    assert list(tmp_path.iterdir()) == []
