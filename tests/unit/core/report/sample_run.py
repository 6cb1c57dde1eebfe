"""Sample states and results of a run."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.report.runs.status import StatusSummary, summarize_status
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.status import ProgressState, phase_states
from orchestrator.core.runs.timeline import Outage
from tests.support import builders

VERIFIED_HASH = VerifiedHash("8d5f1b0c2a3e4f60", 48213, 2893040912)


def good_result(**changed: Any) -> RunResult:
    values: dict[str, Any] = {"verified_hash": VERIFIED_HASH, "stopped_at_s": 10.0, "up_at_s": 68.4, "dwell_s": 2.0}
    values |= {"etcd_down_at_s": 13.0, "etcd_up_at_s": 54.0}
    return RunResult(**{**values, **changed})


@dataclass
class RunMarkers:
    """A run's plan and the markers on each host."""

    plan: Plan
    records: dict[str, list[ActionRecord]] = field(default_factory=dict)

    def mark(
        self, host: str, step: str, state: ActionState = ActionState.ENDED, code: int | None = 0, attempt: int = 1
    ) -> None:
        self.records.setdefault(host, []).append(ActionRecord(step, attempt, state, code))

    def hosts_by_state(self) -> Mapping[str, Mapping[ProgressState, tuple[str, ...]]]:
        return {state.phase.name: state.hosts for state in phase_states(self.plan, self.records)}


def run_in_stop_phase() -> RunMarkers:
    """Return a run in the stop phase: master-1 is done, master-2 is running a step, and master-3's step died."""
    hosts = RunMarkers(builders.plan())
    for name in hosts.plan.masters:
        hosts.mark(name, "claim.take")
        hosts.mark(name, "stop.hold")
    for step in ("stop.unit.kublr", "stop.unit.kublr-kubelet", "stop.processes"):
        hosts.mark("master-1", step)
    hosts.mark("master-2", "stop.unit.kublr", ActionState.RUNNING, None)
    hosts.mark("master-3", "stop.unit.kublr", ActionState.DIED, None)
    return hosts


def run_lock(silent_s: int | None) -> RunLock:
    return RunLock(builders.RUN, "1-5f1c0a", builders.LAPTOP, "2026-11-22T03:11:02Z", silent_s)


def status_summary(hosts: RunMarkers, run_locks: Mapping[str, RunLock], outage: Outage | None = None) -> StatusSummary:
    return summarize_status(hosts.plan, hosts.records, run_locks, "", outage, 250)
