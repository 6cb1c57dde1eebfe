"""Load a run's plan from its hosts, and refuse one that must not be continued."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, replace

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.runs.history import RunState, lookup_run, newest_run, require_run
from orchestrator.app.runs.takeover import wait_until_abandoned
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.session.old_workers import skip_departed
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import inherit_consent
from orchestrator.core.checks.cluster import check_left_out_masters
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.trust import agreed_plan, credible_records, foreign_policy
from orchestrator.core.runs.choices import absent_hosts, lacking_masters
from orchestrator.core.runs.late import allows_late_now, with_late_advice
from orchestrator.core.text import join_names
from orchestrator.errors import (
    HaltedError,
    OrchestratorError,
    UnreachableError,
)


@dataclass(frozen=True, slots=True)
class LoadedRun:
    """A run that has been loaded in order to resume or undo it.

    Attributes:
        cluster: The cluster, minus the masters that the plan excludes.
        is_ours: Whether this laptop has executed exactly this plan before.
    """

    cluster: Cluster
    state: RunState
    plan: Plan
    is_ours: bool = False


async def connect_for_run(session: Session, run: str | None) -> Cluster:
    """Connect, without waiting for the hosts that this laptop has already excluded from the run."""
    cluster = await session.cluster(needs=())
    needed = set(cluster.connections.silent)
    # `load_run` raises the same error later, if it remains after the unreachable hosts have timed out.
    with suppress(OrchestratorError):
        if needed and (state := await lookup_run(cluster, run)):
            for name, plan in (await state.read_plans(cluster)).items():
                if plan and state.plan_hashes[name] in executed_plan_hashes(plan):
                    needed -= {*absent_hosts(plan), *(host.name for host in plan.inventory.passed_over)}
    return await session.cluster(needs=needed)


async def connect_after_run(session: Session) -> Cluster:
    """Connect, without waiting for the silent workers that the newest run has passed over. It also knows past CAs."""
    cluster = await session.cluster(needs=[host.name for host in session.inventory.hosts_to_stop])
    plan = None
    with suppress(OrchestratorError):  # there may be no run
        plan = await (await newest_run(cluster)).read_likely_plan(cluster)
        cluster.adopt(plan, unless=cluster.remotes)
    await cluster.wait_for_silent()
    if plan:
        await skip_departed(cluster, plan)
    return cluster


async def load_run(cluster: Cluster, run: str | None, *, resumes: bool = False) -> LoadedRun:
    """Load a run and its plan. The masters that the operator or the plan excludes are removed from the cluster.

    ``resumes`` says that the command is `resume`. An error about unreachable masters may then suggest `resume --late`,
    which continues the run and lets those masters catch up later.

    Raises OrchestratorError if the masters have different plans, or if a required master is unreachable. It is also
    raised if the operator excludes a master that is not really lost.
    """
    state = await require_run(cluster, run)
    plans = await state.read_plans(cluster)
    plan = agreed_plan(plans, [host.name for host in cluster.inventory.left_out])
    is_ours = not executed_plan_hashes(plan).isdisjoint(state.plan_hashes.values())
    if not is_ours:
        refuse_foreign(cluster, plan)
    if resumes:
        inherit_consent(cluster, plan)

    left_out = [host.name for host in plan.inventory.left_out]
    if not resumes:  # an undo has its own rule for a master that has left the inventory since
        lacking = lacking_masters(plan, cluster.inventory)
        left_out = [name for name in left_out if name not in lacking]
    # An exclusion that a stored plan records was verified when it was made.
    already_left_out: set[str] = set()
    for stored in filter(None, plans.values()):
        already_left_out.update(host.name for host in stored.inventory.left_out)
    await require_masters_lost(cluster, [name for name in left_out if name not in already_left_out])

    cluster = cluster.leave_out(left_out).skip_workers(plan.inventory.skipped)
    cluster.adopt(plan, unless=() if resumes else cluster.remotes)  # an undo examines a host that responds
    state = replace(state, records=credible_records(plan, state.records))
    try:
        cluster.require_masters_connected()
    except UnreachableError as error:
        unreachable = {host.name for host in cluster.inventory.hosts_to_stop} - cluster.remotes.keys()
        late: set[str] = set()
        if allows_late_now(plan, state.records):
            late = unreachable | cluster.late
        # The error suggests `check`, which suggests `status`, which suggests this command: a loop.
        error.next_step = None
        raise with_late_advice(error, plan, late, is_resumed=resumes) from None
    return LoadedRun(cluster, state, plan, is_ours)


def executed_plan_hashes(plan: Plan) -> set[str]:
    """Return the hosts' sha256 of every version of the run's plan that this laptop's journal shows as executed."""
    events = read_journal(local_run_directory(plan.inventory.cluster, plan.run))
    attempts = [event for event in events if event["kind"] == "attempt"]
    # Up to 0.7.0, a plan had the same hash on the laptop and on the hosts.
    return {str(event.get("stored_sha256", event.get("plan_sha256"))) for event in attempts}


def refuse_foreign(cluster: Cluster, plan: Plan) -> None:
    """Raise HaltedError if a plan from the hosts would run a volumes hook that is not in the operator's inventory."""
    if foreign := foreign_policy(plan, cluster.inventory):
        raise HaltedError(
            f"the masters' plan of run {plan.run} has parts that are not from this program or from your inventory: "
            f"{join_names(foreign)}; use the laptop that started the run, or its inventory"
        )


async def require_masters_lost(cluster: Cluster, names: Collection[str]) -> None:
    """Raise RefusedError if one of these masters is reachable and has etcd data. Only a lost master may be excluded."""
    observation = await cluster.observe(names, afresh=True)
    refuse_blocked(tuple(check_left_out_masters(cluster.inventory, observation.facts_by_host)))


async def wait_for_stale_heartbeat(cluster: Cluster, loaded: LoadedRun) -> LoadedRun:
    """Wait until no process is executing the run, and return the run's current state.

    Raises LockedError if the executing process sends a heartbeat or ends the run in the meantime.
    """
    state = await wait_until_abandoned(cluster, loaded.state)
    return loaded if state is loaded.state else await load_run(cluster, state.run)
