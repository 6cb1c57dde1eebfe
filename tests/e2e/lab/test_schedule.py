"""Scheduled backups on the masters: a timer takes one, and a restore uses it."""

import json
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.commands import each, run, wait
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from orchestrator.core.backups.catalog import ScheduledBackupMetadata, read_backup_metadata
from orchestrator.core.backups.schedules import on_calendar, timer_period
from tests.e2e.lab import truth

LATER = "/registry/configmaps/default/later"
UNITS = (
    "ls /etc/systemd/system/orchestrator-backup-* /etc/systemd/system/timers.target.wants/orchestrator-* 2>/dev/null"
)


def status(lab: Lab, laptop: Laptop) -> list[dict[str, Any]]:
    ended = laptop.run("backup", "status", "-i", lab.inventory, "--json")
    assert ended.code == 0, ended
    masters: list[dict[str, Any]] = json.loads(ended.out)["masters"]
    return masters


def test_scheduled_backup_runs_and_is_restored(fresh: Lab, laptop: Laptop, other_laptop: Laptop) -> None:
    """One laptop plans. Another applies the plan and crashes, and the first resumes."""
    lab, arguments = fresh, ("-i", fresh.inventory, "--every", "1m", "--on", "2", "--folder", "/var/backups/lab")
    truth.create_kube_system(lab)
    assert laptop.run("backup", "status", "-i", lab.inventory, "--nagios").code == 3
    for period in ("1m", "15m", "1h", "6h", "24h", "1d"):
        lab.exec(MASTERS[0].name, ["systemd-analyze", "calendar", on_calendar(timer_period(period), 30)])
    shown = laptop.run("backup", "schedule", *arguments, "--dry-run")
    assert "master-2 at 00:00:30, 00:01:30" in shown.out, shown
    assert not lab.succeeds(MASTERS[0].name, ["sh", "-c", UNITS])
    done = laptop.run("backup", "schedule", *arguments, "--confirm", "lab")
    assert done.code == 0, done
    again = laptop.run("backup", "schedule", *arguments, "--confirm", "lab")
    assert (again.code, "nothing to change" in again.out) == (0, True), again
    assert [lab.succeeds(master.name, ["sh", "-c", UNITS]) for master in MASTERS] == [True, True, False]
    first = {master["name"] for master in status(lab, laptop)}  # The installation has taken these.
    deadline = time.monotonic() + 150
    while any(master["name"] in first for master in status(lab, laptop)):
        assert time.monotonic() < deadline, status(lab, laptop)
        time.sleep(5)
    nagios = laptop.run("backup", "status", "-i", lab.inventory, "--nagios")
    assert (nagios.code, nagios.out.startswith("ETCD BACKUP OK")) == (0, True), nagios
    ended = laptop.run("backup", "schedule", "-i", lab.inventory, "--remove", "--confirm", "lab")
    assert ended.code == 0, ended
    assert not any(lab.succeeds(master.name, ["sh", "-c", UNITS]) for master in MASTERS)

    (path,) = lab.exec(MASTERS[0].name, ["sh", "-c", "ls /var/backups/lab/*.db | tail -n 1"]).split()
    lab.put(LATER, "written after the backup")
    source = f"{MASTERS[0].name}:{path}"
    verified = laptop.run("snapshot", "verify", source, "-i", lab.inventory)
    assert verified.code == 0, verified
    facts = read_backup_metadata(lab.exec(MASTERS[0].name, ["cat", path.replace(".db", ".json")]).encode())
    assert isinstance(facts, ScheduledBackupMetadata)
    assert (facts.cluster, facts.host, facts.member) == ("lab", MASTERS[0].name, MASTERS[0].member)
    assert facts.cluster_id == lab.hashkv(MASTERS[0].name).cluster_id
    assert facts.etcd_version
    saved = laptop.home / "restore.plan"
    options = ("--snapshot", source, "--override", "quorum-healthy", "-o", saved)
    planned = laptop.run("plan", "-i", lab.inventory, *options, "--json")
    assert not {"other-facts", "changed-since"} & {
        finding["name"] for finding in json.loads(planned.out)["plan"]["findings"]
    }, planned
    each(MASTERS, lambda master: lab.switch(master.name, "restore_db", "left"))
    other_laptop.crash_at("down.unit.docker acting", "apply", saved, "--confirm", "lab")
    truth.expire_heartbeat(lab)
    resumed = laptop.run("resume", "-i", lab.inventory, "--confirm", "lab")
    assert resumed.code == 0, resumed
    assert lab.range(LATER) == {}
    assert len(truth.hashes(lab)) == 1
    assert lab.succeeds(MASTERS[0].name, ["test", "-s", path]), "the backup stays"
    again = laptop.run("apply", saved, "--confirm", "lab")
    assert (again.code, "used" in again.error) == (5, True), again
    assert_agent_does_not_restore_again(lab)


def assert_agent_does_not_restore_again(lab: Lab) -> None:
    """A leftover restore.db would restore at each start of the pod, and lose newer writes."""
    for master in MASTERS:
        left = lab.exec(master.name, ["sh", "-c", f"cd {DATA} && ls -d restore.db*"]).split()
        assert left == [f"restore.db.kr-{max(truth.runs(lab))}"], master.name
    lab.put(LATER, "acknowledged")
    each(MASTERS, lambda master: restart_etcd(lab, master.name))
    lab.wait_healthy()
    assert lab.range(LATER) == {LATER: b"acknowledged"}


def restart_etcd(lab: Lab, host: str) -> None:
    """Stop the etcd container, and wait until kubelet has started a new one."""
    old = lab.exec(host, ["docker", "ps", "-q", "--filter", "name=k8s_etcd_"]).strip()
    lab.exec(host, ["docker", "stop", "-t", "10", old])
    wait(lambda: lab.exec(host, ["docker", "ps", "-q", "--filter", "name=k8s_etcd_"]).strip() not in ("", old), "pod")


HEAD, FOLDER = MASTERS[0].name, "/var/backups/daily"
BACKUP, VERIFY = "orchestrator-backup-lab.service", "orchestrator-verify-lab.service"


@contextmanager
def scheduled(lab: Lab, laptop: Laptop, *options: str) -> Iterator[None]:
    """Schedule daily backups on the first master. The installation takes the first one."""
    command = ("backup", "schedule", "-i", lab.inventory, "--confirm", "lab")
    truth.create_kube_system(lab)
    done = laptop.run(*command, "--every", "1d", "--on", "1", "--folder", FOLDER, *options)
    assert done.code == 0, done
    try:
        yield
    finally:
        laptop.run(*command, "--remove")
        lab.exec(HEAD, ["rm", "-rf", FOLDER])


def test_scheduled_verification_reports_damaged_backup(fresh: Lab, laptop: Laptop) -> None:
    nagios = ("backup", "status", "-i", fresh.inventory, "--nagios")
    with scheduled(fresh, laptop, "--verify", "7d"):
        assert fresh.exec(HEAD, ["cat", f"{FOLDER}/.verify.last.lab.{HEAD}"]).split()[1:] == ["good"]
        assert laptop.run(*nagios).code == 0
        fresh.exec(HEAD, ["sh", "-c", f"truncate -s -512 {FOLDER}/*.db"])
        assert not fresh.succeeds(HEAD, ["systemctl", "start", VERIFY])
        warned = laptop.run(*nagios)
        assert (warned.code, "the verification failed" in warned.out) == (2, True), warned


def test_encrypted_backup_leaves_no_plaintext_after_power_cut(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    """The plaintext snapshot that a power cut leaves behind is removed at boot, and a missed backup is made up for."""
    key, age = tmp_path / "key.txt", "/usr/local/bin/age"
    find_plaintext = ["find", FOLDER, truth.STATE, "-type", "f", "-size", "+1M", "!", "-name", "*.age"]
    run(["age-keygen", "-o", str(key)])
    run(["docker", "cp", str(shutil.which("age")), f"{fresh.container(HEAD)}:{age}.real"])
    wrapper = f'#!/bin/sh\n[ ! -e /run/hold-age ] || exec sleep 600\nexec {age}.real "$@"\n'
    fresh.exec(HEAD, ["sh", "-c", f"cat >{age} && chmod 755 {age}"], wrapper.encode())
    with scheduled(fresh, laptop, "--encrypt-to", run(["age-keygen", "-y", str(key)]).strip()):
        first = status(fresh, laptop)[0]["name"]
        fresh.exec(HEAD, ["sh", "-c", f"touch /run/hold-age && systemctl start --no-block {BACKUP}"])
        wait(lambda: fresh.succeeds(HEAD, ["pgrep", "-fx", "sleep 600"]), "the encryption")
        assert {path.startswith(truth.STATE) for path in fresh.exec(HEAD, find_plaintext).split()} == {True}
        fresh.exec(HEAD, ["touch", "-d", "2 days ago", "/var/lib/systemd/timers/stamp-orchestrator-backup-lab.timer"])
        fresh.reboot(HEAD)
        fresh.wait_healthy()
        wait(lambda: status(fresh, laptop)[0]["name"] != first, "the backup that was due")
        assert status(fresh, laptop)[0]["last"] == "good"
        assert fresh.exec(HEAD, find_plaintext) == ""
        (path,) = fresh.exec(HEAD, ["find", FOLDER, "-name", "*.age", "!", "-name", f"{first}.*"]).split()
        verified = laptop.run("snapshot", "verify", f"{HEAD}:{path}", "-i", fresh.inventory, "--identity", key)
        assert verified.code == 0, verified


def test_cluster_that_lost_everything_is_restored_from_the_uploads(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    """A directory on each master stands in for the store. /run is not on etcd's disk, which may be nearly full."""
    schedule = ("backup", "schedule", "-i", fresh.inventory, "--confirm", "lab")
    folder = "/run/lab-backups"
    uploaders = MASTERS[:2]
    copy = tmp_path / "copy"

    def start(job: str) -> None:
        unit = f"orchestrator-{job}-lab.service"
        each(uploaders, lambda master: fresh.exec(master.name, ["systemctl", "start", unit]))

    truth.create_kube_system(fresh)
    command = 'cp --parents "$NAME" "$HOME/store"'
    done = laptop.run(*schedule, "--every", "1d", "--folder", folder, "--wal", "--upload", command, "--unencrypted")
    try:
        assert done.code == 20, done  # The store does not exist yet.
        assert all(master["upload"]["failure"] for master in status(fresh, laptop))
        each(uploaders, lambda master: fresh.exec(master.name, ["mkdir", "/root/store"]))
        fresh.put(LATER, "written after the backup")
        expected = truth.value_digests(fresh, LATER)
        for _ in range(50):  # more than one segment of 64 MB
            fresh.put("/registry/ballast", "x" * 1_400_000)
        for job in ("wal", "wal", "upload", "upload"):  # The first start may only join a run of the timer.
            start(job)
        assert laptop.run("backup", "status", "-i", fresh.inventory, "--nagios").code == 0
        for master in uploaders:
            run(["docker", "cp", f"{fresh.container(master.name)}:/root/store/.", str(copy)])
    finally:
        laptop.run(*schedule, "--remove")
        each(uploaders, lambda master: fresh.exec(master.name, ["rm", "-rf", folder, "/root/store"]))
    # Both masters began at the same moment, but neither has overwritten the other's files.
    assert {json.loads(path.read_text())["host"] for path in copy.glob("*.json")} == {"master-1", "master-2"}
    assert len(list(copy.glob("wal/0*"))) == len(list(copy.glob("wal/pieces/0*"))) == 2
    each(MASTERS, lambda master: fresh.damage(master.name))

    source = ("--snapshot", f"{copy}/", "--wal", copy, "--at", "end")
    restored = laptop.run("restore", "-i", fresh.inventory, *source, "--override", "quorum-healthy", "--confirm", "lab")
    assert restored.code == 0, restored
    assert truth.value_digests(fresh, LATER) == expected != {}
