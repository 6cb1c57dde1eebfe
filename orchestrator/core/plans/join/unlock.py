"""The plan that unlocks a `join` of an empty machine. Unless its member votes, the machine ends up empty again."""

from collections.abc import Iterator, Mapping

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.join.kubeadm import generated_paths
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.plan import Order, Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.join.empty_machine import delete_credentials_step
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.steps import script_step
from orchestrator.core.plans.undo.phases import undo_claim_phase, undo_phase, undo_release_step
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.plans.withdrawal import revocations, scripts_named, uninstallations
from orchestrator.errors import RefusedError, suggest_command


def is_replacement(plan: Plan) -> bool:
    """Return whether the plan joins an empty machine, or unlocks such a run."""
    return any(scripts_named(plan, StepName.RELEASE_CREDENTIALS))


def plan_unlock_replacement(target: UndoTarget) -> tuple[Phase, ...]:
    run = target.plan.run
    hosts = {host.name: RunHost(host, target.run) for host in target.inventory.masters if host.name in target.run_locks}
    if not hosts:
        raise RefusedError(f"run {run} has not locked any master", suggest_command("status", run))
    title = "revoke the token, or let it expire if the API server is down"
    revoke = (
        script_step(StepName.START_REVOKE, hosts[name], title, call.values, rerunnable=True)
        for name, call in revocations(target.plan).items()
        if name in hosts
    )
    cleanup = (delete_credentials_step(host, target.plan.undoes or run) for host in hosts.values())
    return (
        undo_claim_phase(target, tuple(hosts.values())),
        undo_phase(PhaseName.START, "undo the join", (*revoke, *_emptying_steps(target)), order=Order.SEQUENCE),
        undo_phase(
            PhaseName.RELEASE,
            "unlock the hosts",
            (
                *_webhook_steps(target, hosts),
                *_uninstall_steps(target, hosts),
                *cleanup,
                *map(undo_release_step, hosts.values()),
            ),
        ),
    )


def _uninstall_steps(target: UndoTarget, hosts: Mapping[str, RunHost]) -> Iterator[Step]:
    title = "delete the keys that the run has installed"
    for name, call in uninstallations(target.plan).items():
        if name in hosts and not target.has_step_started(StepName.COMMIT_KUBEADM, name):
            yield script_step(StepName.RELEASE_UNINSTALL, hosts[name], title, call.values, rerunnable=True)


def _webhook_steps(target: UndoTarget, hosts: Mapping[str, RunHost]) -> Iterator[Step]:
    # The step must not fail: a cluster whose API is down has to be unlocked before it can be restored.
    title = "unless the API server is down, remove any match condition `orchestrator/…` that is left in the webhooks"
    for name, call in scripts_named(target.plan, StepName.RELEASE_WEBHOOKS):
        if name in hosts:
            values = {**call.values, "may_fail": "yes"}
            step = StepName.RELEASE_WEBHOOKS
            yield script_step(step, hosts[name], title, values, timeout_s=call.timeout_s, rerunnable=True)


def _emptying_steps(target: UndoTarget) -> Iterator[Step]:
    """Yield the steps that undo kubeadm's work, but only if a quorum confirms that the new member has no vote."""
    for name, staging in scripts_named(target.plan, StepName.STAGE_KUBEADM):
        peers = (target.facts_by_host[host.name] for host in target.inventory.masters if host.name != name)
        peer = next((facts for facts in peers if facts.member.has_quorum), None)
        if peer is None or not target.has_step_started(StepName.COMMIT_KUBEADM, name):
            return
        etcd = peer.member.config
        live = peer.member.live
        assert etcd is not None and live is not None
        (planned,) = (fact for fact in target.plan.facts if fact.host == name)
        if any(planned.peer_url in urls and key not in live.learners for key, urls in live.members.items()):
            return
        yield script_step(
            StepName.START_DISMISS,
            RunHost(target.inventory.host(peer.host), target.run),
            "remove the new member, which is still a learner",
            {"peer_url": planned.peer_url, "member": etcd.member_path, **client_values(etcd)},
            rerunnable=True,
        )
        host = target.inventory.host(name)
        yield script_step(
            StepName.START_VACATE,
            RunHost(host, target.run),
            "stop its control plane, and rename the files that kubeadm has written",
            {
                "undone": target.plan.run,
                "kubelet": service_name(host.units.kubelet),
                "member": planned.member_path,
                "paths": generated_paths(str(staging.values["pki"]), planned.member_path),
            },
            timeout_s=timeouts.STOP_UNIT_S,
            rerunnable=True,
        )
