"""The volumes phase, in which persistent volumes are restored while etcd is down and about to start on the snapshot.

Either a hook restores the volumes, or the operator does so while the run waits. An abort or a rollback reverts the
volumes in the same way.
"""

from collections.abc import Sequence
from copy import replace
from dataclasses import dataclass

from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.hooks import PLAN_PATH_ENV, Hook, LocalHook
from orchestrator.core.model.plan import Pause, Phase, Plan, PlanKind, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import make_phase
from orchestrator.core.text import shell_line
from orchestrator.etcd.snapshot import SnapshotFacts

VOLUMES_DONE_OPTION = "--volumes-done"
"""The option with which the operator confirms that the persistent volumes are restored."""
MASTERS_ENV = "ORCHESTRATOR_MASTERS"
"""The environment variable that gives a hook the masters' names."""


@dataclass(frozen=True, slots=True)
class HookContext:
    """The run for which a hook is called.

    Attributes:
        kind: The kind of run: `restore`, `abort` or `rollback`.
        undoes: The id of the run that is being undone, if any.
    """

    kind: PlanKind
    run: str
    cluster: str
    snapshot: SnapshotFacts
    undoes: str = ""

    def environment(self, masters: Sequence[Master]) -> dict[str, str]:
        """Return the environment variables that a hook gets on any machine. They contain no secrets."""
        variables = {
            "ORCHESTRATOR_KIND": self.kind.value,
            "ORCHESTRATOR_RUN": self.run,
            "ORCHESTRATOR_CLUSTER": self.cluster,
            MASTERS_ENV: " ".join(master.name for master in masters),
            "ORCHESTRATOR_REVISION": str(self.snapshot.revision),
            "ORCHESTRATOR_SNAPSHOT_SHA256": self.snapshot.sha256,
            "ORCHESTRATOR_SNAPSHOT_TAKEN_UTC": (self.snapshot.newest_renewal_utc or "").replace("+00:00", "Z"),
        }
        return variables | ({"ORCHESTRATOR_UNDOES": self.undoes} if self.undoes else {})


def volumes_phase(
    policy: Volumes | VolumesHook | None, masters: Sequence[Master], context: HookContext, held: Probe
) -> Phase:
    """Return the volumes phase of a restore. ``held`` checks that every master's services are still unable to start."""
    if isinstance(policy, VolumesHook):
        steps = hook_steps(StepName.VOLUMES_HOOK, policy.hook, policy, masters, masters, context)
        undo = f"run {shell_line(policy.undo)}" if policy.undo else "ask you to undo what the hook did"
        note = f"{hook_note(steps)}. An abort or a rollback will {undo}"
        return make_phase(PhaseName.VOLUMES, steps, requires=held, note=note)
    if policy is not Volumes.PAUSE:
        return make_phase(
            PhaseName.VOLUMES, (), note="policy `none`: the data in persistent volumes will not be restored"
        )
    question = "Restore the persistent volumes now. All masters are down and will stay down. Done?"
    pause = pause_step(masters[0].name, "wait until the persistent volumes are restored", question)
    return make_phase(PhaseName.VOLUMES, (pause,), requires=held)


def pause_step(host: str, title: str, question: str) -> Step:
    """Return a step that waits for the operator's confirmation, and records the confirmation on ``host``."""
    act = Pause(question=question, answer_flag=VOLUMES_DONE_OPTION, is_recorded=True)
    return Step(id=f"{StepName.VOLUMES_PAUSE}/{host}", host=host, title=title, act=act, rerunnable=True)


def hook_steps(
    name: str,
    argv: tuple[str, ...],
    policy: VolumesHook,
    targets: Sequence[Master],
    masters: Sequence[Master],
    context: HookContext,
) -> tuple[Step, ...]:
    """Return the steps that run a hook: one on each master in ``targets``, or a single one on the laptop.

    A step on the laptop is listed under the first target. The names of ``masters`` are passed in the hook's
    environment.
    """
    common = context.environment(masters)
    undo = f"run {shell_line(policy.undo)}" if policy.undo else "left to the operator"
    steps = []
    for master in targets:
        action: Hook | LocalHook = LocalHook(
            argv=argv, env=common, timeout_s=policy.timeout_s, answer_flag=VOLUMES_DONE_OPTION
        )
        if policy.on is HookPlace.MASTERS:
            env = common | _master_environment(master)
            action = Hook(argv=argv, env=env, timeout_s=policy.timeout_s, answer_flag=VOLUMES_DONE_OPTION)
        steps.append(
            Step(
                id=f"{name}/{master.name}",
                host=master.name,
                title=f"run {shell_line(argv)}",
                act=action,
                rerunnable=policy.rerunnable,
                undo=undo,
            )
        )
    return tuple(steps[:1] if policy.on is HookPlace.LAPTOP else steps)


def _master_environment(master: Master) -> dict[str, str]:
    """Return the additional environment variables of a hook that runs on a master."""
    return {
        "ORCHESTRATOR_HOST": master.name,
        "ORCHESTRATOR_NODE": master.host.node,
        "ORCHESTRATOR_MEMBER": master.etcd.member,
        "ORCHESTRATOR_DATA": master.etcd.data,
        PLAN_PATH_ENV: f"{master.run_dir}/plan.json",
    }


def hook_note(steps: Sequence[Step]) -> str:
    """Return a note for readers of the plan that lists the hook's environment variables."""
    hooks = [step.act for step in steps if isinstance(step.act, Hook | LocalHook)]
    names = {*hook.env for hook in hooks}
    listed = ", ".join(sorted(names - {PLAN_PATH_ENV}))
    return f"its environment has {listed}; {PLAN_PATH_ENV} is the path of a file with this whole plan"


def with_hook_masters(step: Step, masters: Sequence[str]) -> Step:
    """Return the step with ``masters`` as the list of masters in its hook's environment.

    A step that runs no hook is returned unchanged.
    """
    if not isinstance(step.act, Hook | LocalHook):
        return step
    env = step.act.env | {MASTERS_ENV: " ".join(masters)}
    hook = step.act.__replace__(env=env)  # mypy cannot infer the type of `replace` for a union
    return replace(step, act=hook)


def with_current_limits(planned: VolumesHook, current: Volumes | VolumesHook | None) -> VolumesHook:
    """Return the plan's hook with the inventory's `timeout_s` and `rerunnable`, if that has the same programs."""
    if not isinstance(current, VolumesHook):
        return planned
    is_same = (planned.hook, planned.undo, planned.on) == (current.hook, current.undo, current.on)
    return current if is_same else planned


def with_current_hook(plan: Plan, inventory: Inventory) -> Plan:
    """Return the plan with the inventory's limits for its hook, which the operator changes after a timeout."""
    planned = plan.inventory.policies.volumes
    if not isinstance(planned, VolumesHook):
        return plan
    current = with_current_limits(planned, inventory.policies.volumes)
    if current == planned:
        return plan
    phases = []
    for phase in plan.phases:
        steps = tuple(_with_limits(step, current) for step in phase.steps)
        phases.append(replace(phase, steps=steps))
    policies = replace(plan.inventory.policies, volumes=current)
    changed = replace(plan.inventory, policies=policies)
    return replace(plan, phases=tuple(phases), inventory=changed).with_stored_bytes(plan.text)


def _with_limits(step: Step, policy: VolumesHook) -> Step:
    if not isinstance(step.act, Hook | LocalHook):
        return step
    hook = step.act.__replace__(timeout_s=policy.timeout_s)
    return replace(step, act=hook, rerunnable=policy.rerunnable)


def describe_changed_hook(plan: Plan, inventory: Inventory) -> str | None:
    """Say whose hook applies, if the inventory's has changed since the plan."""
    planned = plan.inventory.policies.volumes
    if not isinstance(planned, VolumesHook) or planned == inventory.policies.volumes:
        return None
    current = with_current_limits(planned, inventory.policies.volumes)
    if current == planned:
        return f"`policies.volumes` has changed, but the hook of run {plan.run} applies"
    limits = f"timeout_s: {current.timeout_s:g}, rerunnable: {str(current.rerunnable).lower()}"
    return f"the hook's limits have changed, and those of the inventory apply: {limits}"


def with_volumes_settled(phases: Sequence[Phase], master: str, run: str) -> tuple[Phase, ...]:
    """Return a restore's phases with a pause, unless they restore the volumes that ``run`` has left in doubt."""
    question = f"Run {run} may have left the persistent volumes half restored. Complete or revert them now. Done?"
    pause = pause_step(master, "wait until the persistent volumes are complete", question)
    settled = []
    for phase in phases:
        needs_pause = phase.name is PhaseName.VOLUMES and not phase.steps
        settled.append(replace(phase, steps=(pause,), note="") if needs_pause else phase)
    return tuple(settled)
