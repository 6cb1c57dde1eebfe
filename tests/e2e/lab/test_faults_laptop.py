"""Laptop faults: it is killed, interrupted or suspended, loses its terminal, or races a second laptop."""

import json
import shutil
import signal
import time
from dataclasses import replace
from pathlib import Path

from harness.commands import wait
from harness.lab.hosts import MASTERS
from harness.terminal import Terminal
from tests.e2e.lab import truth
from tests.e2e.lab.scene import Scene

VICTIM = MASTERS[1].name


def test_resume_continues_after_laptop_crash_in_every_phase(scene: Scene, thorough: Path, tmp_path: Path) -> None:
    """A laptop is killed in each phase of a single restore. The second laptop starts with only the inventory."""
    lab = scene.lab
    scene.inventory = thorough
    scene.backup = replace(scene.backup, path=shutil.copyfile(scene.backup.path, tmp_path / "first.db"))
    second = replace(scene, laptop=scene.other)
    scene.laptop.crash_at("claim.take done", *scene.restore)  # before the first lock, there is no run to resume
    scene.laptop.crash_at("safeguard.take acting", *scene.resuming())
    scene.laptop.crash_at("stage.push acting", *scene.resuming())
    run = max(truth.runs(lab))

    moved = scene.backup.path.rename(tmp_path / "second.db")
    scene.backup = replace(scene.backup, path=moved)
    assert_other_laptop_waits_and_needs_snapshot(scene, run)
    second.laptop.crash_at("resolve.hosts acting", *scene.resuming(), "--snapshot", moved)
    scene.laptop.crash_at("down.unit.docker acting", *scene.resuming())
    second.laptop.crash_at("keep.copy acting", *scene.resuming())
    for master in MASTERS:
        scene.assert_down(master.name)
    scene.laptop.crash_at("commit.schedule acting", *scene.resuming())
    truth.expire_heartbeat(lab)
    with Terminal(scene.laptop, "resume", "-i", scene.inventory) as terminal:
        terminal.until("Done?")
        terminal.kill()

    # The hosts store this confirmation, so the first laptop is not asked again.
    second.laptop.crash_at("start.services acting", *scene.resuming(), "--volumes-done")
    for step in ("api.proven", "workers.restart", "release.hold"):
        scene.laptop.crash_at(f"{step} acting", *scene.resuming())
    ended = scene.resume(run)  # the masters may have finished the last phase on their own
    assert ended.code == 0, ended
    assert truth.leaked_secrets(lab, (scene.laptop.home, scene.other.home)) == []
    scene.assert_restored()


def assert_other_laptop_waits_and_needs_snapshot(scene: Scene, run: str) -> None:
    status = scene.other.json("status", "-i", scene.inventory)
    assert status["run"] == run
    assert set(status["holders"]) == {master.name for master in MASTERS}
    with scene.other.start("resume", "--confirm", "lab", "-i", scene.inventory) as process:
        process.until("unless another arrives")
        truth.expire_heartbeat(scene.lab)
        refused = process.end()
    assert (refused.code, "--snapshot" in refused.error) == (64, True), refused


def test_only_one_of_competing_laptops_acts(scene: Scene, tmp_path: Path) -> None:
    """Two laptops start a restore at once. The winner is suspended, and wakes up after others have ended its run."""
    with scene.laptop.start(*scene.restore) as first, scene.other.start(*scene.restore) as second:
        both = (first, second)
        wait(lambda: any(process.popen.poll() is not None for process in both), "refused laptop")
        loser, winner = both if first.popen.poll() is not None else (second, first)
        refused = loser.end()
        assert refused.code == 11 and refused.error, refused
        winner.until("stage.push done")
        winner.popen.send_signal(signal.SIGSTOP)

        interrupt_by_every_signal(replace(scene, laptop=replace(scene.laptop, home=tmp_path / "interrupted")))
        resume_on_two_laptops(scene, tmp_path)
        scene.lab.put("/registry/leases/written-since", "by the restored cluster")
        winner.popen.send_signal(signal.SIGCONT)
        woken = winner.end()
    assert woken.code == 11 and woken.error, woken
    assert scene.lab.range("/registry/leases/written-since")
    scene.assert_restored()


def interrupt_by_every_signal(scene: Scene) -> None:
    """Resume the open run, and interrupt it by each signal in turn. The last line always shows how to continue."""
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

    assert interrupted("stop.hold acting", [signal.SIGHUP], *scene.resuming()) == 129

    with Terminal(scene.laptop, *resume) as terminal:
        terminal.until("stop")
        assert terminal.close() == 129
    truth.expire_heartbeat(scene.lab)
    run = json.loads(scene.lab.exec(VICTIM, ["cat", f"{truth.STATE}/claim"]))["run"]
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


def resume_on_two_laptops(scene: Scene, homes: Path) -> None:
    third = replace(scene.other, home=homes / "third")
    fourth = replace(scene.other, home=homes / "fourth")
    resume = scene.resuming()
    with third.start(*resume) as first, fourth.start(*resume) as second:
        ended = [first.end(), second.end()]
    if [result.code for result in ended] == [11, 11]:  # each fenced the other before the first step
        ended[0] = third.run(*scene.resuming())
    assert sorted(result.code for result in ended) == [0, 11], ended
