"""How a run whose plan is stale takes back what it has staged. The `unlock` of a `join` uses some of this too."""

from collections.abc import Iterator
from copy import replace

from orchestrator.core import timeouts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import StepName


def can_withdraw(plan: Plan) -> bool:
    """Before format 19, a run that took over another one's locks kept no copy of them, and cannot hand them back."""
    return plan.baseline is not None or not plan.undoes


def withdrawal_actions(plan: Plan, host: Host) -> Iterator[tuple[str, Script]]:
    """Yield the names and scripts that remove what a run has prepared on a host, and then give up its lock."""
    if any(step.host == host.name for step in plan.steps_named(StepName.RESOLVE_HOSTS)):
        yield "attempt.unresolve", Script(file="release/hosts.sh", values={"hosts": host.paths.hosts})
    for step in plan.steps_named(StepName.STAGE_RESTORE):
        if step.host == host.name and isinstance(step.act, Script):
            paths = tuple(str(step.act.values[name]) for name in ("staged", "staged_wal") if step.act.values[name])
            values: ScriptValues = {"undone": plan.run, "paths": paths}
            yield "attempt.unstage", Script(file="release/unstage.sh", values=values, timeout_s=timeouts.HASH_S)
    if revoke := revocations(plan).get(host.name):
        yield "attempt.revoke", revoke
    if uninstall := uninstallations(plan).get(host.name):
        yield "attempt.uninstall", uninstall
    yield "attempt.withdraw", Script(file="claim/withdraw.sh", timeout_s=timeouts.HASH_S)


def revocations(plan: Plan) -> dict[str, Script]:
    """Return the script that revokes the token, by host. If the API server is down, the token is left to expire."""
    scripts = {}
    for name, call in scripts_named(plan, StepName.START_REVOKE):
        scripts[name] = replace(call, values={**call.values, "may_expire": "yes"})
    return scripts


def uninstallations(plan: Plan) -> dict[str, Script]:
    """Return the script that deletes the keys which the run has installed for kubeadm, by host."""
    scripts = {}
    for name, call in scripts_named(plan, StepName.STAGE_KUBEADM):
        scripts[name] = Script(file="release/uninstall.sh", values={"undone": plan.run, "pki": call.values["pki"]})
    return scripts


def scripts_named(plan: Plan, name: StepName) -> Iterator[tuple[str, Script]]:
    return ((step.host, step.act) for step in plan.steps_named(name) if isinstance(step.act, Script))
