"""Keep two processes from changing the hosts of the same run.

An attempt that is fenced on a host cannot start any more actions there.

A new attempt settles each host before using it. It waits until the actions of older attempts have finished there,
fences those attempts, and reads the host's markers.
"""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.markers import fenced_message, supersedes
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.timeouts import SETTLE_WAIT_S
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.engine.observe import read_newest_attempt_name
from orchestrator.errors import HaltedError, LockedError, OrchestratorError, UnreachableError, suggest_command
from orchestrator.ports import Remote


@dataclass(slots=True)
class Fence:
    """The fencing state of one attempt.

    Attributes:
        records: The markers that each host had when it was settled.
    """

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    deadline: SharedDeadline = field(default_factory=SharedDeadline)
    records: dict[str, list[ActionRecord]] = field(default_factory=dict)

    async def settle(self, hosts: Iterable[str]) -> dict[str, OrchestratorError]:
        """Settle the hosts that are not settled yet, and return an error for each host where that failed."""
        names = [name for name in hosts if name not in self.records]
        results = await asyncio.gather(
            *(self.remotes[name].settle(self.plan.run, self.attempt, SETTLE_WAIT_S) for name in names)
        )
        errors: dict[str, OrchestratorError] = {}
        for name, result in zip(names, results, strict=True):
            if result.ok:
                self.records[name] = list(result.records)
            elif result.fenced_by:
                errors[name] = self.fenced_error(name, result.fenced_by)
            elif result.busy_with:
                text = f"{name}: the step {result.busy_with} is still running"
                errors[name] = HaltedError(text, suggest_resume(self.plan.run))
            else:
                errors[name] = UnreachableError(
                    f"{name}: {result.failure}: {result.detail}", suggest_resume(self.plan.run)
                )
        return errors

    async def raise_if_fenced(self) -> None:
        """Raise LockedError if a newer attempt has taken over the run.

        Call this after a failure: if a newer attempt exists, that attempt decides how to handle the failure.
        """
        hosts = self.plan.inventory.masters
        # Each read has its own timeout, so that a hung master cannot hide the responses of the others.
        newest_attempts = await asyncio.gather(*map(self._read_newest_attempt, hosts), return_exceptions=True)
        for host, attempt in zip(hosts, newest_attempts, strict=True):
            if isinstance(attempt, str) and supersedes(attempt, self.attempt):
                raise self.fenced_error(host.name, attempt)

    async def _read_newest_attempt(self, host: Host) -> str | None:
        return await self.deadline.wait(host.name, read_newest_attempt_name(self.remotes, host, self.plan.run))

    def fenced_error(self, host: str, newer_attempt: str) -> LockedError:
        return self.locked_error(f"{host}: {fenced_message(newer_attempt)}")

    def locked_error(self, message: str) -> LockedError:
        return LockedError(message, suggest_command("status", self.plan.run))
