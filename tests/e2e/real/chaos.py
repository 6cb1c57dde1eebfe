"""`make real-chaos RUNS=30 SEED=1`: restores of real clusters while hosts and the laptop fail at random moments.

The layouts take turns. After a failure an operator resumes, aborts or rolls back, and follows `next:`. The judges are
those of `make real-test`. It prints one line per run and a summary, and exits with 1 if any run ended badly.
The same seed and run number repeat the same faults.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
import tempfile
import time
from collections import deque
from dataclasses import dataclass, field
from pathlib import Path

from tests.e2e.lab.commands import LabError
from tests.e2e.lab.laptop import Ended, Laptop, Process
from tests.e2e.real.build import Versions
from tests.e2e.real.cluster import LAYOUTS, Real
from tests.e2e.real.faults import LAPTOP, Fault, Faults
from tests.e2e.real.hosts import Machines, say
from tests.e2e.real.onlookers import informers, unsettled
from tests.e2e.real.scene import Scene
from tests.e2e.real.story import Story, draw

TRIES = 10
"""Commands until an operator gives up."""
HELD, HELD_S = 11, 20.0
"""The exit code of a cluster that another laptop holds, and how long an operator waits then."""
FAILED = "FAILED"
_ONLY_LOOK = ("status", "check", "plan")
"""Commands that need no confirmation."""
_ENDS = {"restored": "restored:", "as before": "aborted:|rolled back:"}


@dataclass(slots=True)
class Play:
    """One story on one cluster. ``codes`` are the commands and how they ended, ``happened`` the faults."""

    scene: Scene
    story: Story
    folder: Path
    codes: list[str] = field(default_factory=list)
    happened: list[Fault] = field(default_factory=list)

    def run(self) -> str:
        """Plays it and judges; how it ended. Raises AssertionError or LabError if it did not end well."""
        faults = Faults(self.scene.real)
        faults.prepare(self.story.faults)
        with informers(self.scene.real, self.scene.real.hosts.servers[-1].name) as (informer,):
            try:
                end = self._until_done(faults)
            finally:
                faults.tidy(self.story.faults)
            if end != "restored":
                self.scene.ends_as_before()
                return end
            self.scene.ends_restored()
            # Only a restore with a revision bump reaches clients that never lost their connection.
            if self.story.strategy == "manual":
                assert unsettled(informer) == []
        assert {host.name: it for host in self.scene.real.hosts.servers if (it := self.scene.differs(host.name))} == {}
        return end

    def _until_done(self, faults: Faults) -> str:
        """Types commands as an operator would until one succeeds."""
        pending = deque(self.story.faults)
        command = [*map(str, self.scene.restore), "--strategy", self.story.strategy]
        for number in range(TRIES):
            if number > 1:  # the first answer to a failure comes at once, the next when the hosts are back
                faults.wait()
            ended = self._command(Laptop(self.folder / str(number), None), command, pending, faults)
            self.codes.append(f"{command[0]} {'killed' if ended is None else ended.code}")
            say(f"chaos {self.story.number}: {self.codes[-1]}")
            if ended and ended.code == 0:
                return next(name for name, words in _ENDS.items() if re.search(words, ended.out + ended.err))
            if ended and ended.code == HELD:
                time.sleep(HELD_S)
            else:
                command = self._next(ended, number)
        raise AssertionError(f"no end after {TRIES} commands; the last one:\n{ended}")

    def _command(self, laptop: Laptop, words: list[str], pending: deque[Fault], faults: Faults) -> Ended | None:
        """Runs one command while faults happen. Returns None if one of them was the end of the laptop."""
        with laptop.start(*words) as process:
            while pending and _reached(process, pending[0]):
                fault = pending.popleft()
                self.happened.append(fault)
                if fault.kind == LAPTOP:
                    process.kill()
                    self.scene.fall_silent()
                    return None
                faults.begin(fault)
            return process.end()

    def _next(self, ended: Ended | None, number: int) -> list[str]:
        """What the operator types next: first the way of the story, then what the product names."""
        inventory = ["-i", str(self.scene.real.inventory)]
        told = re.search(r"^next: orchestrator (.*)$", ended.err, re.MULTILINE) if ended else None
        words = shlex.split(told[1]) if told and number > 0 else [self.story.way, *inventory]
        needs_name = words[0] not in _ONLY_LOOK and "--confirm" not in words
        return [*words, "--confirm", self.scene.real.machines.name] if needs_name else words


def _reached(process: Process, fault: Fault) -> bool:
    """Waits for the fault's moment; False if the command ends before."""
    while process.popen.poll() is None and f" {fault.phase}: " not in process.said:
        time.sleep(0.05)
    moment = time.monotonic() + fault.after_s
    while process.popen.poll() is None and time.monotonic() < moment:
        time.sleep(0.05)
    return process.popen.poll() is None


def play(story: Story, scene: Scene, seed: int) -> bool:
    """Play a story, print its line, and return whether it ended well."""
    folder = scene.real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-chaos-{seed}-{story.number}"
    say(f"chaos {story.number} on {story.layout.name}: {'; '.join(map(str, story.faults))}")
    began_s = time.monotonic()
    one = Play(scene, story, folder)
    try:
        end = one.run()
    except (AssertionError, LabError) as error:
        end = FAILED
        print(f"chaos {story.number} did not end well, see {folder}: {error}", file=sys.stderr, flush=True)
    happened = "; ".join(map(str, one.happened)) or "none: it was over before"
    outcome = f"{end} after {time.monotonic() - began_s:.0f} s"
    details = f"commands: {', '.join(one.codes)}; faults: {happened}"
    print(f"run {story.number} on {story.layout.name}: {outcome}; {details}", flush=True)
    return end != FAILED


def main() -> int:
    runs, seed = int(os.environ.get("RUNS") or 30), int(os.environ.get("SEED") or 1)
    failed = []
    stories = [draw(seed, number, tuple(LAYOUTS.values())) for number in range(1, runs + 1)]
    scene = None
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # ends the laptop and the faults, and takes the hosts away
    try:
        with tempfile.TemporaryDirectory() as folder:
            for story in sorted(stories, key=lambda it: it.layout.name):  # a new cluster takes minutes
                if scene is None or scene.real.layout != story.layout:
                    machines = Machines.from_environment(story.layout.hosts)
                    scene = Scene(Real(machines, Versions.from_environment(), story.layout))
                own = Path(folder, str(story.number))
                (own / "backup").mkdir(parents=True)
                scene.prepare(Laptop(own / "laptop", None), own / "backup")
                if not play(story, scene, seed):
                    failed.append(story.number)
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then the same again", file=sys.stderr)
        return 1
    finally:
        if scene:
            scene.real.down()
    summary = f"seed {seed}: {runs - len(failed)} of {runs} runs ended well"
    print(f"{summary}; failed: {', '.join(map(str, sorted(failed)))}" if failed else summary)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
