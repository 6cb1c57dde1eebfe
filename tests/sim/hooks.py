"""Record when each of the operator's hooks starts and how it ends, and report executions that break the rules.

An uninterrupted hook reports its exit status. The result of an interrupted hook is unknown, so it may run again only
if the operator has declared it rerunnable. Masters may start only after the hook has succeeded, or after the operator
has confirmed that its work is done.
"""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from tests.sim.actions import DiskFullError, ScriptCall

HOOK, UNDO = "/opt/hook", "/opt/unhook"
LAPTOP = "laptop"
HOOK_DURATION_S = 30.0
POLICIES = {
    location: VolumesHook(hook=(HOOK, "all of it"), on=location, undo=(UNDO,), timeout_s=600) for location in HookPlace
}


@dataclass(slots=True)
class HookExecution:
    """One execution of a hook. ``code`` is None until the hook exits, and stays None if it is interrupted."""

    program: str
    location: str
    run: str
    code: int | None = None
    is_running: bool = True


@dataclass(slots=True)
class HookLedger:
    """All executions of hooks.

    ``exit_codes`` holds the exit statuses of the next executions. ``confirmed_runs`` holds the runs for which the
    operator has confirmed that the hook's work is done. ``serving`` returns the masters on which etcd is running.
    """

    policy: Volumes | VolumesHook | None
    report_violation: Callable[[str], None]
    serving: Callable[[], Iterable[str]]
    executions: list[HookExecution] = field(default_factory=list)
    exit_codes: list[int] = field(default_factory=list)
    confirmed_runs: set[str] = field(default_factory=set)

    @property
    def running(self) -> set[str]:
        """The places where a hook is running."""
        return {execution.location for execution in self.executions if execution.is_running}

    async def wait_for_hooks(self) -> None:
        while self.running:
            await asyncio.sleep(1)

    def record_start(self, argv: tuple[str, ...], env: dict[str, str], where: str) -> HookExecution:
        """Record the start of a hook, and report a violation if it is not allowed to start."""
        assert isinstance(self.policy, VolumesHook)
        program, run = argv[0], env["ORCHESTRATOR_RUN"]
        if argv not in (self.policy.hook, self.policy.undo):
            self.report_violation(f"an undeclared hook runs: {' '.join(argv)}")
        if run in self.confirmed_runs:
            self.report_violation(f"{program} runs on {where} although the operator has confirmed it as done")
        for earlier in self._executions_of(program, run, where):
            # If the laptop died before it recorded a success on the masters, only `rerunnable` allows another run.
            success_may_be_unrecorded = where == LAPTOP and self.policy.rerunnable
            if earlier.code == 0 and not success_may_be_unrecorded:
                self.report_violation(f"{program} runs again on {where} although it has succeeded")
            elif earlier.code is None and not self.policy.rerunnable:
                self.report_violation(f"{program} runs again on {where} although its last result is unknown")
        if where in self.running:
            self.report_violation(f"{program} starts on {where} beside a hook that still runs")
        if serving := sorted(self.serving()):
            self.report_violation(f"{program} runs on {where} while etcd runs on {' and '.join(serving)}")
        self.executions.append(HookExecution(program, where, run))
        return self.executions[-1]

    async def execute(self, execution: HookExecution, pace: Callable[[], object]) -> int:
        """Run the hook. Cancelling the task interrupts the hook."""
        try:
            for _ in range(3):
                await pace()  # type: ignore[misc]
            execution.code = self.exit_codes.pop(0) if self.exit_codes else 0
        except DiskFullError:
            execution.code = 1
            raise
        finally:
            execution.is_running = False
        return execution.code

    def _executions_of(self, program: str, run: str, where: str) -> list[HookExecution]:
        return [
            execution
            for execution in self.executions
            if (execution.program, execution.run, execution.location) == (program, run, where)
        ]

    def has_succeeded(self, program: str, where: str) -> bool:
        return any(
            (execution.program, execution.location, execution.code) == (program, where, 0)
            for execution in self.executions
        )

    async def confirm_done(self, run: str) -> None:
        """Act as the operator: wait for running hooks, complete their work, and confirm that it is done."""
        await self.wait_for_hooks()
        self.confirmed_runs.add(run)

    def check_restore_start(self, masters: Iterable[str]) -> None:
        """Report a violation if a master starts from the snapshot before the hook has succeeded everywhere."""
        if isinstance(self.policy, VolumesHook):
            where = (LAPTOP,) if self.policy.on is HookPlace.LAPTOP else tuple(masters)
            for location in where:
                if not (self.confirmed_runs or self.has_succeeded(self.policy.hook[0], location)):
                    self.report_violation(f"a master starts its restore before the hook has succeeded on {location}")


async def run_hook(ledger: HookLedger, host: str, call: ScriptCall) -> int:
    """Run a hook on a master: `env NAME=VALUE... PROGRAM ARGUMENT...`."""
    pairs = [arg for arg in call.args if arg.startswith("ORCHESTRATOR_")]
    execution = ledger.record_start(call.args[len(pairs) :], dict(pair.split("=", 1) for pair in pairs), host)
    return await ledger.execute(execution, call.pause)
