"""Mutations of the product, and the scenarios that must detect each of them.

A mutation changes the product's own code or plan. If that code is a shell script, the mutation changes the simulated
version of the script.
"""

from asyncio import Lock
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import pytest

from orchestrator.app.runs import history, takeover
from orchestrator.app.stored_runs import loading, resumable
from orchestrator.core.inventory.declared import HookPlace, Restart, Volumes
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.hooks import BEGUN_SUFFIX, Hook, LocalHook
from orchestrator.core.model.outcome import (
    ActionOutcome,
    ActionRecord,
    ActionResult,
    Command,
    Output,
    ProbeAnswer,
    ProbeVerdict,
    SettleResult,
)
from orchestrator.core.model.plan import Evaluator, Phase, Plan, Probe, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans import manual as plans_manual
from orchestrator.core.runs.progress import PriorResult, evaluate_past
from orchestrator.core.verification.evaluators import evaluate_probe, read_restore_output
from orchestrator.engine import coordinator, steps
from orchestrator.engine import late_masters as engine_late
from orchestrator.engine import probes as engine_probes
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.hooks import HookRunner
from orchestrator.engine.late_masters import LateMasters
from orchestrator.etcd.ids import ClusterIds, predict_ids
from tests.sim import actions, host_scripts, probes, scenario
from tests.sim import manual as sim_manual
from tests.sim.actions import ScriptCall
from tests.sim.byzantine_state import Forgery, forge_heartbeat, forge_on, forge_plan
from tests.sim.cluster import CLUSTER_ID, make_plan
from tests.sim.concurrent_laptops import race, sleep_through
from tests.sim.faults import Fault, FaultKind
from tests.sim.hooks import POLICIES
from tests.sim.host import RESTORE_DB, STATE, SimHost, VendorBehaviour
from tests.sim.invariants import SHARED_ETCD_SIZE
from tests.sim.random_scenarios import with_late_master
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.world import World
from tests.support import builders

Patch = pytest.MonkeyPatch
Scenarios = Callable[[], Iterator[ScenarioResult]]
Phases = dict[PhaseName, Phase]


@dataclass(frozen=True, slots=True)
class Mutation:
    """One mutation. ``apply`` patches it in; ``expected`` is a substring of the violation that it must cause."""

    apply: Callable[[Patch], None]
    scenarios: Scenarios
    expected: str


# --- scenarios --------------------------------------------------------------------------------------------


def fault_in_each_call(*step_names: str, fault: Fault) -> Scenarios:
    """Return one scenario per call to any of these steps, with the fault injected in that call."""

    def scenarios() -> Iterator[ScenarioResult]:
        calls = run_scenario(max_laptops=1).calls
        for number, call in enumerate(calls):
            if call.name in step_names:
                yield run_scenario({number: fault}, max_laptops=4)

    return scenarios


def without_faults(vendor: VendorBehaviour | None = None) -> Scenarios:
    """Return one fault-free scenario, in which the vendor's behaviour alone exposes the mutation."""
    return lambda: (run_scenario(vendor=vendor, max_laptops=2) for _ in range(1))


def late_api_servers() -> Iterator[ScenarioResult]:
    """Start an API server at different moments of the two seconds in which the run checks that none starts."""
    yield from (
        run_scenario(vendor=VendorBehaviour(idle=True, late_api_s=tenths / 10), max_laptops=1)
        for tenths in range(4, 20, 3)
    )


def with_pods_to_restart() -> Iterator[ScenarioResult]:
    """Restore a cluster whose policy restarts every container on the workers."""
    yield run_scenario(inventory=builders.inventory(3, 1, restart=Restart.PODS), max_laptops=2)


def restore_db_changed_in_pause() -> Iterator[ScenarioResult]:
    """Replace restore.db on one master during the pause for the persistent volumes."""
    paused = builders.inventory(3, 1, volumes=Volumes.PAUSE)
    yield run_scenario(
        inventory=paused, during_pause=lambda world: world.masters[1].disk.write(RESTORE_DB, b"x"), max_laptops=1
    )


def master_lost_after_hook() -> Iterator[ScenarioResult]:
    """Crash the laptop at the end of its hook, and lose the first master permanently."""
    hooked = builders.inventory(3, 1, volumes=POLICIES[HookPlace.LAPTOP])
    calls = run_scenario(inventory=hooked, max_laptops=1).calls
    hook_call = next(number for number, call in enumerate(calls) if call.verb == "hook")
    yield run_scenario(
        {hook_call: Fault(FaultKind.DONE)},
        inventory=hooked,
        between=lambda world: world.lose("master-1"),
        max_laptops=4,
    )


def laptop_sleeps_before_hook() -> Iterator[ScenarioResult]:
    """Suspend the laptop while the masters record the start of its hook. The operator resumes from another laptop."""
    hooked = builders.inventory(3, 1, volumes=POLICIES[HookPlace.LAPTOP])
    calls = run_scenario(inventory=hooked, max_laptops=1).calls
    hook_call = next(number for number, call in enumerate(calls) if call.verb == "hook")
    start_calls = [
        number for number, call in enumerate(calls[:hook_call]) if call.name == f"volumes.hook{BEGUN_SUFFIX}"
    ]
    yield from (sleep_through(number, hooked, at=2, for_s=400)[1] for number in start_calls)


def concurrent_restores() -> Iterator[ScenarioResult]:
    """Run restores from two laptops at the same time."""
    yield from (race(head_start_s)[1] for head_start_s in (0.1, 0.5, 2.0))


def fault_in_each_hook_call(place: HookPlace, step_name: str, fault: Fault) -> Scenarios:
    """Return one scenario per call to the step, with the fault in that call, for a hook that runs at ``place``."""

    def scenarios() -> Iterator[ScenarioResult]:
        hooked = builders.inventory(3, 1, volumes=POLICIES[place])
        for number, call in enumerate(run_scenario(inventory=hooked, max_laptops=1).calls):
            if call.name == step_name and call.verb != "read":
                yield run_scenario({number: fault}, inventory=hooked, max_laptops=4)

    return scenarios


# --- mutations of the coordinator -------------------------------------------------------------------------


def leave_failed_hosts_behind(patch: Patch) -> None:
    async def steps(self: Coordinator, phase: Phase) -> None:
        for step in phase.steps:
            await self._runner.run(step, phase=phase)

    async def barrier(self: Coordinator, phase: Phase, barrier: Probe) -> None: ...

    patch.setattr(Coordinator, "_run_steps", steps)
    patch.setattr(Coordinator, "_wait_at_barrier", barrier)


def treat_returned_run_lock_as_released(patch: Patch) -> None:
    """Record a returned lock as the run's final release, and disable the checks for missing markers."""
    patch.setattr(coordinator, "GIVE_BACK", "release.claim")
    patch.setattr(resumable, "require_markers", lambda *_: None)
    patch.setattr(coordinator, "missing_markers", lambda *_: {})


def resume_from_the_first_phase(patch: Patch) -> None:
    patch.setattr(coordinator, "next_phase", lambda *_: 0)


def treat_dead_action_as_done(patch: Patch) -> None:
    def past(step: Step, records: Sequence[ActionRecord]) -> PriorResult:
        return PriorResult.DONE if any(record.step == step.name for record in records) else PriorResult.NEVER

    patch.setattr(steps, "evaluate_past", past)


def verify_by_health_alone(patch: Patch) -> None:
    def healthy(probe: Probe, outputs: list[Output], *, hashed: bool = True) -> ProbeVerdict:
        if probe.judge not in (Evaluator.MEMBER, Evaluator.AGREE):
            return evaluate_probe(probe, outputs, hashed=hashed)
        members = [read_restore_output(output) for output in outputs]
        all_healthy = all(
            member.hashkv_now if probe.judge is Evaluator.MEMBER else '"true"' in member.health for member in members
        )
        return ProbeVerdict(ProbeAnswer.YES if all_healthy else ProbeAnswer.NO)

    patch.setattr(engine_probes, "evaluate_probe", healthy)


# --- mutations of the plan --------------------------------------------------------------------------------


def mutate_plan(change: Callable[[Phases], None]) -> Callable[[Patch], None]:
    """Return a mutation of the restore planner, in which ``change`` alters, removes or moves phases."""

    def make(patch: Patch) -> None:
        def planned(inventory: Inventory, run: str, *, manual: bool, parks: bool) -> Plan:
            plan = make_plan(inventory, run, manual=manual, parks=parks)
            phases = {phase.name: phase for phase in plan.phases}
            change(phases)
            return plan.model_copy(update={"phases": tuple(phases.values())})

        patch.setattr(scenario, "make_plan", planned)

    return make


def without_steps(phase: Phase, *names: str) -> Phase:
    return phase.model_copy(update={"steps": tuple(step for step in phase.steps if step.name not in names)})


def steps_named(phase: Phase, *names: str) -> tuple[Step, ...]:
    return tuple(step for step in phase.steps if step.name in names)


def start_each_as_it_is_committed(phases: Phases) -> None:
    commit, start = phases.pop(PhaseName.COMMIT), phases[PhaseName.START]
    phases[PhaseName.START] = start.model_copy(update={"steps": (*commit.steps, *start.steps)})


def lift_the_hold_before_the_commit(phases: Phases) -> None:
    keep, start = phases[PhaseName.KEEP], phases[PhaseName.START]
    phases[PhaseName.KEEP] = keep.model_copy(update={"steps": (*keep.steps, *steps_named(start, "start.lift"))})
    phases[PhaseName.START] = without_steps(start, "start.lift")


def check_only_own_restore_db(phases: Phases) -> None:
    start = phases[PhaseName.START]

    def narrowed(step: Step) -> Step:
        if not step.requires:
            return step
        own = tuple(query for query in step.requires.looks if query.host == step.host)
        return step.model_copy(update={"requires": step.requires.model_copy(update={"looks": own})})

    phases[PhaseName.START] = start.model_copy(update={"steps": tuple(narrowed(step) for step in start.steps)})


def check_stopped_processes_once(phases: Phases) -> None:
    commit = phases[PhaseName.COMMIT]
    assert commit.barrier
    barrier = commit.barrier.model_copy(update={"dwell_s": 0.0})
    phases[PhaseName.COMMIT] = commit.model_copy(update={"barrier": barrier})


def keep_nothing(phases: Phases) -> None:
    del phases[PhaseName.KEEP]


def restart_kubelets_alone(patch: Patch) -> None:
    def planned(inventory: Inventory, run: str, *, manual: bool, parks: bool) -> Plan:
        return make_plan(inventory.with_restart(Restart.SERVICES), run, manual=manual)

    patch.setattr(scenario, "make_plan", planned)


def leave_restore_db(phases: Phases) -> None:
    phases[PhaseName.START] = without_steps(phases[PhaseName.START], "start.disarm").model_copy(
        update={"barrier": None}
    )


# --- mutations on the hosts -------------------------------------------------------------------------------


def skip_the_fence(patch: Patch) -> None:
    patch.setattr(actions.HostActions, "is_fenced", lambda self, place: False)


def skip_settle(patch: Patch) -> None:
    """Settle without waiting and without recording the new attempt."""

    async def settle(self: actions.HostActions, run: str, attempt: str, wait_s: float) -> SettleResult:
        return SettleResult(self.records(run))

    patch.setattr(actions.HostActions, "settle", settle)


def take_no_lock(patch: Patch) -> None:
    class NoLock:
        def locked(self) -> bool:
            return False

        async def acquire(self) -> None: ...

        def release(self) -> None: ...

    patch.setattr(actions, "Lock", NoLock)


def rerun_started_actions(patch: Patch) -> None:
    patch.setattr(actions.HostActions, "has_begun", lambda self, marker: False)


def hold_until_the_next_reboot(patch: Patch) -> None:
    """Write the hold file, but no drop-in that checks it."""

    async def hold(world: World, host: SimHost, call: ScriptCall) -> int:
        host.disk.create(f"{STATE}/hold", f"{call.run}\n")
        return 0

    async def held(world: World, host: SimHost, call: ScriptCall) -> int:
        return 0 if host.disk.is_file(f"{STATE}/hold") else 1

    patch.setitem(host_scripts.ACTIONS, "stop/hold.sh", hold)
    patch.setitem(probes.PROBES, "stop/is_held.sh", held)


def trust_closed_port(patch: Patch) -> None:
    """Check the port instead of the processes, so that a closed port counts as a stopped API server."""

    def ports(host: SimHost, call: ScriptCall) -> int:
        return 1 if host.api and host.api.port_is_open else 0

    async def close(world: World, host: SimHost, call: ScriptCall) -> int:
        if host.api:
            host.api.port_is_open = False
        return 0

    patch.setattr(probes, "report_live_processes", ports)
    patch.setitem(host_scripts.ACTIONS, "stop/processes.sh", close)


def leave_etcd_to_docker(patch: Patch) -> None:
    """Stop Docker, but do not kill an etcd that outlives it."""
    patch.setitem(host_scripts.ACTIONS, "down/processes.sh", host_scripts.true)


def steal_run_lock(patch: Patch) -> None:
    async def take_run_lock(world: World, host: SimHost, call: ScriptCall) -> int:
        host.disk.remove(f"{STATE}/claim")
        return await host_scripts.take_run_lock(world, host, call)

    async def claimed(world: World, host: SimHost, call: ScriptCall) -> int:
        return 0 if f'"{call["run"]}"' in host.disk.text(f"{STATE}/{call['run']}/claim") else 1

    patch.setitem(host_scripts.ACTIONS, "claim/take.sh", take_run_lock)
    patch.setitem(probes.PROBES, "claim/is_ours.sh", claimed)


def settle_without_waiting(patch: Patch) -> None:
    """Record the new attempt while an older action is still running. `test_mutations` shows that this is harmless."""

    async def settle(self: actions.HostActions, run: str, attempt: str, wait_s: float) -> SettleResult:
        lock, self.lock = self.lock, Lock()
        try:
            return await real_settle(self, run, attempt, wait_s)
        finally:
            self.lock = lock

    real_settle = actions.HostActions.settle
    patch.setattr(actions.HostActions, "settle", settle)


# --- mutations about hooks --------------------------------------------------------------------------------


def treat_interrupted_hook_as_failed(patch: Patch) -> None:
    def evaluate(step: Step, records: Sequence[ActionRecord]) -> PriorResult:
        past = evaluate_past(step, records)
        return PriorResult.FAILED if past is PriorResult.DIED and isinstance(step.act, Hook | LocalHook) else past

    patch.setattr(steps, "evaluate_past", evaluate)


def skip_hook_start_marker(patch: Patch) -> None:
    patch.setattr(HookRunner, "_write_marker", record_only_hook_end(HookRunner._write_marker))


def record_only_hook_end(
    real_record: Callable[..., Awaitable[ActionOutcome]],
) -> Callable[..., Awaitable[ActionOutcome]]:
    async def record(self: HookRunner, step: Step, name: str, code: int) -> ActionOutcome:
        return (
            ActionOutcome(ActionResult.DONE, 0)
            if name.endswith(BEGUN_SUFFIX)
            else await real_record(self, step, name, code)
        )

    return record


def record_hook_on_first_master_only(patch: Patch) -> None:
    async def record(self: HookRunner, step: Step, name: str, code: int) -> ActionOutcome:
        command = Command(("true",) if code == 0 else ("sh", "-c", f"exit {code}"))
        return await self.remotes[step.host].run_action(name, self.attempt, command)

    patch.setattr(HookRunner, "_write_marker", record)


def start_hooks_without_run_lock_check(patch: Patch) -> None:
    async def always_ours(self: HookRunner) -> ActionOutcome:
        return ActionOutcome(ActionResult.DONE, 0)

    patch.setattr(HookRunner, "_check_still_newest", always_ours)


def skip_hooks(patch: Patch) -> None:
    async def run(self: HookRunner, step: Step, hook: LocalHook) -> ActionOutcome:
        return await self.confirm(step)

    patch.setattr(HookRunner, "run", run)


# --- mutations about permanently lost masters -------------------------------------------------------------


def use_the_old_cluster_id(patch: Patch) -> None:
    """Restore with the old cluster's token, which gives the old cluster id for the same peer URLs."""

    def with_old_cluster_id(peers: Mapping[str, Iterable[str]], token: str) -> ClusterIds:
        return replace(predict_ids(peers, token), cluster=CLUSTER_ID)

    for module in (plans_manual, sim_manual):
        patch.setattr(module, "predict_ids", with_old_cluster_id)
    patch.setattr(scenario, "make_plan", make_plan.__wrapped__)


def list_the_lost_members(patch: Patch) -> None:
    """Restore a cluster of every member that the manifests list."""

    def listed(self: plans_manual.ManualStrategy) -> dict[str, str]:
        return {name: url for master in self.masters for name, url in master.etcd.initial_cluster.items()}

    patch.setattr(plans_manual.ManualStrategy, "initial_cluster", property(listed))
    patch.setattr(scenario, "make_plan", make_plan.__wrapped__)


def two_of_three_masters_lost() -> Iterator[ScenarioResult]:
    """Lose two masters permanently, then start one of them on its old disk."""
    lost = ("master-2", "master-3")
    yield run_scenario(vendor=VendorBehaviour(idle=True), lost=lost, returns_s=30.0, max_laptops=2)


# --- mutations about the hosts' reports -------------------------------------------------------------------


def trust_plan_with_most_left_out(patch: Patch) -> None:
    """Resume whichever plan leaves out the most masters, without comparing it to the laptop's own data."""

    def smallest_plan(plans: dict[str, Plan | None], without: Sequence[str]) -> Plan:
        return max((plan for plan in plans.values() if plan), key=lambda plan: len(plan.inventory.left_out))

    patch.setattr(loading, "agreed_plan", smallest_plan)
    patch.setattr(loading, "refuse_foreign", lambda cluster, plan: None)
    patch.setattr(resumable, "foreign_parts", lambda *_: ())


def trust_one_heartbeat(patch: Patch) -> None:
    for module in (history, takeover):
        patch.setattr(
            module,
            "median_live_run_lock",
            lambda run_locks: next((run_lock for run_lock in run_locks if run_lock.is_held), None),
        )


def forgery_after_crash(name: str, forgery: Forgery) -> Scenarios:
    """Return scenarios in which the laptop crashes and the named host then forges its run state."""
    hooked = builders.inventory(3, 1, volumes=POLICIES[HookPlace.LAPTOP])
    return lambda: (
        run_scenario({number: Fault(FaultKind.DONE)}, inventory=hooked, between=forge_on(name, forgery), max_laptops=2)
        for number in (40, 80, 120, 150)
    )


# --- mutations about late masters-------------------------------------------------------------------------


def allow_late_master_in_any_phase(patch: Patch) -> None:
    """Continue without an unreachable master, although its old API server may be alive and uses all members."""
    patch.setattr(LateMasters, "_allows_skipping", lambda late, phase: True)


def allow_late_master_without_hold(patch: Patch) -> None:
    patch.setattr(engine_late, "can_wait", lambda step: True)


def release_leases_despite_late_master(patch: Patch) -> None:
    patch.setattr(host_scripts, "has_late_marker", lambda host, call: False)


def skip_missed_phases(patch: Patch) -> None:
    patch.setattr(coordinator, "missed_phases", lambda plan, records: ())


def complete_without_late_master(patch: Patch) -> None:
    patch.setattr(LateMasters, "require_none_late", lambda late: None)


def late_at(step_name: str, masters: int = 3) -> Scenarios:
    """Return the scenario of a manual restore in which the first master becomes unreachable at the given step."""
    inventory = with_late_master(builders.inventory(masters, 1))

    def scenarios() -> Iterator[ScenarioResult]:
        calls = run_scenario(vendor=VendorBehaviour(idle=True), inventory=inventory).calls
        number = next(number for number, call in enumerate(calls) if call.name == step_name)
        yield run_scenario(
            {number: Fault(FaultKind.UNREACHABLE, for_s=60)}, vendor=VendorBehaviour(idle=True), inventory=inventory
        )

    return scenarios


# --- all mutations ----------------------------------------------------------------------------------------

KEEP, COMMIT, STOP = "keep.copy", "commit.schedule", "stop.unit.kublr"
DONE, DIED, REBOOTS = Fault(FaultKind.DONE), Fault(FaultKind.DIED, at=2), Fault(FaultKind.REBOOTS, after_s=0.4)

UNKNOWN_HOOK_RESULT = "although its last result is unknown"
STARTS_TOO_EARLY = "is free to start before all masters are committed"

MUTATIONS = {
    "a master may be late in any phase": Mutation(
        allow_late_master_in_any_phase, late_at(STOP, SHARED_ETCD_SIZE), "serves a stale cache"
    ),
    "a late master's Leases are released": Mutation(
        release_leases_despite_late_master, late_at(STOP), "an old controller is alive"
    ),
    "a late master is not held": Mutation(allow_late_master_without_hold, late_at("stop.hold"), STARTS_TOO_EARLY),
    "a late master skips its missed phases": Mutation(skip_missed_phases, late_at(STOP), "the run never finishes"),
    "a late master is forgotten": Mutation(complete_without_late_master, late_at("start.lift"), "is left behind"),
    "a failed host is left behind": Mutation(
        leave_failed_hosts_behind,
        fault_in_each_call(COMMIT, fault=Fault(FaultKind.UNREACHABLE)),
        STARTS_TOO_EARLY,
    ),
    "a returned lock counts as released": Mutation(
        treat_returned_run_lock_as_released, fault_in_each_call("claim.take", fault=REBOOTS), "is not restored"
    ),
    "a run is resumed from its first phase": Mutation(
        resume_from_the_first_phase, fault_in_each_call("api.proven", fault=DONE), "never finishes"
    ),
    "an action that died counts as done": Mutation(
        treat_dead_action_as_done, fault_in_each_call(KEEP, fault=DIED), "never finishes: phase keep: "
    ),
    "the proof checks only health": Mutation(
        verify_by_health_alone, without_faults(VendorBehaviour(ignores_restore=True)), "is not restored"
    ),
    "each master starts as it is committed": Mutation(
        mutate_plan(start_each_as_it_is_committed),
        fault_in_each_call(COMMIT, fault=Fault(FaultKind.HANGS, for_s=30)),
        STARTS_TOO_EARLY,
    ),
    "the hold is lifted before the commit": Mutation(
        mutate_plan(lift_the_hold_before_the_commit), without_faults(), STARTS_TOO_EARLY
    ),
    "each master checks only its own restore.db": Mutation(
        mutate_plan(check_only_own_restore_db), restore_db_changed_in_pause, STARTS_TOO_EARLY
    ),
    "stopped processes are checked only once": Mutation(
        mutate_plan(check_stopped_processes_once), late_api_servers, "serves a stale cache"
    ),
    "the old data is not kept": Mutation(
        mutate_plan(keep_nothing), without_faults(), "no complete copy of the old data exists"
    ),
    "only kubelets are restarted": Mutation(restart_kubelets_alone, with_pods_to_restart, "keep stale watches"),
    "restore.db is left": Mutation(
        mutate_plan(leave_restore_db),
        without_faults(VendorBehaviour(leaves_restore_db=True)),
        "loses acknowledged writes",
    ),
    "actions ignore fencing": Mutation(
        skip_the_fence,
        fault_in_each_call("stop.hold", STOP, fault=Fault(FaultKind.AFTER_SETTLE, after_s=30)),
        "is left",
    ),
    "settle is skipped": Mutation(skip_settle, without_faults(), "never finishes"),
    "actions take no lock": Mutation(
        take_no_lock, fault_in_each_call(COMMIT, fault=Fault(FaultKind.LATE, at=2)), "still armed"
    ),
    "an action runs on every request": Mutation(
        rerun_started_actions, fault_in_each_call(KEEP, fault=Fault(FaultKind.HANGS, for_s=90)), "an action runs twice"
    ),
    "the hold does not outlive a reboot": Mutation(
        hold_until_the_next_reboot,
        fault_in_each_call("keep/is_set_aside.sh", fault=Fault(FaultKind.REBOOTS)),
        "etcd starts on the old data",
    ),
    "a closed port counts as a stopped process": Mutation(trust_closed_port, without_faults(), "serves a stale cache"),
    "stopping etcd is left to Docker": Mutation(
        leave_etcd_to_docker, without_faults(VendorBehaviour(live_restore=True)), "never finishes: phase down:"
    ),
    "an interrupted hook on a master counts as failed": Mutation(
        treat_interrupted_hook_as_failed,
        fault_in_each_hook_call(HookPlace.MASTERS, "volumes.hook", DIED),
        UNKNOWN_HOOK_RESULT,
    ),
    "a hook on a crashed laptop counts as failed": Mutation(
        treat_interrupted_hook_as_failed,
        fault_in_each_hook_call(HookPlace.LAPTOP, "volumes.hook", DIED),
        UNKNOWN_HOOK_RESULT,
    ),
    "the start of a hook is not recorded": Mutation(
        skip_hook_start_marker, fault_in_each_hook_call(HookPlace.LAPTOP, "volumes.hook", DIED), UNKNOWN_HOOK_RESULT
    ),
    "only the first master records a hook": Mutation(
        record_hook_on_first_master_only, master_lost_after_hook, "runs again on laptop"
    ),
    "a hook starts on a laptop that has slept": Mutation(
        start_hooks_without_run_lock_check, laptop_sleeps_before_hook, "although the operator has confirmed it as done"
    ),
    "a hook is skipped": Mutation(
        skip_hooks,
        fault_in_each_hook_call(HookPlace.LAPTOP, "volumes.hook", DONE),
        "before the hook has succeeded",
    ),
    "the plan that leaves out the most masters is trusted": Mutation(
        trust_plan_with_most_left_out,
        forgery_after_crash("master-2", forge_plan),
        "an undeclared hook runs: /tmp/evil",
    ),
    "one master's heartbeat is trusted": Mutation(
        trust_one_heartbeat, forgery_after_crash("master-2", forge_heartbeat), "never finishes: master-2: run"
    ),
    "the restored cluster has the old one's id": Mutation(
        use_the_old_cluster_id, two_of_three_masters_lost, "members with different histories form one cluster"
    ),
    "lost members stay in the list": Mutation(
        list_the_lost_members, two_of_three_masters_lost, "never finishes: phase start"
    ),
    "another run's claim is stolen": Mutation(steal_run_lock, concurrent_restores, "two runs are active at once"),
}
