"""`make real-chaos RUNS=30 SEED=1`: restore real clusters while hosts and the laptop fail at random moments.

The runs rotate through the layouts. After a failure, a simulated operator resumes, aborts or rolls back, and then
follows `next:`. The assertions are those of `make e2e-full`. The command prints one line per run and a summary, and
exits with 1 if any run failed. The same seed and run number reproduce the same faults.
"""

import os
import re
import shlex
import signal
import sys
import tempfile
import time
import traceback
from collections import deque
from dataclasses import dataclass, field
from pathlib import Path

from harness.commands import LabError
from harness.laptop import FinishedCommand, Laptop, Process
from harness.real.build import Versions
from harness.real.cluster import LAYOUTS, RealCluster
from harness.real.hosts import Machines, log_progress
from harness.real.observers import informers, unsettled
from harness.real.scene import Scene
from tests.e2e.real.faults import LAPTOP, Fault, Faults
from tests.e2e.real.scenario import ChaosScenario, generate_scenario

TRIES = 10
"""The number of commands after which the operator gives up."""
HELD, HELD_S = 11, 20.0
"""The exit code when another laptop holds the cluster, and how long the operator then waits."""
FAILED = "FAILED"
_READ_ONLY = ("status", "check", "plan")
"""Commands that need no confirmation."""
_OUTCOMES = {"restored": "restored:", "as before": "aborted:|rolled back:"}


@dataclass(slots=True)
class ChaosRun:
    """One scenario on one cluster. ``codes`` lists the commands with their exit codes, ``happened`` the faults."""

    scene: Scene
    scenario: ChaosScenario
    folder: Path
    codes: list[str] = field(default_factory=list)
    happened: list[Fault] = field(default_factory=list)

    def run(self) -> str:
        """Run and verify the scenario, and return the outcome. Raises AssertionError or LabError on failure."""
        faults = Faults(self.scene.real)
        faults.prepare(self.scenario.faults)
        with informers(self.scene.real, self.scene.real.hosts.servers[-1].name) as (informer,):
            try:
                outcome = self._until_done(faults)
            finally:
                faults.clean_up(self.scenario.faults)
            if outcome != "restored":
                self.scene.assert_as_before()
                return outcome
            self.scene.assert_restored(killed_starts=faults.killed_starts)
            assert unsettled(informer) == []
        assert {
            host.name: diff
            for host in self.scene.real.hosts.servers
            if (diff := self.scene.differences_from_backup(host.name))
        } == {}
        return outcome

    def _until_done(self, faults: Faults) -> str:
        """Run commands as an operator would, until one succeeds."""
        pending = deque(self.scenario.faults)
        command = [*map(str, self.scene.restore), "--strategy", self.scenario.strategy]
        command += ["--override", "state-in-memory"]  # a disk that will be filled is a tmpfs
        for number in range(TRIES):
            if number > 1:  # retry at once after the first failure; after later ones, wait for the hosts to return
                faults.wait()
            ended = self._run_command(Laptop(self.folder / str(number), None), command, pending, faults)
            self.codes.append(f"{command[0]} {'killed' if ended is None else ended.code}")
            log_progress(f"chaos {self.scenario.number}: {self.codes[-1]}")
            if ended and ended.code == 0:
                return next(name for name, words in _OUTCOMES.items() if re.search(words, ended.out + ended.err))
            if ended and ended.code == HELD:
                time.sleep(HELD_S)
            else:
                command = self._next_command(ended, number)
        raise AssertionError(f"no end after {TRIES} commands; the last one:\n{ended}")

    def _run_command(
        self, laptop: Laptop, words: list[str], pending: deque[Fault], faults: Faults
    ) -> FinishedCommand | None:
        """Run one command while injecting faults. Return None if a fault killed the laptop."""
        with laptop.start(*words) as process:
            while pending and _wait_for_fault_time(process, pending[0]):
                fault = pending.popleft()
                self.happened.append(fault)
                if fault.kind == LAPTOP:
                    process.kill()
                    self.scene.expire_heartbeat()
                    return None
                faults.begin(fault)
            return process.end()

    def _next_command(self, ended: FinishedCommand | None, number: int) -> list[str]:
        """Return the operator's next command: first the scenario's recovery command, then the product's `next:`."""
        inventory = ["-i", str(self.scene.real.inventory)]
        suggested = re.search(r"^next: orchestrator (.*)$", ended.err, re.MULTILINE) if ended else None
        words = shlex.split(suggested[1]) if suggested and number > 0 else [self.scenario.recovery, *inventory]
        needs_name = words[0] not in _READ_ONLY and "--confirm" not in words
        return [*words, "--confirm", self.scene.real.machines.name] if needs_name else words


def _wait_for_fault_time(process: Process, fault: Fault) -> bool:
    """Wait until the fault is due. Return False if the command exits first."""
    while process.popen.poll() is None and f" {fault.phase}: " not in process.progress_output:
        time.sleep(0.05)
    moment = time.monotonic() + fault.after_s
    while process.popen.poll() is None and time.monotonic() < moment:
        time.sleep(0.05)
    return process.popen.poll() is None


def run_scenario(scenario: ChaosScenario, scene: Scene, seed: int) -> bool:
    """Run a scenario, print its result line, and return whether it passed."""
    folder = scene.real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-chaos-{seed}-{scenario.number}"
    log_progress(f"chaos {scenario.number} on {scenario.layout.name}: {'; '.join(map(str, scenario.faults))}")
    started_s = time.monotonic()
    chaos_run = ChaosRun(scene, scenario, folder)
    try:
        end = chaos_run.run()
    except AssertionError, LabError:
        end = FAILED
        traceback.print_exc()  # without pytest, a plain assertion has no message
        print(f"chaos {scenario.number} did not end well, see {folder}", file=sys.stderr, flush=True)
    happened = "; ".join(map(str, chaos_run.happened)) or "none: it was over before"
    outcome = f"{end} after {time.monotonic() - started_s:.0f} s"
    details = f"commands: {', '.join(chaos_run.codes)}; faults: {happened}"
    print(f"run {scenario.number} on {scenario.layout.name}: {outcome}; {details}", flush=True)
    return end != FAILED


def main() -> int:
    runs, seed = int(os.environ.get("RUNS") or 30), int(os.environ.get("SEED") or 1)
    failed = []
    layouts = tuple(layout for layout in LAYOUTS.values() if layout.name != "newest")  # it differs only in its hosts
    scenarios = [generate_scenario(seed, number, layouts) for number in range(1, runs + 1)]
    scene = None
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwinds: stops the laptop and faults, removes the hosts
    try:
        with tempfile.TemporaryDirectory() as folder:
            for scenario in sorted(scenarios, key=lambda drawn: drawn.layout.name):  # a new cluster takes minutes
                if scene is None or scene.real.layout != scenario.layout:
                    machines = Machines.from_environment(scenario.layout.hosts)
                    scene = Scene(RealCluster(machines, Versions.from_environment(), scenario.layout))
                run_dir = Path(folder, str(scenario.number))
                (run_dir / "backup").mkdir(parents=True)
                scene.prepare(Laptop(run_dir / "laptop", None), run_dir / "backup")
                if not run_scenario(scenario, scene, seed):
                    failed.append(scenario.number)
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
