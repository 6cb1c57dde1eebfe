"""The main use case: restore a cluster of 400 MB that has newer writes and has lost one master's data."""

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.lab.hosts import MASTERS, WORKERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from harness.snapshots import PREFIX, key_of, known_keys, make_snapshot
from tests.e2e.lab import truth
from tests.e2e.lab.conftest import SNAPSHOTS, small_snapshot
from tests.e2e.lab.truth import Backup, digest

KEYS, VALUE_BYTES = 105_000, 3000
LATER = f"{PREFIX}configmaps/namespace-later/"
MAX_ANONYMOUS_KIB = 150_000_000 // 1024
STALE_KEYS = ("minions/ghost", "masterleases/10.9.9.9")
"""A Node and an API server that were dead at backup time, so nothing renews their leases after the restore."""
LEASES = "/registry/leases/kube-node-lease/"


@pytest.fixture
def keys(fresh: Lab) -> Iterator[int]:
    """Seed the lab with at least 400 MB; yield the number of keys."""
    snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES)
    assert snapshot.stat().st_size >= 400_000_000
    fresh.seed(snapshot)
    yield KEYS
    fresh.seed(small_snapshot())


def test_restore_after_data_loss_on_one_master(keys: int, lab: Lab, laptop: Laptop, tmp_path: Path) -> None:
    for stale_key in STALE_KEYS:
        lab.put(f"{PREFIX}{stale_key}", "gone, and in the backup")
    backup = truth.back_up(lab, tmp_path / "backup.db")
    in_backup = count_configmaps(lab)
    write_after_backup(lab)
    before = count_configmaps(lab)
    lab.damage(MASTERS[1].name)
    hosts_files, boots = truth.hosts_files(lab), truth.boots(lab)
    arguments = ("-i", lab.inventory, "--snapshot", backup.path, "--override", "quorum-healthy")

    with laptop.start("restore", *arguments, "--confirm", "lab", "--json") as process:
        ended = process.end()

    assert (ended.code, "still sends clients to 10.9.9.9" in ended.err) == (20, True), ended
    print(f"RssAnon at most {process.peak_anonymous_kib / 1000:.0f} MB")
    assert 0 < process.peak_anonymous_kib < MAX_ANONYMOUS_KIB
    result = json.loads(ended.out)
    assert 0 < result["etcd_outage_s"] < result["outage_s"]
    print(f"outage {result['outage_s']:.1f} s, total {result['total_s']:.1f} s")
    expected = result["expected"]
    restored = truth.as_restored(lab, backup)
    assert restored.revision == backup.revision + 1_000_000_000
    assert (expected["revision"], expected["hash_kv"]) == (restored.revision, str(restored.hash))
    assert expected["cluster_id"] == result["proof"]["cluster_id"], "the stand-in restores with the manifest's token"
    assert_members_restored(lab, restored)
    assert_evidence_matches(lab, restored, result["evidence"], before, in_backup)
    assert_keys_restored(lab, keys)
    assert_workers_rebooted(lab, boots)
    assert_no_leftovers(lab, hosts_files)
    (run,) = truth.runs(lab)
    for survivor in (MASTERS[0], MASTERS[2]):
        assert truth.old_data(lab, survivor.name, run), f"the copy of the old data on {survivor.name}"


def write_after_backup(lab: Lab) -> None:
    """Change the cluster after the backup; a restore removes these changes."""
    for number in range(20):
        lab.put(f"{LATER}object-{number}", "written after the backup")
        lab.put(key_of(number), "changed after the backup")
    lab.etcdctl("del", key_of(100))


def count_configmaps(lab: Lab) -> int:
    """Return etcd's own key count, which ignores the limit. etcdctl has no JSON output for --count-only."""
    return int(lab.etcdctl("get", "--prefix", f"{PREFIX}configmaps/", "--keys-only", "--limit=1")["count"])


def assert_evidence_matches(lab: Lab, backup: Backup, evidence: dict[str, Any], before: int, in_backup: int) -> None:
    members = {f"{member['ID']:x}": member["name"] for member in lab.etcdctl("member", "list")["members"]}
    assert {entry["id"]: entry["member"] for entry in evidence["members"]} == members
    for entry in evidence["members"]:
        assert entry["id"] == entry["id_predicted"]
        assert (entry["hash_kv"], entry["keys_then"]) == (str(backup.hash), evidence["snapshot_keys"])
        assert entry["alarms"] == []
    counts = {row["resource"]: (row["before"], row["snapshot"], row["now"]) for row in evidence["resources"]}
    assert before != in_backup
    assert counts["configmaps"] == (before, in_backup, in_backup)
    assert {entry["name"] for entry in evidence["stale"]} == {stale_key.rpartition("/")[2] for stale_key in STALE_KEYS}
    assert evidence["missing"] == []


def assert_members_restored(lab: Lab, backup: Backup) -> None:
    at_backup = truth.hashes(lab, backup.revision)
    assert {hashkv.hash for hashkv in at_backup} == {backup.hash}
    assert len(at_backup) == 1, "the members differ at the backup's revision"
    assert len(truth.hashes(lab)) == 1, "the members differ since"
    members = lab.etcdctl("member", "list")["members"]
    assert {member["name"] for member in members} == {master.member for master in MASTERS}


def assert_keys_restored(lab: Lab, keys: int) -> None:
    expected = {key: digest(value) for key, value in known_keys(keys, VALUE_BYTES)}
    actual = {key: value for key, value in truth.value_digests(lab, PREFIX).items() if "/namespace-" in key}
    assert not set(actual) - set(expected), "keys that the restore should have taken away"
    assert not set(expected) - set(actual), "keys that the restore should have brought back"
    assert actual == expected, "values"


def assert_workers_rebooted(lab: Lab, boots: dict[str, str]) -> None:
    now = truth.boots(lab)
    rebooted = {name for name in boots if now[name] != boots[name]}
    assert rebooted == {worker.name for worker in WORKERS}
    leases = lab.range(LEASES)
    deadline = time.monotonic() + 30
    while any(lab.range(LEASES)[LEASES + worker.name] == leases[LEASES + worker.name] for worker in WORKERS):
        assert time.monotonic() < deadline, "a worker's Node is not renewed"
        time.sleep(0.5)


def assert_no_leftovers(lab: Lab, hosts_files: dict[str, str]) -> None:
    assert truth.leftovers(lab) == []
    assert truth.hosts_files(lab) == hosts_files, "hosts files"
    for master in MASTERS:
        peers = truth.pod_hosts(lab, master.name)
        assert all(f"{peer.member}.kublr.local" in peers for peer in MASTERS), "names in the etcd pod"
