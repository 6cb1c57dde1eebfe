"""Faults of the laptop: it is killed, interrupted, asleep, loses its terminal or its disk, or a second one runs."""

from __future__ import annotations

import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.e2e.lab import truth
from tests.e2e.lab.commands import wait
from tests.e2e.lab.fault_table import PHASES
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.scene import KNOWN, Scene, assert_at_most_one_error
from tests.e2e.lab.terminal import Terminal
from tests.e2e.lab.truth import STATE

pytestmark = pytest.mark.faults

VICTIM = MASTERS[1].name
STOP_IT = "systemctl stop kublr kublr-kubelet; docker rm -f $(docker ps -aq) >/dev/null"
LOG = "docker logs $(docker ps -aqn1 --filter name=k8s_etcd_) 2>&1 | tail -300"
RUNS_ON = "docker ps --filter name=k8s_etcd_ | grep -q 'Up [1-9][0-9]* s'"

STEPS = {
    "claim": "claim.take", "safeguard": "safeguard.take", "stage": "stage.push", "resolve": "resolve.hosts",
    "stop": "down.unit.docker", "keep": "keep.copy", "commit": "commit.schedule", "start": "start.services",
    "api": "api.proven", "workers": "workers.restart", "release": "release.hold",
}  # fmt: skip


def test_laptop_killed_in_every_phase(scene: Scene, thorough: Path) -> None:
    """One restore: in each phase the laptop is killed, and another continues."""
    scene.inventory = thorough
    command: tuple[str | Path, ...] = scene.restore
    for phase in PHASES:
        if phase == "volumes":
            with Terminal(scene.laptop, "resume", "-i", scene.inventory) as terminal:
                terminal.until("Done?")
                terminal.kill()
            command = ("resume", "-i", scene.inventory, "--volumes-done")
        else:
            scene.dies_at(f"{STEPS[phase]} acting", *command)
            command = ("resume", "-i", scene.inventory)
        if phase == "claim" and len(truth.runs(scene.lab)) == 0:
            command = scene.restore
        truth.fall_silent(scene.lab)
    ended = scene.resumes(max(truth.runs(scene.lab)))  # the masters may have ended the last phase alone
    assert ended.code == 0, ended
    scene.ends_restored()


def test_signals(scene: Scene) -> None:
    """One restore, interrupted by every signal; each time the last line shows how to continue."""
    resume = ("resume", "-i", scene.inventory)

    def interrupted(words: str, numbers: list[signal.Signals], *arguments: str | Path) -> int:
        with scene.starts(words, *arguments) as process:
            for number in numbers:
                process.popen.send_signal(number)
                time.sleep(0.3)
            ended = process.end()
        assert ended.next_step.startswith("orchestrator resume -i"), ended
        assert ended.err.rstrip().splitlines()[-1].startswith("next: "), ended
        truth.fall_silent(scene.lab)
        return ended.code

    assert interrupted("stop.hold acting", [signal.SIGHUP], *scene.restore) == 129

    with Terminal(scene.laptop, *resume) as terminal:
        terminal.until("stop")
        assert terminal.close() == 129
    truth.fall_silent(scene.lab)
    (run,) = truth.runs(scene.lab)
    scene.loads(VICTIM)

    assert interrupted("keep.copy acting", [signal.SIGINT, signal.SIGINT], *resume) == 130
    assert "" in truth.ends(scene.lab, VICTIM, run, "keep.copy").values(), "it waited for the end of the act"
    wait(lambda: "" not in truth.ends(scene.lab, VICTIM, run, "keep.copy").values(), "the end of the act")

    assert interrupted("commit.schedule acting", [signal.SIGINT], *resume) == 130
    ends = [list(truth.ends(scene.lab, master.name, run, "commit.schedule").values()) for master in MASTERS]
    assert [end for end in ends if end not in ([], ["0"])] == []

    assert interrupted("start.lift acting", [signal.SIGTERM], *resume) == 143
    ended = scene.resumes()
    assert ended.code == 0, ended
    scene.ends_restored()


def test_laptops_disk_full(scene: Scene) -> None:
    """The laptop's disk fills up in phase keep."""
    state = scene.laptop.home / "state"
    state.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", str(state)], check=True)
    try:
        with scene.starts("keep.copy acting", *scene.restore) as process:
            subprocess.run(["dd", "if=/dev/zero", f"of={state}/filler"], check=False, capture_output=True)
            ended = process.end()
        assert ended.code == 10, ended
        assert "No space left" in ended.error and "free some space" in ended.error
        assert ended.next_step.startswith("orchestrator resume -i"), ended
        (state / "filler").unlink()
        truth.fall_silent(scene.lab)
        resumed = scene.laptop.run("resume", "-i", scene.inventory)
        assert resumed.code == 0, resumed
        status = scene.laptop.run("status", "-v", "-i", scene.inventory, *truth.runs(scene.lab))
        assert "damaged" not in status.out
        scene.ends_restored()
    finally:
        subprocess.run(["umount", "-l", str(state)], check=False)


def test_two_laptops(scene: Scene) -> None:
    """A second laptop tries to restore while the first one is restoring."""
    with scene.starts("keep.copy acting", *scene.restore) as process:
        second = scene.other.run(*scene.restore)
        assert second.code == 11, second
        first = process.end()
    assert first.code == 0, first
    assert_at_most_one_error(second)
    scene.ends_restored()


def test_two_laptops_at_once(scene: Scene) -> None:
    """Two laptops start a restore at the same moment; later, both resume at the same moment."""
    with scene.laptop.start(*scene.restore) as first, scene.other.start(*scene.restore) as second:
        both = (first, second)
        wait(lambda: any(it.popen.poll() is not None for it in both), "one that is refused")
        loser, winner = both if first.popen.poll() is not None else (second, first)
        refused = loser.end()
        assert refused.code == 11, refused
        winner.until("keep.copy acting")
        winner.kill()
    truth.fall_silent(scene.lab)
    resume = ("resume", "-i", scene.inventory, "--confirm", "lab")
    with scene.laptop.start(*resume) as first, scene.other.start(*resume) as second:
        ended = sorted((first.end(), second.end()), key=lambda it: it.code)
    codes = [it.code for it in ended]
    if codes == [11, 11]:  # each fenced the other before the first step
        truth.fall_silent(scene.lab)
        assert scene.resumes().code == 0
    else:
        assert codes == [0, 11], ended
    assert_at_most_one_error(refused)
    scene.ends_restored()


def test_unlock(scene: Scene) -> None:
    """The laptop is killed while it claims the masters; another one frees them and restores."""
    scene.dies_at(f"{MASTERS[0].name} claim.take done", *scene.restore)
    refused = scene.other.run(*scene.restore)
    assert refused.code == 11, refused
    scene.other.waits_for_holder("unlock", "-i", scene.inventory, "--confirm", "lab")
    truth.fall_silent(scene.lab)
    freed = scene.other.run("unlock", "-i", scene.inventory, "--confirm", "lab")
    assert freed.code == 0, freed
    assert truth.leftovers(scene.lab) == []
    restored = scene.other.run(*scene.restore)
    assert restored.code == 0, restored
    scene.ends_restored()


def test_compacted_past_the_proof(scene: Scene) -> None:
    """A master that starts ten minutes later, after the others' API servers have compacted."""
    with scene.starts("start.services acting", *scene.restore) as process:
        process.until(f"{VICTIM} start.services done")
        process.kill()
    (run,) = truth.runs(scene.lab)
    scene.lab.wait_healthy()
    witnessed = ["test", "-e", f"{STATE}/{run}/witnessed"]
    wait(lambda: all(scene.lab.succeeds(it.name, witnessed) for it in MASTERS), "the witnesses")
    scene.lab.exec(VICTIM, ["rm", f"{STATE}/{run}/witnessed"])
    newest = max(scene.lab.put(f"/registry/leases/later-{number}", "x") for number in range(3))
    scene.lab.etcdctl("compact", str(newest))
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    assert f"{VICTIM}, started late, by comparison with the others" in resumed.out
    assert truth.holds(scene.lab, KNOWN) == scene.known
    assert len(truth.hashes(scene.lab)) == 1
    assert truth.leftovers(scene.lab) == []
    scene.finishes()


def test_laptop_sleeps(scene: Scene) -> None:
    """A laptop freezes, another one resumes the run, and the first wakes up."""
    with scene.starts("keep.copy acting", *scene.restore) as process:
        process.popen.send_signal(signal.SIGSTOP)
        resumed = scene.resumes()
        assert resumed.code == 0, resumed
        scene.lab.put("/registry/leases/written-since", "by the restored cluster")
        process.popen.send_signal(signal.SIGCONT)
        woken = process.end()
    assert woken.code == 11, woken
    assert scene.lab.range("/registry/leases/written-since")
    assert_at_most_one_error(woken)
    scene.ends_restored()


def test_old_data_booted(scene: Scene) -> None:
    """The danger that plan and report warn of: a member starts on its old data.

    With the vendor's constant token the new cluster gets the old cluster's id, and nothing prevents such a member
    from joining. The result is luck: it depends on who leads, and whose log is longer.
    """
    planned = scene.laptop.run("plan", *scene.restore[1:-2])
    assert planned.code == 0, planned
    ended = scene.laptop.run(*scene.restore)
    assert ended.code == 0, ended
    assert "never start a member on it" in ended.out
    (run,) = truth.runs(scene.lab)
    host = MASTERS[2].name
    scene.lab.exec(host, ["sh", "-c", STOP_IT])
    scene.lab.exec(host, ["sh", "-c", f"mv {DATA}/member /root/restored && cp -a {DATA}.kr-{run} {DATA}/member"])
    scene.lab.exec(host, ["systemctl", "start", "kublr"])
    time.sleep(30)
    log = scene.lab.exec(host, ["sh", "-c", LOG])
    joined = scene.lab.succeeds(host, ["sh", "-c", RUNS_ON]) and "panic" not in log
    others = [master.name for master in MASTERS if master.name != host]
    led = "became leader at term" in log
    scene.lab.exec(host, ["sh", "-c", STOP_IT])
    wait(lambda: scene.lab.succeeds(others[0], ["sh", "-c", RUNS_ON]), "the other members")
    kept = truth.holds(scene.lab, KNOWN) == scene.known
    what = ["it joins" if joined else "it panics", "it leads for a while" if led else "it never leads"]
    what.append("the others kept what was restored" if kept else "the others lost what was restored")
    print(f"the member on old data: {', '.join(what)}")  # any outcome passes; `pytest -rP` shows it
