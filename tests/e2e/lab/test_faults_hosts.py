"""Host faults: a host dies, reboots, freezes, loses its network, fills its disk, or has its files changed."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.lab import truth
from tests.e2e.lab.commands import each, wait
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.scene import Scene, assert_at_most_one_error
from tests.e2e.lab.truth import STATE

VICTIM = MASTERS[1].name
KILL_SSH_SESSIONS = r"""systemctl restart ssh
for file in /proc/[0-9]*/cmdline; do
    case $(tr '\0' ' ' <"$file" 2>/dev/null) in
    "sshd: "*) pid=${file#/proc/} && kill -9 "${pid%/cmdline}" ;;
    esac
done
true"""
"""Restart sshd, and kill all sessions of the old one."""
KILL_CONTAINERS = """for it in /proc/[0-9]*; do
    read -r name <"$it/comm" || continue
    case $name in etcd | python3 | containerd-shim*) kill -9 "${it#/proc/}" ;; esac
done 2>/dev/null
true"""
"""Kill the processes in the containers, and the shims that would restart them."""
PEERS = tuple(master.name for master in MASTERS if master.name != VICTIM)


def wait_for_keep_copy_start(scene: Scene) -> str:
    """Wait until the victim has started its slow `keep.copy` step, which the barrier waits for. Return the run."""
    (run,) = truth.runs(scene.lab)
    wait(lambda: truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy") != {}, "start of keep.copy")
    return run


def wait_for_keep_copy_end(scene: Scene, run: str) -> None:
    """Wait until the victim's `keep.copy` step succeeds, even with no laptop attached."""
    (attempt,) = truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy")
    wait(lambda: truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy") == {attempt: "0"}, "end of keep.copy")


def test_step_completes_once_after_laptop_crash(scene: Scene) -> None:
    """The laptop's process gets SIGKILL while phase keep copies 500 MiB on one master."""
    scene.add_ballast(VICTIM)
    with scene.start_until("keep.copy acting", *scene.restore) as process:
        run = wait_for_keep_copy_start(scene)
        process.kill()
        assert "" in truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values(), (
            "too late: the step has already finished"
        )
    wait_for_keep_copy_end(scene, run)
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert list(truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values()) == ["0"], (
        "the step was not run again"
    )
    assert_at_most_one_error(resumed)
    scene.assert_restored()


def test_steps_survive_killed_ssh_sessions(scene: Scene) -> None:
    """On every master, sshd and all its sessions are killed while phase keep copies 500 MiB on one."""
    scene.add_ballast(VICTIM)
    with scene.start_until("keep.copy acting", *scene.restore) as process:
        run = wait_for_keep_copy_start(scene)
        for master in MASTERS:
            scene.lab.exec(master.name, ["sh", "-c", KILL_SSH_SESSIONS])
        assert "" in truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values(), (
            "too late: the step has already finished"
        )
        ended = process.end()
    wait_for_keep_copy_end(scene, run)
    assert_at_most_one_error(ended)
    if ended.code == 10:
        assert_at_most_one_error(scene.resume())
    scene.assert_restored()


def test_plan_is_refused_when_master_is_down(scene: Scene) -> None:
    scene.lab.kill(VICTIM)
    refused = scene.laptop.run("plan", "-i", scene.inventory, "--snapshot", scene.backup.path)
    assert refused.code == 4, refused
    assert VICTIM in refused.error
    scene.lab.wake(VICTIM)
    scene.lab.wait_healthy()
    without = [master.name for master in MASTERS if not scene.lab.succeeds(master.name, ["test", "-e", STATE])]
    assert without == [master.name for master in MASTERS]
    scene.assert_as_before()


def test_restore_without_destroyed_master(scene: Scene) -> None:
    """A master and its volume are lost before the plan, and the restore leaves that master out."""
    scene.lab.exec(VICTIM, ["sh", "-c", f"systemctl stop kublr kublr-kubelet docker.socket docker; rm -rf {DATA}"])
    scene.lab.kill(VICTIM)
    refused = scene.laptop.run(*scene.restore)
    assert refused.code == 4, refused
    assert "--without HOST" in refused.error
    ended = scene.laptop.run(*scene.restore, "--without", VICTIM, "--destroyed", VICTIM)
    assert ended.code == 0, ended
    assert f"{VICTIM}: never start it on its old disk" in ended.out
    scene.assert_restored(without=(VICTIM,))


def test_resume_without_master_lost_in_commit(scene: Scene) -> None:
    """A master is killed in phase commit, and the restore continues without it."""
    with scene.start_until("commit.schedule acting", *scene.restore) as process:
        scene.lab.kill(VICTIM)
        ended = process.end()
    assert ended.code == 10, ended
    refused = scene.resume()
    assert refused.code == 4, refused
    unconfirmed = scene.resume("--without", VICTIM)
    assert (unconfirmed.code, unconfirmed.next_step.endswith(f" --destroyed {VICTIM}")) == (5, True), unconfirmed
    resumed = scene.resume("--without", VICTIM, "--destroyed", VICTIM)
    assert resumed.code == 0, resumed
    assert f"{VICTIM}: never start it on its old disk" in resumed.out
    scene.assert_restored(without=(VICTIM,))
    (run,) = truth.runs(scene.lab)
    early = scene.other.run("finish", "-i", scene.inventory, run, "--confirm", "lab")
    assert early.code == 3, early
    scene.lab.wake(VICTIM)
    scene.assert_down(VICTIM)


def test_resume_after_power_cut_during_commit(scene: Scene) -> None:
    """All masters and the laptop lose power."""
    scene.crash_at("commit.schedule acting", *scene.restore)
    each(MASTERS, lambda master: scene.lab.kill(master.name))
    each(MASTERS, lambda master: scene.lab.wake(master.name))
    for master in MASTERS:
        scene.assert_down(master.name)
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    scene.assert_restored()


def test_restore_survives_partition_between_laptop_and_master(scene: Scene) -> None:
    """The laptop cannot reach one master for a while in phase keep."""
    laptop = f"{scene.lab.subnet}.1"
    with scene.start_until("keep.copy acting", *scene.restore) as process:
        scene.run_later(VICTIM, 45, f"ip route del blackhole {laptop}")
        scene.lab.exec(VICTIM, ["ip", "route", "add", "blackhole", laptop])
        ended = process.end()
    assert_at_most_one_error(ended)
    if ended.code == 10:
        assert_at_most_one_error(scene.resume())
    scene.assert_restored()


def test_restore_survives_partition_between_masters(scene: Scene) -> None:
    """A master's peers cannot reach it for a while, from phase stop on."""
    addresses = [scene.lab.addresses[peer] for peer in PEERS]
    with scene.start_until("stop.hold acting", *scene.restore) as process:
        heal = "; ".join(f"ip route del blackhole {address}" for address in addresses)
        scene.run_later(VICTIM, 60, heal)
        for address in addresses:
            scene.lab.exec(VICTIM, ["ip", "route", "add", "blackhole", address])
        ended = process.end()
    assert ended.code == 0, ended
    assert_at_most_one_error(ended)
    scene.assert_restored()


# --- disks ----------------------------------------------------------------------------------------------


@contextlib.contextmanager
def small_disk(lab: Lab, host: str, path: str, mib: int) -> Iterator[None]:
    """Mount a small separate disk on the directory, keeping the directory's content."""
    stop, start = "systemctl stop kublr kublr-kubelet docker.socket docker", "systemctl start kublr"
    mount = f"mkdir -p -m 700 {path} /mnt/small && mount -t tmpfs -o size={mib}m,mode=700 tmpfs /mnt/small"
    mount += f" && cp -a {path}/. /mnt/small"
    lab.exec(host, ["sh", "-c", f"{stop}; {mount} && mount --move /mnt/small {path} || mount --bind /mnt/small {path}"])
    lab.exec(host, ["sh", "-c", start])
    lab.wait_healthy()
    try:
        yield
    finally:
        lab.exec(host, ["sh", "-c", f"{stop}; umount -l {path}; umount -l /mnt/small || true"])


FILL = "dd if=/dev/zero of={0}/filler bs=1M 2>/dev/null; true"


@pytest.mark.parametrize(
    ("path", "mib", "words"),
    [
        pytest.param(STATE, 90, "stop.hold acting", id="stop"),
        pytest.param(str(Path(DATA).parent), 600, "down.unit.docker acting", id="keep"),
    ],
)
def test_resume_after_master_disk_fills_up(path: str, mib: int, words: str, scene: Scene) -> None:
    """A master's disk fills up: as phase stop starts, or before the old data is copied."""
    with small_disk(scene.lab, VICTIM, path, mib):
        with scene.start_until(words, *scene.restore) as process:
            scene.lab.exec(VICTIM, ["sh", "-c", FILL.format(path)])
            ended = process.end()
        assert ended.code == 10, ended
        assert VICTIM in ended.error
        scene.lab.exec(VICTIM, ["rm", f"{path}/filler"])
        resumed = scene.resume()
        assert resumed.code == 0, resumed
        scene.assert_restored()


# --- outside interference -------------------------------------------------------------------------------


def test_corrupted_snapshot_is_copied_again(scene: Scene) -> None:
    """One master's copy of the snapshot is corrupted between the phases stage and commit."""
    scene.crash_at("stop.hold acting", *scene.restore)
    (run,) = truth.runs(scene.lab)
    flip = f"printf x | dd of={STATE}/{run}/snapshot.db bs=1 seek=40000 conv=notrunc 2>/dev/null"
    scene.lab.exec(VICTIM, ["sh", "-c", flip])
    resumed = scene.resume("-v")
    assert resumed.code == 0, resumed
    assert f"{VICTIM} commit.mend acting" in resumed.err
    scene.assert_restored()


def test_foreign_restore_db_is_moved_aside_and_kept(scene: Scene, pausing: Path) -> None:
    """Somebody replaces restore.db on one master during the pause."""
    scene.inventory = pausing
    assert scene.laptop.run(*scene.restore).code == 10
    scene.lab.exec(VICTIM, ["sh", "-c", f"echo another >{DATA}/restore.db"])
    (run,) = truth.runs(scene.lab)
    resumed = scene.resume("--volumes-done")
    assert resumed.code == 0, resumed
    aside = f"{DATA}/restore.db.kr-{run}-*"
    assert scene.lab.exec(VICTIM, ["sh", "-c", f"cat {aside}"]) == "another\n", "a file of unknown origin is kept"
    scene.assert_restored()
    assert scene.lab.exec(VICTIM, ["sh", "-c", f"cat {aside}"]) == "another\n", "also after finish"


def test_restore_completes_after_dockerd_is_killed(scene: Scene) -> None:
    """On one master, dockerd is killed in phase stop, and its containers may outlive it."""
    with scene.start_until("stop.hold acting", *scene.restore) as process:
        process.until(f"{VICTIM} stop.hold done")
        scene.lab.exec(VICTIM, ["sh", "-c", "kill -KILL $(cat /run/docker.pid)"])
        ended = process.end()
    if ended.code == 0:  # docker's unit and its containers had already stopped
        assert_at_most_one_error(ended)
        scene.assert_restored()
        return
    assert ended.code == 10, ended
    # The API server stand-in has a different process name, so only Docker could identify its process.
    assert f"{VICTIM}: port 6443 still listens" in ended.error
    scene.lab.exec(VICTIM, ["sh", "-c", KILL_CONTAINERS])
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    scene.assert_restored()
