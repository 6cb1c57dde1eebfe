"""Rolling a backup forward: resumed from another laptop, from a run's kept data, and through a WAL archive."""

import json
import shutil

from harness.commands import each
from harness.lab.hosts import DATA, MASTERS
from harness.snapshots import ETCD
from tests.e2e.lab import truth

KEY, VALUE = "/registry/precious", "written after the backup"


def test_roll_forward_resumes_on_another_laptop_and_its_kept_wal_stays_a_source(fresh, laptop, other_laptop, tmp_path):
    base = truth.back_up(fresh, tmp_path / "base.db").path
    fresh.put(KEY, VALUE)
    expected = truth.value_digests(fresh, KEY)
    restore = ("restore", "-i", fresh.inventory, "--snapshot", base, "--at", "end", "--override", "quorum-healthy")
    laptop.crash_at(" safeguard: ", *restore, "--confirm", "lab")  # no master has the replayed file yet
    truth.expire_heartbeat(fresh)
    copy = shutil.move(base, tmp_path / "copy.db")
    resumed = other_laptop.run("resume", "-i", fresh.inventory, "--confirm", "lab", "--snapshot", copy)
    assert resumed.code == 0, resumed
    assert truth.value_digests(fresh, KEY) == expected != {}

    replayed = laptop.run(
        "snapshot", "replay", copy, "-i", fresh.inventory, "--at", "end", "--to", tmp_path / "again.db", "--json"
    )
    assert replayed.code == 0, replayed
    assert ".kr-" in json.loads(replayed.out)["replay"]["sources"][-1]
    assert VALUE.encode() in (tmp_path / "again.db").read_bytes()


def test_archived_segment_bridges_the_time_that_the_members_have_purged(fresh, laptop, tmp_path):
    inventory, first = ("-i", fresh.inventory), MASTERS[0].name
    truth.create_kube_system(fresh)
    # /run is not on etcd's disk, so the test does not depend on this machine's free space.
    schedule = ("backup", "schedule", *inventory, "--confirm", "lab")
    scheduled = laptop.run(*schedule, "--every", "1d", "--on", "1", "--folder", "/run/lab-backups", "--wal")
    assert scheduled.code == 0, scheduled
    try:
        for _ in range(50):  # more than one segment of 64 MB
            fresh.put("/registry/ballast", "x" * 1_400_000)
        fresh.put(KEY, VALUE)
        fresh.exec(first, ["systemctl", "start", "orchestrator-wal-lab.service"])
        status = laptop.run("backup", "status", *inventory, "--json")
        archive = json.loads(status.out)["masters"][0]["wal"]
        assert ([window["is_live"] for window in archive["windows"]], archive["gaps"]) == ([True], []), status
        for master in MASTERS:  # as if etcd had purged its first segment
            fresh.exec(master.name, ["sh", "-c", f"rm {DATA}/member/wal/0000000000000000-*.wal"])

        assert_replay_uses_archive(fresh, laptop, "latest", tmp_path / "end.db")

        script = f"{truth.STATE}/backup-lab.sh"  # a reinstalled master has lost it
        fresh.exec(first, ["mv", script, f"{script}.lost"])
        try:
            assert_replay_uses_archive(fresh, laptop, f"{first}:/run/lab-backups/", tmp_path / "reinstalled.db")
        finally:
            fresh.exec(first, ["mv", f"{script}.lost", script])

        assert_salvage_prefers_database_to_archive(fresh, laptop, tmp_path / "salvaged.db")
    finally:
        removed = laptop.run(*schedule, "--remove")
        fresh.exec(first, ["rm", "-rf", "/run/lab-backups"])
    assert removed.code == 0, removed


def assert_replay_uses_archive(lab, laptop, base, target):
    ended = laptop.run("snapshot", "replay", base, "-i", lab.inventory, "--at", "end", "--to", target, "--json")
    assert ended.code == 0, ended
    archived, live = json.loads(ended.out)["replay"]["sources"]
    assert archived.startswith(f"{MASTERS[0].name}:/run/lab-backups/wal/") and live.endswith("/member/wal")
    assert VALUE.encode() in target.read_bytes()


def assert_salvage_prefers_database_to_archive(lab, laptop, target):
    """The archive ends before the last write, which only the databases still have."""
    each(MASTERS, lambda master: lab.damage_wal(master.name))
    ended = laptop.run("salvage", "-i", lab.inventory, "--to", target, "--etcd", ETCD)
    assert ended.code == 0, ended
    assert VALUE.encode() in target.read_bytes()
