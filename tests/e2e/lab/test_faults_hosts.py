"""Host faults: a host dies, reboots, loses its network, fills its disk, or has its files changed."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.commands import each, wait
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from tests.e2e.lab import transfers, truth
from tests.e2e.lab.disks import small_disks
from tests.e2e.lab.scene import KNOWN, Scene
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
KILL_DOCKERD = "docker kill $(docker ps -qf name=apiserver); kill -KILL $(cat /run/docker.pid)"
"""etcd outlives dockerd. The API server's stand-in must not: only Docker could identify it, as its name differs."""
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


def assert_keep_copy_runs(scene: Scene, run: str) -> None:
    assert "" in truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values(), "too late: the step has finished"


# --- power ----------------------------------------------------------------------------------------------


def test_restore_survives_power_cuts(scene: Scene) -> None:
    """The laptop loses power four times: with one master, alone in a long step, with all masters, and in `finish`."""
    lab = scene.lab
    transfers.cut_power_during_transfer(scene)

    scene.add_ballast(VICTIM)
    with scene.start_until("keep.copy acting", *scene.resuming()) as process:
        run = wait_for_keep_copy_start(scene)
        process.kill()
        assert_keep_copy_runs(scene, run)
    assert "orchestrator" not in lab.exec(transfers.MIDDLE, ["cat", transfers.KEYS])
    wait_for_keep_copy_end(scene, run)

    scene.laptop.crash_at("commit.schedule acting", *scene.resuming())
    assert list(truth.exit_statuses(lab, VICTIM, run, "keep.copy").values()) == ["0"], "the step ran once"
    each(MASTERS, lambda master: lab.reboot(master.name))
    each(MASTERS, lambda master: scene.assert_down(master.name))
    resumed = scene.resume()
    assert resumed.code == 0, resumed

    scene.laptop.crash_at("release.remove.1 acting", "finish", "-i", scene.inventory, run, "--confirm", "lab")
    finished = scene.resume(max(truth.runs(lab)))
    assert finished.code == 0, finished
    truth.assert_hash_is_restored(lab, scene.backup)
    assert truth.value_digests(lab, KNOWN) == scene.known
    assert truth.hosts_files(lab) == scene.hosts_files
    assert truth.leftovers(lab) == []
    assert truth.remaining_data(lab) == []


def test_resume_without_master_lost_in_commit(scene: Scene) -> None:
    """A master is killed in phase commit, and the restore continues without it."""
    with scene.start_until("commit.schedule acting", *scene.restore) as process:
        scene.lab.kill(VICTIM)
        process.kill()  # test_restore_survives_network_faults waits for a run to halt by itself
    refused = scene.resume()
    assert refused.code == 4, refused
    unconfirmed = scene.resume("--without", VICTIM)
    assert (unconfirmed.code, f" --destroyed {VICTIM}" in unconfirmed.next_step) == (5, True), unconfirmed
    resumed = scene.resume("--without", VICTIM, "--destroyed", VICTIM)
    assert resumed.code == 0, resumed
    assert f"{VICTIM}: never start it on its old disk" in resumed.out
    scene.assert_restored(without=(VICTIM,))
    (run,) = truth.runs(scene.lab)
    early = scene.other.run("finish", "-i", scene.inventory, run, "--confirm", "lab")
    assert early.code == 3, early
    scene.lab.wake(VICTIM)
    scene.assert_down(VICTIM)


# --- networks -------------------------------------------------------------------------------------------

RECONNECT = "ip route flush type blackhole"


@pytest.fixture
def reconnected(lab: Lab) -> Iterator[None]:
    """End the victim's partitions after the test, because a reset does not."""
    yield
    lab.exec(VICTIM, RECONNECT.split())


def cut_off(lab: Lab, address: str) -> None:
    lab.exec(VICTIM, ["ip", "route", "add", "blackhole", address])


@pytest.mark.usefixtures("reconnected")
def test_restore_survives_network_faults(scene: Scene, pausing: Path) -> None:
    """A master refuses its peers' logins, and then loses its peers, its SSH sessions and the laptop."""
    lab = scene.lab
    laptop = f"{lab.subnet}.1"
    scene.inventory = pausing
    scene.add_ballast(VICTIM)
    # Plan first: a plan that knows of the refusal sends the file another way.
    saved = scene.laptop.home / "saved.plan"
    _, *arguments, confirm, cluster = scene.restore
    planned = scene.laptop.run("plan", *arguments, "-o", saved)
    assert planned.code == 0, planned
    with (
        transfers.refusing_other_masters(scene, VICTIM),
        scene.start_until("stop.hold acting", "apply", saved, confirm, cluster) as process,
    ):
        assert f"cannot send the file to {VICTIM}" in process.progress_output
        each(PEERS, lambda peer: cut_off(lab, lab.addresses[peer]))

        process.until("keep.copy acting")
        run = wait_for_keep_copy_start(scene)
        each(MASTERS, lambda master: lab.exec(master.name, ["sh", "-c", KILL_SSH_SESSIONS]))
        assert_keep_copy_runs(scene, run)
        cut_off(lab, laptop)
        halted = process.end()
    assert halted.code == 10, halted
    assert VICTIM in halted.error, halted
    wait_for_keep_copy_end(scene, run)
    lab.exec(VICTIM, ["ip", "route", "del", "blackhole", laptop])

    with scene.start_until(f"{VICTIM} start.services acting", *scene.resuming(), "--volumes-done") as process:
        scene.run_later(VICTIM, 15, RECONNECT)
        resumed = process.end()
    assert resumed.code == 0, resumed
    scene.assert_restored()


# --- disks ----------------------------------------------------------------------------------------------


FILL = "dd if=/dev/zero of={0}/filler bs=1M 2>/dev/null; true"


def fill_master_disk(scene: Scene, path: str, words: str, *arguments: str | Path) -> None:
    with scene.start_until(words, *arguments) as process:
        scene.lab.exec(VICTIM, ["sh", "-c", FILL.format(path)])
        ended = process.end()
    assert (ended.code, VICTIM in ended.error) == (10, True), ended
    scene.lab.exec(VICTIM, ["rm", f"{path}/filler"])


@pytest.fixture
def laptop_disk(scene: Scene) -> Iterator[Path]:
    """A small disk for the first laptop's journals."""
    state = scene.laptop.home / "state"
    state.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", str(state)], check=True)
    yield state
    subprocess.run(["umount", "-l", str(state)], check=False)


def test_restore_survives_full_disks(scene: Scene, laptop_disk: Path) -> None:
    """Three disks fill up in turn: a master's state disk, its data disk, and the laptop's disk."""
    data_disk = str(Path(DATA).parent)
    with small_disks(scene.lab, VICTIM, {STATE: 128, data_disk: 600}):
        fill_master_disk(scene, STATE, "stop.hold acting", *scene.restore, "--override", "state-in-memory")
        fill_master_disk(scene, data_disk, f"{VICTIM} down.unit.docker acting", *scene.resuming())

        with scene.start_until("keep.copy acting", *scene.resuming()) as process:
            subprocess.run(["dd", "if=/dev/zero", f"of={laptop_disk}/filler"], check=False, capture_output=True)
            ended = process.end()
        assert ended.code == 0, ended
        (laptop_disk / "filler").unlink()

        status = scene.laptop.run("status", "-v", "-i", scene.inventory, *truth.runs(scene.lab))
        assert "damaged" not in status.out
        scene.assert_restored()


# --- outside interference -------------------------------------------------------------------------------


def test_restore_survives_interference(scene: Scene, pausing: Path) -> None:
    """On one master, the snapshot is corrupted twice, dockerd is killed, and somebody replaces restore.db."""
    lab = scene.lab
    scene.inventory = pausing
    transfers.corrupt_transfer(scene)
    (run,) = truth.runs(lab)

    with scene.start_until(f"{VICTIM} stop.hold done", *scene.resuming()) as process:
        process.kill()
        lab.exec(VICTIM, ["sh", "-c", KILL_DOCKERD])
    flip = f"printf x | dd of={STATE}/{run}/snapshot.db bs=1 seek=40000 conv=notrunc 2>/dev/null"
    lab.exec(VICTIM, ["sh", "-c", flip])
    halted = scene.resume("-v")
    assert (halted.code, "--volumes-done" in halted.next_step) == (10, True), halted
    assert f"{VICTIM} commit.mend acting" in halted.err

    lab.exec(VICTIM, ["sh", "-c", f"echo another >{DATA}/restore.db"])
    resumed = scene.resume("--volumes-done")
    assert resumed.code == 0, resumed
    scene.assert_restored()
    aside = f"{DATA}/restore.db.kr-{run}-*"
    assert lab.exec(VICTIM, ["sh", "-c", f"cat {aside}"]) == "another\n", "even `finish` keeps a file of unknown origin"
