"""Faults of the hosts: they die, reboot, freeze, lose the network, fill up, or somebody changes their files."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.lab import truth
from tests.e2e.lab.commands import each, wait
from tests.e2e.lab.fault_table import BETWEEN, GAPS
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.scene import Scene, assert_at_most_one_error
from tests.e2e.lab.truth import STATE

pytestmark = pytest.mark.faults

ACTS = {"stop": "down.unit.docker", "keep": "keep.copy", "commit": "commit.schedule", "start": "start.lift"}
VICTIM = MASTERS[1].name
CUT = r"""systemctl restart ssh
for file in /proc/[0-9]*/cmdline; do
    case $(tr '\0' ' ' <"$file" 2>/dev/null) in
    "sshd: "*) pid=${file#/proc/} && kill -9 "${pid%/cmdline}" ;;
    esac
done
true"""
"""Start a new sshd, and end all sessions of the old one."""
KILL_CONTAINERS = """for it in /proc/[0-9]*; do
    read -r name <"$it/comm" || continue
    case $name in etcd | python3 | containerd-shim*) kill -9 "${it#/proc/}" ;; esac
done 2>/dev/null
true"""
"""Kill the processes in the containers, and the shims that would restart them."""
PEERS = tuple(master.name for master in MASTERS if master.name != VICTIM)


def in_the_middle_of_keep(scene: Scene) -> str:
    """Wait until only the victim runs an act that takes seconds, and the barrier waits for it; return the run."""
    (run,) = truth.runs(scene.lab)
    wait(lambda: truth.ends(scene.lab, VICTIM, run, "keep.copy") != {}, "an act that has begun")
    return run


def ended_by_itself(scene: Scene, run: str) -> None:
    """Wait for the end of that act, which nobody watches."""
    (attempt,) = truth.ends(scene.lab, VICTIM, run, "keep.copy")
    wait(lambda: truth.ends(scene.lab, VICTIM, run, "keep.copy") == {attempt: "0"}, "the end of the act")


def test_laptop_killed_in_an_act(scene: Scene) -> None:
    """The laptop's process gets SIGKILL while phase keep copies 500 MiB on one master."""
    scene.loads(VICTIM)
    with scene.starts("keep.copy acting", *scene.restore) as process:
        run = in_the_middle_of_keep(scene)
        process.kill()
        assert "" in truth.ends(scene.lab, VICTIM, run, "keep.copy").values(), "too late: the act has ended"
    ended_by_itself(scene, run)
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    assert list(truth.ends(scene.lab, VICTIM, run, "keep.copy").values()) == ["0"], "it was not run again"
    assert_at_most_one_error(resumed)
    scene.ends_restored()


def test_acts_outlive_sshd(scene: Scene) -> None:
    """On every master, sshd and all its sessions are killed while phase keep copies 500 MiB on one."""
    scene.loads(VICTIM)
    with scene.starts("keep.copy acting", *scene.restore) as process:
        run = in_the_middle_of_keep(scene)
        for master in MASTERS:
            scene.lab.exec(master.name, ["sh", "-c", CUT])
        assert "" in truth.ends(scene.lab, VICTIM, run, "keep.copy").values(), "too late: the act has ended"
        ended = process.end()
    ended_by_itself(scene, run)
    assert_at_most_one_error(ended)
    if ended.code == 10:
        assert_at_most_one_error(scene.resumes())
    scene.ends_restored()


def test_sshd_restarted(scene: Scene) -> None:
    """On every master, sshd restarts in phase keep and leaves its sessions alone."""
    with scene.starts("keep.copy acting", *scene.restore) as process:
        for master in MASTERS:
            scene.lab.exec(master.name, ["systemctl", "restart", "ssh"])
        ended = process.end()
    assert ended.code == 0, ended
    assert_at_most_one_error(ended)
    scene.ends_restored()


def test_master_dead_at_planning(scene: Scene) -> None:
    scene.lab.kill(VICTIM)
    refused = scene.laptop.run("plan", "-i", scene.inventory, "--snapshot", scene.backup.path)
    assert refused.code == 4, refused
    assert VICTIM in refused.error
    scene.lab.wake(VICTIM)
    scene.lab.wait_healthy()
    without = [master.name for master in MASTERS if not scene.lab.succeeds(master.name, ["test", "-e", STATE])]
    assert without == [master.name for master in MASTERS]
    scene.ends_as_before()


def test_master_lost_before(scene: Scene) -> None:
    """A master and its volume are lost before the plan, and the restore leaves that master out."""
    scene.lab.exec(VICTIM, ["sh", "-c", f"systemctl stop kublr kublr-kubelet docker.socket docker; rm -rf {DATA}"])
    scene.lab.kill(VICTIM)
    refused = scene.laptop.run(*scene.restore)
    assert refused.code == 4, refused
    assert "--without HOST" in refused.error
    ended = scene.laptop.run(*scene.restore, "--without", VICTIM, "--destroyed", VICTIM)
    assert ended.code == 0, ended
    assert f"{VICTIM}: never start it on its old disk" in ended.out
    scene.ends_restored(without=(VICTIM,))


def test_master_dies_before_the_start(scene: Scene) -> None:
    """A master is killed in phase commit, and comes back later."""
    with scene.starts("commit.schedule acting", *scene.restore) as process:
        scene.lab.kill(VICTIM)
        ended = process.end()
    assert ended.code == 10, ended
    for peer in PEERS:
        assert truth.active(scene.lab, peer) == ["inactive"] * 3
    scene.lab.wake(VICTIM)
    scene.is_down(VICTIM)
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    assert_at_most_one_error(ended)
    scene.ends_restored()


def test_master_lost_for_good(scene: Scene) -> None:
    """A master is killed in phase commit, and the restore continues without it."""
    with scene.starts("commit.schedule acting", *scene.restore) as process:
        scene.lab.kill(VICTIM)
        ended = process.end()
    assert ended.code == 10, ended
    refused = scene.resumes()
    assert refused.code == 4, refused
    unsaid = scene.resumes("--without", VICTIM)
    assert (unsaid.code, unsaid.next_step.endswith(f" --destroyed {VICTIM}")) == (5, True), unsaid
    resumed = scene.resumes("--without", VICTIM, "--destroyed", VICTIM)
    assert resumed.code == 0, resumed
    assert f"{VICTIM}: never start it on its old disk" in resumed.out
    scene.ends_restored(without=(VICTIM,))
    (run,) = truth.runs(scene.lab)
    early = scene.other.run("finish", "-i", scene.inventory, run, "--confirm", "lab")
    assert early.code == 3, early
    scene.lab.wake(VICTIM)
    scene.is_down(VICTIM)


@pytest.mark.parametrize("phase", GAPS)
def test_reboot_in(phase: str, scene: Scene) -> None:
    """A master reboots in this phase while the laptop is dead."""
    scene.dies_at(f"{ACTS[phase]} acting", *scene.restore)
    if phase == "start":  # some masters may already start: all are committed
        scene.lab.reboot(VICTIM)
    else:
        scene.reboots(VICTIM)
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    scene.ends_restored()


@pytest.mark.parametrize("phase", BETWEEN)
def test_reboot_after(phase: str, scene: Scene) -> None:
    """A reboot between a phase's end and the next one's beginning."""
    with scene.starts(f"{ACTS[phase]} acting", *scene.restore) as process:
        process.popen.send_signal(signal.SIGINT)
        ended = process.end()
    assert ended.code == 130, ended
    (run,) = truth.runs(scene.lab)
    begun = [truth.ends(scene.lab, master.name, run, ACTS[BETWEEN[phase]]) for master in MASTERS]
    assert begun == [{}] * 3, "the next phase had begun"
    for master in MASTERS:
        scene.reboots(master.name)
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    scene.ends_restored()


@pytest.mark.parametrize("phase", ["keep", "commit"])
def test_power_cut_in(phase: str, scene: Scene) -> None:
    """All masters and the laptop lose power in this phase."""
    scene.dies_at(f"{ACTS[phase]} acting", *scene.restore)
    each(MASTERS, lambda master: scene.lab.kill(master.name))
    each(MASTERS, lambda master: scene.lab.wake(master.name))
    for master in MASTERS:
        scene.is_down(master.name)
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    scene.ends_restored()


def test_reboot_in_the_pause(scene: Scene, pausing: Path) -> None:
    """All masters reboot while the run waits for the persistent volumes."""
    scene.inventory = pausing
    paused = scene.laptop.run(*scene.restore)
    assert paused.code == 10, paused
    for master in MASTERS:
        scene.reboots(master.name)
    resumed = scene.resumes("--volumes-done")
    assert resumed.code == 0, resumed
    scene.ends_restored()


def test_master_paused(scene: Scene) -> None:
    """A master freezes for a minute in phase keep."""
    with scene.starts("keep.copy acting", *scene.restore) as process, scene.lab.paused(VICTIM, 60):
        ended = process.end()
    assert_at_most_one_error(ended)
    if ended.code == 10:
        assert_at_most_one_error(scene.resumes())
    scene.ends_restored()


def test_cut_off_from_the_laptop(scene: Scene) -> None:
    """The laptop cannot reach one master for a while in phase keep."""
    laptop = f"{scene.lab.subnet}.1"
    with scene.starts("keep.copy acting", *scene.restore) as process:
        scene.in_a_while(VICTIM, 45, f"ip route del blackhole {laptop}")
        scene.lab.exec(VICTIM, ["ip", "route", "add", "blackhole", laptop])
        ended = process.end()
    assert_at_most_one_error(ended)
    if ended.code == 10:
        assert_at_most_one_error(scene.resumes())
    scene.ends_restored()


def test_cut_off_from_its_peers(scene: Scene) -> None:
    """A master's peers cannot reach it for a while, from phase stop on."""
    addresses = [scene.lab.addresses[peer] for peer in PEERS]
    with scene.starts("stop.hold acting", *scene.restore) as process:
        heal = "; ".join(f"ip route del blackhole {address}" for address in addresses)
        scene.in_a_while(VICTIM, 60, heal)
        for address in addresses:
            scene.lab.exec(VICTIM, ["ip", "route", "add", "blackhole", address])
        ended = process.end()
    assert ended.code == 0, ended
    assert_at_most_one_error(ended)
    scene.ends_restored()


# --- disks ----------------------------------------------------------------------------------------------


@contextlib.contextmanager
def small_disk(lab: Lab, host: str, path: str, mib: int) -> Iterator[None]:
    """Mount a small separate disk on that folder, with the folder's content."""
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
        pytest.param(STATE, 90, "safeguard.copy done", id="stage"),
        pytest.param(STATE, 90, "stop.hold acting", id="stop"),
        pytest.param(str(Path(DATA).parent), 600, "down.unit.docker acting", id="keep"),
    ],
)
def test_disk_full(path: str, mib: int, words: str, scene: Scene) -> None:
    """A master's disk fills up: while the snapshot arrives, as phase stop starts, or before the old data is copied."""
    with small_disk(scene.lab, VICTIM, path, mib):
        with scene.starts(words, *scene.restore) as process:
            scene.lab.exec(VICTIM, ["sh", "-c", FILL.format(path)])
            ended = process.end()
        assert ended.code == 10, ended
        assert VICTIM in ended.error
        scene.lab.exec(VICTIM, ["rm", f"{path}/filler"])
        resumed = scene.resumes()
        assert resumed.code == 0, resumed
        scene.ends_restored()


# --- somebody interferes --------------------------------------------------------------------------------


def test_snapshot_corrupted(scene: Scene) -> None:
    """One master's copy of the snapshot is corrupted between the phases stage and commit."""
    scene.dies_at("stop.hold acting", *scene.restore)
    (run,) = truth.runs(scene.lab)
    flip = f"printf x | dd of={STATE}/{run}/snapshot.db bs=1 seek=40000 conv=notrunc 2>/dev/null"
    scene.lab.exec(VICTIM, ["sh", "-c", flip])
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    assert f"{VICTIM} commit.mend acting" in resumed.err
    scene.ends_restored()


def test_restore_db_replaced(scene: Scene, pausing: Path) -> None:
    """Somebody replaces restore.db on one master during the pause."""
    scene.inventory = pausing
    assert scene.laptop.run(*scene.restore).code == 10
    scene.lab.exec(VICTIM, ["sh", "-c", f"echo another >{DATA}/restore.db"])
    (run,) = truth.runs(scene.lab)
    resumed = scene.resumes("--volumes-done")
    assert resumed.code == 0, resumed
    aside = f"{DATA}/restore.db.kr-{run}-*"
    assert scene.lab.exec(VICTIM, ["sh", "-c", f"cat {aside}"]) == "another\n", "whose it is nobody knows: it stays"
    scene.ends_restored()
    assert scene.lab.exec(VICTIM, ["sh", "-c", f"cat {aside}"]) == "another\n", "also after finish"


def test_docker_hangs(scene: Scene) -> None:
    """On one master, dockerd freezes for a while just before it is to be stopped."""
    with scene.starts("stop.hold acting", *scene.restore) as process:
        scene.in_a_while(VICTIM, 25, "kill -CONT $(cat /run/docker.pid)")
        scene.lab.exec(VICTIM, ["sh", "-c", "kill -STOP $(cat /run/docker.pid)"])
        ended = process.end()
    assert ended.code == 0, ended
    assert_at_most_one_error(ended)
    scene.ends_restored()


def test_dockerd_killed(scene: Scene) -> None:
    """On one master, dockerd is killed in phase stop, and its containers may outlive it."""
    with scene.starts("stop.hold acting", *scene.restore) as process:
        process.until(f"{VICTIM} stop.hold done")
        scene.lab.exec(VICTIM, ["sh", "-c", "kill -KILL $(cat /run/docker.pid)"])
        ended = process.end()
    if ended.code == 0:  # docker's unit and its containers had already stopped
        assert_at_most_one_error(ended)
        scene.ends_restored()
        return
    assert ended.code == 10, ended
    # The stand-in for the API server has another name, so only Docker could say which process it is.
    assert f"{VICTIM}: port 6443 still listens" in ended.error
    scene.lab.exec(VICTIM, ["sh", "-c", KILL_CONTAINERS])
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    scene.ends_restored()


def test_crash_loop(scene: Scene) -> None:
    """Before the restore, every master's etcd container exits as soon as it starts."""
    ruin = f"dd if=/dev/zero of={DATA}/member/snap/db bs=4096 count=2 conv=notrunc 2>/dev/null"  # both meta pages
    for master in MASTERS:
        stop = "systemctl stop kublr kublr-kubelet; docker ps -q --filter name=k8s_etcd_ | xargs -r docker rm -f"
        scene.lab.exec(master.name, ["sh", "-c", f"{stop}; {ruin}; systemctl start kublr"])
    arguments = [word for word in scene.restore if word not in ("--override", "quorum-healthy")]
    ended = scene.laptop.run(*arguments)
    assert ended.code == 0, ended
    scene.ends_restored()
