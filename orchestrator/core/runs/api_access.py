"""Whether a host's kubelet reaches a ready API server, and what follows if it does not.

Running pods do not need the control plane. But a kubelet that has restarted does not know its pods until an API server
lists them, so whatever stops on such a host stays down. A restart step therefore `requires` this check.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.choices import absent_hosts
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.runs.unresumable import KEEP_RUNNING
from orchestrator.core.text import MAX_LISTED, group_reasons, join_lines, one_per_line, truncate_list, with_advice
from orchestrator.errors import HaltedError, suggest_command


@dataclass(frozen=True, slots=True)
class NoAccess:
    """Why a host must not restart. ``check`` is the name that overrides this."""

    check: Check
    reason: str

    @property
    def is_certain(self) -> bool:
        return self.check is Check.WORKER_API


def evaluate_access(output: Output) -> NoAccess | None:
    """Evaluate the output of `workers/is_api_reachable.sh`, on a host that has responded."""
    if output.exit_code == 0:
        return None
    detail = join_lines(output.text) or "the check has failed"
    if output.exit_code == 1:
        return NoAccess(Check.WORKER_API, f"kubelet cannot reach a ready API server: {detail}")
    return NoAccess(Check.WORKER_API_UNKNOWN, f"cannot tell whether kubelet reaches an API server: {detail}")


def access_finding(host: str, fault: NoAccess) -> Finding:
    remedy = f"a pod that stops there may not start again; to restart it anyway: --override {fault.check}"
    if fault.is_certain:
        return block(Check.WORKER_API, host, fault.reason, remedy, can_override=True)
    return block(Check.WORKER_API_UNKNOWN, host, fault.reason, remedy, can_override=True)


def is_overridden(plan: Plan, overrides: Collection[str], host: str, fault: NoAccess) -> bool:
    """Return whether the operator accepts the fault: for this attempt, or in the plan that reported it on this host."""
    if fault.check in overrides:
        return True
    return any(finding.name == fault.check and finding.host == host for finding in plan.findings)


def no_access_error(
    faults: Mapping[str, NoAccess], plan: Plan, *, do_others_reach_api: bool, is_resumed: bool
) -> HaltedError:
    """Return the error for a rolling restart that has left these hosts untouched."""
    reasons = group_reasons({host: fault.reason for host, fault in faults.items()})
    text = with_advice(one_per_line("workers: not restarted", truncate_list(reasons)), KEEP_RUNNING)
    next_step = suggest_resume(plan.run, without=absent_hosts(plan))
    workers = {host.name for host in plan.inventory.workers}
    cut_off = [host for host in faults if host in workers]
    if not any(fault.is_certain for fault in faults.values()):
        advice = f"fix the cause and `resume`, or run `restart-workers --override {Check.WORKER_API_UNKNOWN}`"
        if is_resumed:
            override = [Check.WORKER_API_UNKNOWN]
            next_step = suggest_command("restart-workers", override=override, without=absent_hosts(plan))
    elif do_others_reach_api and cut_off:
        flags = " ".join(f"--without {host}" for host in cut_off[:MAX_LISTED])
        advice = f"other hosts can reach the API: repair the connection and `resume`, or add {flags}"
        if is_resumed:
            next_step = suggest_resume(plan.run, without=[*absent_hosts(plan), *cut_off])
    elif plan.kind is PlanKind.WORKERS:  # the run's locks would block a `restore` or a `join`
        advice = "`resume` continues once the API is ready; to repair the control plane, `unlock` releases the masters"
        next_step = suggest_command("unlock", plan.run, without=absent_hosts(plan))
    else:
        advice = "`resume` checks the masters again; if they are healthy, make that address route to them"
    return HaltedError(with_advice(text, advice), next_step)
