"""etcd as a systemd unit, with API servers on the same hosts or on separate ones."""

import json
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from harness.commands import each, run, wait
from harness.lab.hosts import MASTERS, WORKERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from harness.snapshots import PREFIX, tools_of
from tests.e2e.lab import truth
from tests.e2e.lab.conftest import rebuild_lab
from tests.e2e.lab.systemd import CONFIG_FILE_MASTER, DATA, MEMBER, UNITS, WAL, Systemd, initial_snapshot
from tests.e2e.lab.truth import STATE
from tests.support.age_keys import make_age_key

LATER = f"{PREFIX}configmaps/namespace-later/"


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest, lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Systemd]:
    """The converted lab. Each test resets it, with the etcd of its choice."""
    lab.reset()  # the previous test may have left a host powered off
    cluster = Systemd(lab, tmp_path_factory.mktemp("systemd") / "inventory.yml")
    cluster.provision()
    yield cluster
    if request.session.items[-1].path == request.path:
        lab.down()
    else:
        rebuild_lab(lab)


def back_up_then_write(cluster: Systemd, path: Path) -> Path:
    """Take a backup, then write more keys."""
    backup = cluster.back_up(path / "backup.db")
    for number in range(5):
        cluster.lab.put(f"{LATER}object-{number}", "written after the backup")
    return backup


def restore(cluster: Systemd, backup: Path) -> tuple[str | Path, ...]:
    arguments = ("--snapshot", backup, "--override", "quorum-healthy", "--confirm", "lab")
    return ("restore", "-i", cluster.inventory, *arguments)


def cut_power(lab: Lab, laptop: Laptop, host: str, words: str, *arguments: str | Path) -> None:
    """Kill a command once it has printed the text, and reboot the host."""
    laptop.crash_at(words, *arguments)
    lab.reboot(host)
    lab.succeeds(host, ["systemctl", "is-system-running", "--wait"])
    truth.expire_heartbeat(lab)


def assert_wal_on_its_mount(cluster: Systemd) -> None:
    """Assert that the WAL directory is still mounted, that etcd writes to it, and that its other files remain."""
    lab = cluster.lab
    assert lab.succeeds(CONFIG_FILE_MASTER.name, ["mountpoint", "-q", WAL])
    assert lab.succeeds(CONFIG_FILE_MASTER.name, ["test", "-d", f"{WAL}/lost+found"])
    opened = f"ls -l /proc/$(pidof etcd)/fd | grep -c ' {WAL}/[^/]*[.]wal$'"
    assert int(lab.exec(CONFIG_FILE_MASTER.name, ["sh", "-c", opened])) > 0
    assert not lab.succeeds(CONFIG_FILE_MASTER.name, ["test", "-e", f"{MEMBER}/wal"])


def assert_restored(cluster: Systemd, output: str) -> None:
    """Assert that every member has exactly the snapshot's data, and that the run left only the kept old data."""
    result, lab = json.loads(output), cluster.lab
    assert result["proof"]["cluster_id"] == result["expected"]["cluster_id"]
    assert lab.range(LATER) == {}
    assert len(truth.hashes(lab)) == 1
    for master in MASTERS:
        assert cluster.active(master, "etcd") == ["active"]
        owners = lab.exec(
            master.name, ["sh", "-c", f"stat -c %U:%G {DATA}/default/member/* {WAL} {WAL}/*.wal 2>/dev/null || true"]
        )
        assert set(owners.split()) == {"etcd:etcd"}
    assert_wal_on_its_mount(cluster)
    assert not [line for line in truth.leftovers(lab) if STATE in line or "orchestrator" in line]


def test_debian_etcd_is_restored_through_power_cuts_and_rolled_back(
    cluster: Systemd, laptop: Laptop, other_laptop: Laptop, tmp_path: Path
) -> None:
    """The etcdctl of etcd 3.4.23 does the restore. The laptop and a master lose power before and in the outage."""
    cluster.reset(initial_snapshot(cluster.lab), tools_of("3.4.23"))
    lab, backup = cluster.lab, back_up_then_write(cluster, tmp_path)
    before, cluster_id = lab.range(LATER), lab.hashkv(MASTERS[0].name).cluster_id
    victim = CONFIG_FILE_MASTER.name
    resume = ("resume", "--confirm", "lab", "-i", cluster.inventory)
    cut_power(lab, laptop, victim, f"{victim} stage.restore acting", *restore(cluster, backup))
    for master in MASTERS:
        assert set(cluster.active(master, *UNITS)) == {"active"}, "nothing was stopped yet"
    cut_power(lab, laptop, victim, "keep.aside done", *resume)
    for master in MASTERS:
        assert set(cluster.active(master, *UNITS)) == {"inactive"}, "held, through a reboot"
    resumed = other_laptop.run(*resume, "--json")
    assert resumed.code == 0, resumed
    assert_restored(cluster, resumed.out)
    for master in MASTERS:
        assert set(cluster.active(master, "kube-scheduler", "kube-apiserver")) == {"active"}
    wait(lambda: all(cluster.is_ready(master) for master in MASTERS), "API server that is ready on every master")

    # Without a bump, the rollback moves the old data back, and with it the WAL on its own mount.
    without_bump = tmp_path / "without-bump.yml"
    without_bump.write_text(cluster.inventory.read_text().replace("policies:", "policies:\n  bump_revision: 'off'"))
    rolled = laptop.run("rollback", "-i", without_bump, "--confirm", "lab")
    assert rolled.code == 0, rolled
    assert (lab.range(LATER), lab.hashkv(MASTERS[0].name).cluster_id) == (before, cluster_id)
    assert_wal_on_its_mount(cluster)
    assert all(cluster.active(master, *UNITS) == ["active"] * 3 for master in MASTERS)
    finished = laptop.run("finish", "-i", cluster.inventory, "--confirm", "lab")
    assert finished.code == 0, finished
    for master in MASTERS:
        assert lab.exec(master.name, ["sh", "-c", f"find {DATA} -name '*kr-*'"]) == ""


@pytest.fixture
def gnu_tar(cluster: Systemd, tmp_path: Path) -> Iterator[None]:
    """`--with-secrets` needs GNU tar, and master-2 has only BusyBox's."""
    lab = cluster.lab
    run(["docker", "cp", "--follow-link", f"{lab.container('master-1')}:/usr/bin/tar", str(tmp_path / "tar")])
    run(["docker", "cp", str(tmp_path / "tar"), f"{lab.container('master-2')}:/usr/local/sbin/tar"])
    yield
    lab.exec("master-2", ["rm", "/usr/local/sbin/tar"])


@pytest.mark.usefixtures("gnu_tar")
def test_masters_with_only_their_programs_are_rebuilt(cluster: Systemd, laptop: Laptop, tmp_path: Path) -> None:
    lab = cluster.lab
    cluster.reset(initial_snapshot(lab))
    identity, recipient = make_age_key(tmp_path / "key.txt")
    laptop.json(
        "backup", "-i", cluster.inventory, "--to", tmp_path / "copy", "--with-secrets", "--encrypt-to", recipient
    )
    wipe = f"""systemctl disable --now {" ".join(UNITS)}
rm -rf /etc/systemd/system/etcd.service* /etc/systemd/system/kube-*.service /etc/default/etcd /etc/etcd
rm -rf /etc/kubernetes {DATA}/default {WAL}/*.wal {WAL}/*.tmp
systemctl daemon-reload"""
    each(MASTERS, lambda master: lab.exec(master.name, ["sh", "-c", wipe]))

    source = ("--snapshot", f"{tmp_path}/copy/", "--identity", identity, "--with-secrets")
    restored = laptop.run("restore", "-i", cluster.inventory, *source, "--confirm", "lab", "--json")

    assert restored.code == 0, restored
    assert_restored(cluster, restored.out)
    for master in MASTERS:
        assert set(lab.exec(master.name, ["systemctl", "is-enabled", *UNITS]).split()) == {"enabled"}


def test_single_member_with_debian_defaults_is_restored(cluster: Systemd, laptop: Laptop, tmp_path: Path) -> None:
    """The member sets only its name and data directory, so etcd listens on localhost without TLS."""
    lab, name = cluster.lab, MASTERS[0].name
    cluster.reset(initial_snapshot(lab), tools_of("3.4.23"))
    cluster.make_standalone(MASTERS[0])
    hosts = lab.exec(name, ["cat", "/etc/hosts"])
    lab.exec(name, ["etcdctl", "put", "key", "in the backup"])
    taken = laptop.run("backup", "-i", cluster.inventory, "--to", tmp_path / "backups")
    assert taken.code == 0, taken
    lab.exec(name, ["etcdctl", "put", "key", "later"])
    (backup,) = (tmp_path / "backups").rglob("*.db")

    restored = laptop.run(*restore(cluster, backup))

    assert restored.code == 0, restored
    assert lab.exec(name, ["etcdctl", "get", "key", "--print-value-only"]).strip() == "in the backup"
    assert lab.exec(name, ["cat", "/etc/hosts"]) == hosts


def test_check_reports_master_whose_tool_is_too_old(cluster: Systemd, laptop: Laptop, tmp_path: Path) -> None:
    """The versions of a stopped cluster are read from the binaries on its hosts."""
    lab, tools = cluster.lab, tools_of("3.6.16")
    cluster.reset(initial_snapshot(lab), tools)
    backup, outdated = back_up_then_write(cluster, tmp_path), MASTERS[2].name
    each(MASTERS, lambda master: lab.exec(master.name, ["systemctl", "stop", "kube-apiserver", "etcd"]))
    lab.exec(outdated, ["rm", "/usr/bin/etcdutl"])
    run(["docker", "cp", str(tools_of("3.4.23").status), f"{lab.container(outdated)}:/usr/bin/etcdctl"])
    checked = laptop.run("check", "-i", cluster.inventory, "--snapshot", backup, "--json")
    findings = {finding["name"]: finding["host"] for finding in json.loads(checked.out)["findings"]}
    assert findings.get("tool") == outdated, checked.out


def test_separate_api_servers_are_held_down_with_masters(
    cluster: Systemd, laptop: Laptop, other_laptop: Laptop, tmp_path: Path
) -> None:
    """The members run the newest etcd, which an older tool restores."""
    tools = replace(tools_of("3.7.3"), status=tools_of("3.5.16").status)
    cluster.reset(initial_snapshot(cluster.lab), tools, apart=True)
    lab, backup = cluster.lab, back_up_then_write(cluster, tmp_path)
    cluster_id = lab.hashkv(MASTERS[0].name).cluster_id
    for undone in (True, False):
        cut_power(lab, laptop, WORKERS[0].name, "commit.place done", *restore(cluster, backup))
        for host in WORKERS:
            assert set(cluster.active(host, "kube-scheduler", "kube-apiserver")) == {"inactive"}, (
                "held with the masters"
            )
        if undone:
            aborted = other_laptop.run("abort", "-i", cluster.inventory, "--confirm", "lab")
            assert aborted.code == 0, aborted
            assert (len(lab.range(LATER)), lab.hashkv(MASTERS[0].name).cluster_id) == (5, cluster_id)
        else:
            resumed = other_laptop.run("resume", "--confirm", "lab", "-i", cluster.inventory, "--json")
            assert resumed.code == 0, resumed
            assert_restored(cluster, resumed.out)
            assert json.loads(resumed.out)["expected"]["revision"] > 1_000_000_000, "with a revision bump"
        for host in WORKERS:
            assert cluster.active(host, "kube-scheduler", "kube-apiserver") == ["active"] * 2
            assert cluster.is_ready(host)


def test_salvage_restore_and_join_after_losing_two_masters(
    cluster: Systemd, laptop: Laptop, other_laptop: Laptop, tmp_path: Path
) -> None:
    """The survivor's data is salvaged and restored on it alone. The others return on their old disks and rejoin."""
    cluster.reset(initial_snapshot(cluster.lab))
    lab, (survivor, *lost), key = cluster.lab, MASTERS, f"{LATER}last"
    lab.put(key, "written last")
    each(lost, lambda master: lab.kill(master.name))
    salvaged = tmp_path / "salvaged.db"
    ended = laptop.run("salvage", "-i", cluster.inventory, "--to", salvaged)
    assert ended.code == 0, ended
    without_lost = [word for master in lost for word in ("--without", master.name, "--destroyed", master.name)]
    restored = laptop.run(*restore(cluster, salvaged), *without_lost, "--json")
    assert restored.code == 0, restored
    assert lab.range(key) == {key: b"written last"}

    refused = ["sh", "-c", "journalctl -u etcd | grep -qi 'cluster id mismatch'"]
    for number, master in enumerate(lost, start=1):
        lab.wake(master.name)
        wait(partial(lab.succeeds, master.name, refused), f"{master.name} refused")
        assert len(lab.etcdctl("member", "list", host=survivor.name)["members"]) == number
        laptop.crash_at("commit.join acting", "join", master.name, "-i", cluster.inventory, "--confirm", "lab")
        truth.expire_heartbeat(lab)
        joined = other_laptop.run("resume", "--confirm", "lab", "-i", cluster.inventory)
        assert joined.code == 0, joined
    members = lab.etcdctl("member", "list", host=survivor.name)["members"]
    assert [member.get("isLearner", False) for member in members] == [False] * 3
    assert len(truth.hashes(lab)) == 1
    assert lab.range(key, lost[1].name) == {key: b"written last"}


def test_unlock_of_reinit_removes_staged_wal(cluster: Systemd, laptop: Laptop, other_laptop: Laptop) -> None:
    """The laptop crashes while the member joins, and the master reboots. The old data stays, and a new run succeeds."""
    cluster.reset(initial_snapshot(cluster.lab))
    lab, failed = cluster.lab, CONFIG_FILE_MASTER
    lab.exec(failed.name, ["sh", "-c", f"systemctl stop kube-apiserver etcd; rm {WAL}/*.wal {MEMBER}/snap/db"])
    reinit = ("reinit", failed.name, "-i", cluster.inventory, "--confirm", "lab")
    cut_power(lab, laptop, failed.name, "commit.join acting", *reinit)
    run = truth.runs(lab, failed.name)[-1]
    staged = f"{WAL}/.kr-{run}.staged"  # whether the join had reached this point or not
    lab.exec(failed.name, ["sh", "-c", f"mkdir -p {staged} && head -c 64000000 /dev/zero >{staged}/0.wal"])
    aside = ["sh", "-c", f"find {DATA} -path '*.kr-{run}*' ! -path '*.staged*' -exec stat -c '%i %s %n' {{}} +"]
    old = lab.exec(failed.name, aside)
    assert old, "the old data was set aside"
    shown = other_laptop.run("unlock", "-i", cluster.inventory, "--dry-run", "-v")
    assert staged in shown.out, shown

    unlocked = other_laptop.run("unlock", "-i", cluster.inventory, "--confirm", "lab")

    assert unlocked.code == 0, unlocked
    assert not lab.succeeds(failed.name, ["test", "-e", staged])
    assert lab.exec(failed.name, aside) == old
    assert set(cluster.active(failed, *UNITS)) == {"inactive"}, "the master stays down"
    rejoined = other_laptop.run(*reinit, "--json")
    assert rejoined.code == 0, rejoined
    assert len(truth.hashes(lab)) == 1
    assert_wal_on_its_mount(cluster)
