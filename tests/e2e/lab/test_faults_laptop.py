"""Laptop faults: it is killed, interrupted or suspended, loses its terminal or disk, or races a second laptop."""

from __future__ import annotations

import signal
import subprocess
import time
from pathlib import Path

from tests.e2e.lab import truth
from tests.e2e.lab.commands import wait
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.scene import KNOWN, Scene, assert_at_most_one_error
from tests.e2e.lab.terminal import Terminal
from tests.e2e.lab.truth import STATE

VICTIM = MASTERS[1].name

STEPS = {
    "claim": "claim.take", "safeguard": "safeguard.take", "stage": "stage.push", "resolve": "resolve.hosts",
    "stop": "down.unit.docker", "keep": "keep.copy", "commit": "commit.schedule", "volumes": "",
    "start": "start.services", "api": "api.proven", "workers": "workers.restart", "release": "release.hold",
}  # fmt: skip


def test_resume_continues_after_laptop_crash_in_every_phase(scene: Scene, thorough: Path) -> None:
    """The laptop is killed in each phase of a single restore, and the run is resumed each time."""
    scene.inventory = thorough
    command: tuple[str | Path, ...] = scene.restore
    for phase in STEPS:
        if phase == "volumes":
            with Terminal(scene.laptop, "resume", "-i", scene.inventory) as terminal:
                terminal.until("Done?")
                terminal.kill()
            command = ("resume", "-i", scene.inventory, "--volumes-done")
        else:
            scene.crash_at(f"{STEPS[phase]} acting", *command)
            command = ("resume", "-i", scene.inventory)
        if phase == "claim" and len(truth.runs(scene.lab)) == 0:
            command = scene.restore
        truth.expire_heartbeat(scene.lab)
    ended = scene.resume(max(truth.runs(scene.lab)))  # the masters may have finished the last phase on their own
    assert ended.code == 0, ended
    scene.assert_restored()


def test_every_signal_ends_with_resume_hint(scene: Scene) -> None:
    """One restore is interrupted by each signal in turn. Each time, the last line shows how to continue."""
    resume = ("resume", "-i", scene.inventory)

    def interrupted(words: str, numbers: list[signal.Signals], *arguments: str | Path) -> int:
        with scene.start_until(words, *arguments) as process:
            for number in numbers:
                process.popen.send_signal(number)
                time.sleep(0.3)
            ended = process.end()
        assert ended.next_step.startswith("orchestrator resume -i"), ended
        assert ended.err.rstrip().splitlines()[-1].startswith("next: "), ended
        truth.expire_heartbeat(scene.lab)
        return ended.code

    assert interrupted("stop.hold acting", [signal.SIGHUP], *scene.restore) == 129

    with Terminal(scene.laptop, *resume) as terminal:
        terminal.until("stop")
        assert terminal.close() == 129
    truth.expire_heartbeat(scene.lab)
    (run,) = truth.runs(scene.lab)
    scene.add_ballast(VICTIM)

    assert interrupted("keep.copy acting", [signal.SIGINT, signal.SIGINT], *resume) == 130
    assert "" in truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values(), (
        "the laptop waited for the step to finish"
    )
    wait(lambda: "" not in truth.exit_statuses(scene.lab, VICTIM, run, "keep.copy").values(), "end of keep.copy")

    assert interrupted("commit.schedule acting", [signal.SIGINT], *resume) == 130
    ends = [list(truth.exit_statuses(scene.lab, master.name, run, "commit.schedule").values()) for master in MASTERS]
    assert [end for end in ends if end not in ([], ["0"])] == []

    assert interrupted("start.lift acting", [signal.SIGTERM], *resume) == 143
    ended = scene.resume()
    assert ended.code == 0, ended
    scene.assert_restored()


def test_resume_after_laptop_disk_fills_up(scene: Scene) -> None:
    """The laptop's disk fills up in phase keep."""
    state = scene.laptop.home / "state"
    state.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", str(state)], check=True)
    try:
        with scene.start_until("keep.copy acting", *scene.restore) as process:
            subprocess.run(["dd", "if=/dev/zero", f"of={state}/filler"], check=False, capture_output=True)
            ended = process.end()
        assert ended.code == 10, ended
        assert "No space left" in ended.error and "free some space" in ended.error
        assert ended.next_step.startswith("orchestrator resume -i"), ended
        (state / "filler").unlink()
        truth.expire_heartbeat(scene.lab)
        resumed = scene.laptop.run("resume", "-i", scene.inventory)
        assert resumed.code == 0, resumed
        status = scene.laptop.run("status", "-v", "-i", scene.inventory, *truth.runs(scene.lab))
        assert "damaged" not in status.out
        scene.assert_restored()
    finally:
        subprocess.run(["umount", "-l", str(state)], check=False)


def test_at_most_one_of_two_racing_laptops_wins(scene: Scene) -> None:
    """Two laptops start a restore at the same moment; later, both resume at the same moment."""
    with scene.laptop.start(*scene.restore) as first, scene.other.start(*scene.restore) as second:
        both = (first, second)
        wait(lambda: any(process.popen.poll() is not None for process in both), "refused laptop")
        loser, winner = both if first.popen.poll() is not None else (second, first)
        refused = loser.end()
        assert refused.code == 11, refused
        winner.until("keep.copy acting")
        winner.kill()
    truth.expire_heartbeat(scene.lab)
    resume = ("resume", "-i", scene.inventory, "--confirm", "lab")
    with scene.laptop.start(*resume) as first, scene.other.start(*resume) as second:
        ended = sorted((first.end(), second.end()), key=lambda result: result.code)
    codes = [result.code for result in ended]
    if codes == [11, 11]:  # each fenced the other before the first step
        truth.expire_heartbeat(scene.lab)
        assert scene.resume().code == 0
    else:
        assert codes == [0, 11], ended
    assert_at_most_one_error(refused)
    scene.assert_restored()


def test_late_master_is_proven_after_compaction(scene: Scene) -> None:
    """One master starts so late that the other masters' API servers have already compacted the proof's revision."""
    with scene.start_until("start.services acting", *scene.restore) as process:
        process.until(f"{VICTIM} start.services done")
        process.kill()
    (run,) = truth.runs(scene.lab)
    scene.lab.wait_healthy()
    witnessed = ["test", "-e", f"{STATE}/{run}/witnessed"]
    wait(lambda: all(scene.lab.succeeds(master.name, witnessed) for master in MASTERS), "the witnesses")
    scene.lab.exec(VICTIM, ["rm", f"{STATE}/{run}/witnessed"])
    newest = max(scene.lab.put(f"/registry/leases/later-{number}", "x") for number in range(3))
    scene.lab.etcdctl("compact", str(newest))
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert f"{VICTIM} started late: proven by comparison with the others" in resumed.out
    assert truth.value_digests(scene.lab, KNOWN) == scene.known
    assert len(truth.hashes(scene.lab)) == 1
    assert truth.leftovers(scene.lab) == []
    scene.finish()


def test_suspended_laptop_is_fenced_after_takeover(scene: Scene) -> None:
    """A laptop freezes, another one resumes the run, and the first wakes up."""
    with scene.start_until("keep.copy acting", *scene.restore) as process:
        process.popen.send_signal(signal.SIGSTOP)
        resumed = scene.resume()
        assert resumed.code == 0, resumed
        scene.lab.put("/registry/leases/written-since", "by the restored cluster")
        process.popen.send_signal(signal.SIGCONT)
        woken = process.end()
    assert woken.code == 11, woken
    assert scene.lab.range("/registry/leases/written-since")
    assert_at_most_one_error(woken)
    scene.assert_restored()
