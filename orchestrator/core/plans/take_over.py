"""Adaptation of a restore plan so that it takes over from an earlier run that cannot finish.

A restore already copes with stopped or blocked services, moved manifests and missing data. So only three things are
added:

- The new run takes over the locks. This blocks the earlier run permanently.
- It cancels any restore that the earlier run has scheduled for the next start of etcd's pod.
- It removes the earlier run's entries from the hosts files.

The old data that the earlier run set aside stays until the operator runs `finish`.
"""

from collections.abc import Iterator, Sequence
from copy import replace

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name, step_name_with_part
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import script_step
from orchestrator.core.runs.markers import parse_run


def with_take_over(
    phases: Sequence[Phase], masters: Sequence[Master], run: str, plan: Plan | None
) -> tuple[Phase, ...]:
    """Return the restore's phases, adapted to take over from ``run``. ``plan`` is that run's plan, if readable."""
    first_steps = {
        PhaseName.COMMIT: tuple(_cancel_scheduled_restores(masters, run)),
        PhaseName.RELEASE: tuple(_remove_hosts_lines(masters, plan)) if plan else (),
    }
    changed = []
    for phase in phases:
        if phase.name is PhaseName.CLAIM:
            title = f"take over every master from run {run}, which then cannot continue"
            steps = tuple(_run_lock_from(step, run) for step in phase.steps)
            changed.append(replace(phase, title=title, steps=steps))
        else:
            changed.append(replace(phase, steps=(*first_steps.get(phase.name, ()), *phase.steps)))
    return tuple(changed)


def _run_lock_from(step: Step, run: str) -> Step:
    assert isinstance(step.act, Script)
    return replace(step, act=replace(step.act, values={**step.act.values, "undone": run}))


def _cancel_scheduled_restores(masters: Sequence[Master], run: str) -> Iterator[Step]:
    for master in masters:
        if "restore.db" in master.facts.volume.data_entries:
            title = f"rename the restore.db of run {run}"
            values = {"data": master.etcd.data, "undone": run}
            yield script_step(StepName.COMMIT_DISARM, master, title, values, rerunnable=True)


def _remove_hosts_lines(masters: Sequence[Master], plan: Plan) -> Iterator[Step]:
    """Yield the steps that remove the earlier run's entries from the hosts files.

    The earlier plan was read from a host and is untrusted, so only host names and run ids are taken from it.
    """
    by_name = {master.name: master for master in masters}
    for step in (step for phase in plan.phases for step in phase.steps):
        if step_name(step.name) is StepName.RELEASE_HOSTS and step.host in by_name and isinstance(step.act, Script):
            master = by_name[step.host]
            author = parse_run(str(step.act.values.get("undone") or plan.run))
            values = {"hosts": master.host.paths.hosts, "undone": author}
            title = f"remove the lines of run {author} from {master.host.paths.hosts}"
            yield script_step(
                step_name_with_part(StepName.RELEASE_HOSTS, author), master, title, values, rerunnable=True
            )
