"""Take over an unfinished run in order to resume it, undo it, or replace it with a new restore.

A takeover is allowed once the run's process has exited, or the heartbeat in its locks is stale.
"""

import math
from collections.abc import Mapping
from contextlib import suppress
from copy import replace
from dataclasses import dataclass

from orchestrator.adapters.runs.journal import is_abandoned
from orchestrator.app.runs.history import RunState, refuse_live_holder, require_run
from orchestrator.app.runs.hooks import refuse_running_hook
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.session.refusals import refuse_locked
from orchestrator.core.hosts.host_facts import STALE_HEARTBEAT_S, HostFacts
from orchestrator.core.model.losses import LossReason, PlannedLoss
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.pods import releases_after, with_kubelet_releases
from orchestrator.core.plans.reconcile import median_live_run_lock
from orchestrator.core.plans.take_over import with_take_over
from orchestrator.core.plans.volumes import with_volumes_settled
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.runs.hooks import leaves_volumes_in_doubt
from orchestrator.core.runs.markers import has_phase_started
from orchestrator.core.runs.open_restore import advise_other_snapshot, describe_run_snapshot, restores_other_data
from orchestrator.core.scripts import scripts_used_by
from orchestrator.core.text import with_advice
from orchestrator.engine.observe import Observation
from orchestrator.errors import (
    HaltedError,
    LockedError,
    NotConfirmedError,
    OrchestratorError,
    RefusedError,
    suggest_command,
    suggest_retry,
)

HEARTBEAT_POLL_S = 10.0
"""The interval between polls. It is shorter than the heartbeat interval, so three polls reveal a live process."""


@dataclass(frozen=True, slots=True)
class Predecessor:
    """The unfinished run that a new restore replaces: its id, and its plan if the plan is readable."""

    run: str
    plan: Plan | None
    has_started_etcd: bool
    are_volumes_in_doubt: bool = False

    @property
    def may_have_replaced_data(self) -> bool:
        if self.plan is None:
            return True
        if self.plan.undoes:  # the run before it may have started etcd
            return True
        return self.plan.kind.replaces_data and self.has_started_etcd

    @property
    def parking(self) -> Parking:
        if self.plan and self.plan.parking:
            return self.plan.parking
        return Parking()


async def find_predecessor(cluster: Cluster, run: str, overrides: frozenset[str] = frozenset()) -> Predecessor:
    """Wait until the heartbeat of ``run`` is stale, and return that run as the predecessor of a new restore.

    Raises OrchestratorError if the run has not locked any master, or if its hook may still run.
    """
    state = await wait_until_abandoned(cluster, await require_run(cluster, run))
    if not state.run_locks:
        raise RefusedError(
            f"run {run} has not locked any master: there is nothing to take over", suggest_command("status")
        )
    has_started_etcd = has_phase_started(state.records, PhaseName.START)
    try:
        plan = await state.read_likely_plan(cluster)
    except HaltedError:
        has_reached_volumes = has_phase_started(state.records, PhaseName.VOLUMES)
        return Predecessor(run, None, has_started_etcd, has_reached_volumes and not has_started_etcd)
    refuse_running_hook(cluster, plan, state, overrides)
    return Predecessor(run, plan, has_started_etcd, leaves_volumes_in_doubt(plan, state.records))


async def refuse_resumed_predecessor(cluster: Cluster, plan: Plan) -> None:
    """Raise OrchestratorError if a colleague has resumed the run that the plan takes over, while the plan waited."""
    state = await wait_until_abandoned(cluster, await require_run(cluster, plan.undoes))
    with suppress(HaltedError):  # its plan is unreadable, so nobody can resume it
        predecessor = await state.read_likely_plan(cluster)
        refuse_running_hook(cluster, predecessor, state, frozenset(plan.overrides))
        if leaves_volumes_in_doubt(predecessor, state.records) and not plan.steps_in(PhaseName.VOLUMES):
            problem = f"run {plan.undoes} has reached the persistent volumes since the plan was made"
            again = suggest_command("restore", **restore_choices(plan))
            raise NotConfirmedError(f"{problem}; nothing was changed", again, is_lasting=False)


async def refuse_open_run(cluster: Cluster, observation: Observation, taken_over: str, sha256: str) -> None:
    """Raise LockedError if a run other than ``taken_over`` has locked a host.

    If that run can be taken over, the error explains how. ``sha256`` is that of the snapshot that the operator wants.
    """
    try:
        refuse_locked(observation, taken_over)
    except LockedError as error:
        run_locks = [facts.markers.run_lock for facts in observation.facts_by_host.values() if facts.markers.run_lock]
        name = cluster.inventory.cluster
        held = [run_lock for run_lock in run_locks if run_lock.is_held]
        is_running = not all(is_abandoned(local_run_directory(name, lock.run), lock.attempt) for lock in held)
        runs = {run_lock.run for run_lock in run_locks}
        if taken_over or len(runs) > 1:
            raise
        raise await _with_advice(error, cluster, run_locks[0].run, sha256, is_running=is_running) from None


async def _with_advice(error: LockedError, cluster: Cluster, run: str, sha256: str, *, is_running: bool) -> LockedError:
    take_over = suggest_retry(take_over=run)
    next_step = error.next_step
    with suppress(OrchestratorError):
        state = await require_run(cluster, run)
        plan = await state.read_likely_plan(cluster)
        if restores_other_data(plan, sha256):
            message = f"{error.message}\n  that run restores another snapshot: {describe_run_snapshot(plan)}"
            if is_running:
                return LockedError(message, next_step)
            advice, step = advise_other_snapshot(plan, state.records, take_over)
            return LockedError(f"{message}\n  {advice}", step)
        if plan.kind.reverts_a_run:  # resuming an undo would restore nothing
            next_step = take_over
    if is_running:
        return error
    return LockedError(with_advice(error.message, f"if that run cannot finish, add --take-over {run}"), next_step)


def take_over_from(
    predecessor: Predecessor, plan: Plan, cluster: Cluster, facts_by_host: Mapping[str, HostFacts]
) -> Plan:
    """Return the restore plan, amended to take over from the predecessor."""
    masters = build_masters(plan.inventory, facts_by_host, plan.run)
    phases = with_take_over(plan.phases, masters, predecessor.run, predecessor.plan)
    if predecessor.are_volumes_in_doubt:
        phases = with_volumes_settled(phases, masters[0].name, predecessor.run)
    if predecessor.plan:
        phases = with_kubelet_releases(phases, releases_after(predecessor.plan, plan.inventory, stops_pods=True))
    what = f"run {predecessor.run}: it can no longer be resumed or undone; the data that it set aside is kept"
    losses = (*plan.losses, PlannedLoss(reason=LossReason.EARLIER_RUN, what=what))
    return replace(
        plan, undoes=predecessor.run, phases=phases, files=scripts_used_by(phases, cluster.scripts), losses=losses
    )


async def wait_until_abandoned(cluster: Cluster, state: RunState) -> RunState:
    """Poll until the run's process has exited or its heartbeat is stale, and return the latest state.

    Raises LockedError.
    """
    heartbeat_age_s = -1
    while run_lock := median_live_run_lock(state.run_locks.values()):
        assert run_lock.silent_s is not None
        if run_lock.silent_s <= heartbeat_age_s:  # an unchanged age counts as alive, or this loop might never end
            refuse_live_holder(state)
        heartbeat_age_s = run_lock.silent_s
        remaining_s = math.ceil(STALE_HEARTBEAT_S) - heartbeat_age_s
        cluster.reporter.note(
            f"run {state.run}: the last heartbeat of {run_lock.laptop} was {heartbeat_age_s} s ago; "
            f"taking over in {remaining_s} s unless another arrives"
        )
        await cluster.clock.sleep(min(HEARTBEAT_POLL_S, remaining_s))
        state = await require_run(cluster, state.run)
        if not state.run_locks:
            raise LockedError(f"run {state.run} has ended in the meantime", suggest_command("status", state.run))
    return state
