"""Every real etcd takes the revision bump in a copy of a snapshot, and reports the hash that was derived for it."""

import contextlib
import json
import os
import subprocess
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness import snapshots
from harness.programs import CONDA_VERSIONS
from harness.snapshots import EVERY_VERSION, INSTALLED_VERSION, Member, Tools, base64_of, call, put, tools_of
from orchestrator.adapters.replay.files import write_parts
from orchestrator.adapters.stores.snapshot_file import map_file, open_snapshot
from orchestrator.adapters.stores.verification import verify_snapshot
from orchestrator.etcd import keyspace
from orchestrator.etcd.amend import amend
from orchestrator.etcd.members import parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts, body_bytes

BUMP = 1_000_000_000
WRITES = {b"/pods/001": b"changed" * 2000, b"/pods/002": None, b"/nodes/new": b"created"}
OTHER_VERSIONS = [version for version in (*CONDA_VERSIONS, *EVERY_VERSION) if version != INSTALLED_VERSION]
ALL_VERSIONS = [INSTALLED_VERSION, *(pytest.param(version, marks=pytest.mark.full) for version in OTHER_VERSIONS)]


def save_history(directory: Path, tools: Tools) -> Path:
    """Return a snapshot with a compaction, later overwrites, a deletion at its end, and three levels of pages."""
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, directory / "original", tools=tools):
        put(member, "/first", b"compacted")
        put(member, "/first", b"kept")
        snapshots.compact(member, 3)
        for batch in range(4):
            keys = [f"/pods/{number % 300:03}" for number in range(batch * 100, batch * 100 + 100)]
            call(member, "kv/txn", {"success": [snapshots.put_operation(key, b"x" * 1500) for key in keys]})
        snapshots.delete(member, "/pods/003")
        return snapshots.save(member, directory / "snapshot.db", tools)


def write_copy(base: Path, path: Path, values: dict[bytes, bytes | None], bump: int) -> SnapshotFacts:
    amendment = amend(open_snapshot(base), values, bump)
    write_parts(path, amendment.file_parts(3))
    assert verify_snapshot(path, lambda _: None).is_whole
    file = map_file(path)
    return amendment.parse(file[: body_bytes(len(file))]).facts


def hash_at(member: Member, revision: int, directory: Path, tools: Tools) -> tuple[int, int]:
    """Return the HashKV and the compacted revision, from where the proof takes them for this version."""
    if tools.is_old:
        saved = open_snapshot(snapshots.save(member, directory / "proof.db", tools))
        compacted = saved.facts.compacted_revision
        return keyspace.hash_kv_at(saved.database, revision, compacted), compacted
    response = parse_hash_kv(snapshots.hash_kv(member, revision).body)
    return response.hash_kv, response.compacted_revision


def read(member: Member, key: bytes) -> bytes | None:
    response = call(member, "kv/range", {"key": base64_of(key)})
    return b64decode(response["kvs"][0]["value"]) if "kvs" in response else None


def watch_until_refused(member: Member, revision: int, tools: Tools) -> int:
    """Return the compacted revision with which etcd ends this watch. That makes an informer list again."""
    argv = [str(tools.etcdctl), f"--endpoints={member.client_url}", "watch", "/first", f"--rev={revision}"]
    argv.append("--write-out=json")
    environment = os.environ | {"ETCDCTL_API": "3"}
    watch = subprocess.run(argv, check=False, capture_output=True, text=True, env=environment, timeout=30)
    return int(json.loads(watch.stdout)["CompactRevision"])


@pytest.mark.parametrize("version", ALL_VERSIONS)
def test_real_etcd_takes_the_bump(tmp_path: Path, version: str) -> None:
    tools = tools_of(version)
    base = save_history(tmp_path, tools)
    old_revision = open_snapshot(base).facts.revision
    # The second round restores a backup of the restored cluster, which has the first bump's entry.
    for number, values in enumerate((WRITES, {})):
        directory = tmp_path / str(number)
        directory.mkdir()
        facts = write_copy(base, directory / "copy.db", values, BUMP)
        expected = (facts.hash_kv, facts.revision - 1)
        assert facts.revision == old_revision + BUMP
        (member,) = snapshots.members("etcd0")
        snapshots.restore(directory / "copy.db", member, directory / "data", "token", tools=tools)
        # This runs bbolt's own check of the pages. Old versions change the file, so it comes after the restore.
        assert snapshots.status(directory / "copy.db", tools)["revision"] == facts.revision
        with snapshots.running(member, directory / "data", tools=tools):
            assert {key: read(member, key) for key in WRITES} == WRITES
            assert read(member, b"/pods/003") is None
            assert hash_at(member, facts.revision, directory, tools) == expected
            assert watch_until_refused(member, old_revision + 1000, tools) == facts.revision - 1

            put(member, "/first", b"an API server that starts with etcd writes before the proof")
            assert hash_at(member, facts.revision, directory, tools) == expected
            base = snapshots.save(member, directory / "backup.db", tools)
            old_revision = facts.revision + 1

            snapshots.compact(member, old_revision)
            compacted = open_snapshot(snapshots.save(member, directory / "compacted.db", tools)).facts
            assert compacted.live_keys == facts.live_keys
            assert compacted.key_entries == facts.live_keys + 1  # the bump's own entry


@pytest.mark.full
@pytest.mark.parametrize("version", ALL_VERSIONS)
def test_late_follower_catches_up_by_a_snapshot(tmp_path: Path, version: str) -> None:
    """An old follower could deadlock if that snapshot arrived during a compaction that the bump had left to do."""
    tools = tools_of(version)
    facts = write_copy(save_history(tmp_path, tools), tmp_path / "copy.db", {}, BUMP)
    cluster = snapshots.members("etcd0", "etcd1", "etcd2")
    first, second, late = cluster
    flags = ("--snapshot-count=100", *snapshots.DEFAULT_TIMEOUT_FLAGS)
    with contextlib.ExitStack() as stack:

        def start(member: Member) -> None:
            data = tmp_path / member.name
            snapshots.restore(tmp_path / "copy.db", member, data, "token", cluster, tools=tools)
            stack.enter_context(snapshots.running(member, data, *flags, cluster=cluster, tools=tools))

        start(first)
        start(second)
        with ThreadPoolExecutor(16) as pool:  # etcd keeps 5000 entries for slow followers
            list(pool.map(lambda _: put(first, "/counter", b"x"), range(5200)))
        put(first, "/last", b"written")
        start(late)
        # A snapshot does not advance etcd's applied index, so the follower may serve only after a later write.
        with ThreadPoolExecutor(1) as pool:
            last = pool.submit(read, late, b"/last")
            while not last.done():
                put(first, "/counter", b"x")

        assert last.result() == b"written"
        assert hash_at(late, facts.revision, tmp_path, tools) == (facts.hash_kv, facts.revision - 1)
        indexes = [int(path.stem.partition("-")[2], 16) for path in (tmp_path / late.name).glob("member/snap/*.snap")]
        assert max(indexes) > 5000
