"""Mutations that make the product trust the report of a single host."""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

import pytest

from orchestrator.app.runs import history
from orchestrator.app.runs.history import RunState
from orchestrator.app.stored_runs import loading, resumable
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.outcome import Output, ProbeVerdict
from orchestrator.core.model.plan import Evaluator, Plan, Probe
from orchestrator.core.runs.markers import RecordsByHost, attempt_number
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.verification import restored
from orchestrator.core.verification.evaluators import evaluate_probe
from orchestrator.engine import coordinator
from orchestrator.engine import probes as engine_probes
from orchestrator.errors import LockedError
from tests.sim import host_scripts, laptop, probes
from tests.sim.actions import ScriptCall
from tests.sim.byzantine_responses import ByzantineHost, FalseResponse
from tests.sim.byzantine_state import forge_attempt, forge_on, forge_plan, forge_undone_marker
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.faults import Fault, FaultKind
from tests.sim.host import RESTORE_DB, STATE, SimHost, VendorBehaviour
from tests.sim.mutations import (
    DIED,
    KEEP,
    STARTS_TOO_EARLY,
    Mutation,
    Patch,
    Scenarios,
    fault_in_each_call,
    forgery_after_crash,
)
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.world import World
from tests.support import builders
from tests.support.facts_text import MARK

# --- scenarios --------------------------------------------------------------------------------------------


def false_responses(lie: FalseResponse, *since: int) -> Scenarios:
    """Return one scenario per call number. From that call on, master-2 gives this kind of false response."""
    return lambda: (run_scenario(byzantine=ByzantineHost("master-2", lie, at), max_laptops=3) for at in since)


def forged_attempt_then_resumed() -> Iterator[ScenarioResult]:
    """Let master-2 forge an attempt number while two more laptops resume the run."""
    done = Fault(FaultKind.DONE)
    yield run_scenario({60: done}, {20: done}, between=forge_on("master-2", forge_attempt), max_laptops=4)


def member_files_not_listed() -> Iterator[ScenarioResult]:
    """Let the vendor's agent ignore the restore while no master lists its member's files."""

    async def verification_without_files(world: World, host: SimHost, call: ScriptCall) -> int:
        code = await probes.report_verification(world, host, call)
        call.output[:] = [line for line in call.output if f"{MARK} files\n" not in line]
        return code

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(probes.PROBES, "start/is_restored.sh", verification_without_files)
        yield run_scenario(vendor=VendorBehaviour(ignores_restore=True), max_laptops=1)


def resume_after_refused_restore() -> Iterator[ScenarioResult]:
    """Let a second operator be refused, then a third try to resume the first operator's run, which is still active."""

    async def main() -> ScenarioResult:
        world = make_world()
        world.start_ticking()
        first = asyncio.create_task(laptop.restore(world, make_plan(INVENTORY, RUN)))
        await asyncio.sleep(15)
        await laptop.restore(world, make_plan(INVENTORY, OTHER_RUN, "ben@elsewhere"))
        third = await laptop.resume(world, RUN)
        violations = [] if isinstance(third.error, LockedError) else ["a run is taken over from a live laptop"]
        return ScenarioResult([await first], violations)

    yield run_in_virtual_time(main())


def restore_db_replaced_in_pause(*, unreachable: bool) -> Scenarios:
    """Replace restore.db on one master during the volume pause, and optionally make that master unreachable."""

    def change(world: World) -> None:
        world.masters[1].disk.write(RESTORE_DB, b"x")
        world.masters[1].is_reachable = not unreachable

    paused = builders.inventory(3, 1, volumes=Volumes.PAUSE)
    return lambda: iter([run_scenario(inventory=paused, during_pause=change, max_laptops=1)])


def worker_forges_markers() -> Iterator[ScenarioResult]:
    """Let a worker forge markers of the masters' steps before another laptop resumes the run."""

    def forge_markers(world: World) -> None:
        world.resumes_with_workers = True
        for name in ("started", "exit"):
            world.hosts["worker-1"].disk.write(f"{STATE}/{RUN}/steps/start.services/1-000001/{name}", "0")

    yield run_scenario({20: Fault(FaultKind.DONE)}, between=forge_markers, max_laptops=2)


def master_forges_release() -> Iterator[ScenarioResult]:
    """Let a master forge its release marker before another laptop resumes in the workers' phase."""

    def forge_markers(world: World) -> None:
        for name in ("started", "exit"):
            world.hosts["master-2"].disk.write(f"{STATE}/{RUN}/steps/release.claim/1-000001/{name}", "0")

    calls = [call.name for call in run_scenario(max_laptops=1).calls]
    yield run_scenario({calls.index("workers.restart"): Fault(FaultKind.LOST)}, between=forge_markers, max_laptops=2)


# --- mutations --------------------------------------------------------------------------------------------


def trust_first_plan(patch: Patch) -> None:
    def first_plan(plans: Mapping[str, Plan | None], without: Collection[str]) -> Plan:
        return next(plan for _, plan in sorted(plans.items()) if plan)

    patch.setattr(loading, "agreed_plan", first_plan)
    patch.setattr(loading, "refuse_foreign", lambda cluster, plan: None)
    patch.setattr(resumable, "foreign_parts", lambda *_: ())


def trust_one_undone_marker(patch: Patch) -> None:
    patch.setattr(history, "open_runs", lambda run_locks, known: tuple(sorted(set(run_locks.values()))))


def trust_one_attempt_number(patch: Patch) -> None:
    newest = property(lambda state: max(state.attempts.values(), key=attempt_number, default=""))
    patch.setattr(RunState, "newest_name", newest)


def trust_one_hosts_markers(patch: Patch) -> None:
    patch.setattr(coordinator, "missing_markers", lambda *_: {})


def trust_one_master_about_workers(patch: Patch) -> None:
    def furthest(plan: Plan, records: RecordsByHost) -> int:
        return last_started_phase(plan, [record for host_records in records.values() for record in host_records])

    patch.setattr(coordinator, "next_phase", furthest)


def mutate_outputs(change: Callable[[list[Output]], list[Output]]) -> Callable[[Patch], None]:
    """Return a mutation that alters the hosts' outputs for probes that are evaluated by exit status."""

    def mutated(probe: Probe, outputs: Sequence[Output], *, hashed: bool = True) -> ProbeVerdict:
        return evaluate_probe(probe, change(list(outputs)) if probe.judge is Evaluator.EXIT else outputs, hashed=hashed)

    return lambda patch: patch.setattr(engine_probes, "evaluate_probe", mutated)


def pass_unreachable_hosts(outputs: list[Output]) -> list[Output]:
    return [Output(0) if output.failure else output for output in outputs]


def pass_all_if_one_passes(outputs: list[Output]) -> list[Output]:
    return [Output(0)] * len(outputs) if any(output.exit_code == 0 for output in outputs) else outputs


def verify_without_evidence(patch: Patch) -> None:
    patch.setattr(restored, "has_member_files", lambda files: True)


def keep_by_a_copy(patch: Patch) -> None:
    """Move the old data to another disk, which copies it, and accept even a partial copy as the old data."""

    async def keep(world: World, host: SimHost, call: ScriptCall) -> int:
        member, kept = call["member"], call["kept"]
        if not host.disk.is_dir(kept):
            for path in host.disk.files_under(member):
                host.disk.create(f"{kept}{path.removeprefix(member)}", host.disk.read(path))
                await call.pause()
        host.disk.remove(member)
        return await host_scripts.keep(world, host, call)

    patch.setitem(host_scripts.ACTIONS, "keep/copy.sh", keep)


def end_any_heartbeat(patch: Patch) -> None:
    async def end(world: World, host: SimHost, call: ScriptCall) -> int:
        host.disk.remove(f"{call.state}/alive")
        return 0

    patch.setitem(host_scripts.ACTIONS, "claim/end_heartbeat.sh", end)


def trust_workers_about_masters(patch: Patch) -> None:
    patch.setattr(loading, "credible_records", lambda plan, records: dict(records))


BYZANTINE_MUTATIONS = {
    "the first master's plan is trusted": Mutation(
        trust_first_plan, forgery_after_crash("master-1", forge_plan), "undeclared hook runs: /tmp/evil"
    ),
    "one master's undone marker is trusted": Mutation(
        trust_one_undone_marker, forgery_after_crash("master-2", forge_undone_marker), "was undone by run"
    ),
    "one master's attempt number is trusted": Mutation(
        trust_one_attempt_number, forged_attempt_then_resumed, "attempt 1000000000"
    ),
    "one master's markers are trusted": Mutation(
        trust_one_hosts_markers, false_responses(FalseResponse.YES, 0), "master-1 is not restored"
    ),
    "one master's report that the workers are done is trusted": Mutation(
        trust_one_master_about_workers, master_forges_release, "its pods keep stale watches"
    ),
    "an unreachable host passes a probe": Mutation(
        mutate_outputs(pass_unreachable_hosts), restore_db_replaced_in_pause(unreachable=True), STARTS_TOO_EARLY
    ),
    "one passing host opens a barrier": Mutation(
        mutate_outputs(pass_all_if_one_passes), restore_db_replaced_in_pause(unreachable=False), STARTS_TOO_EARLY
    ),
    "a proof needs no evidence": Mutation(verify_without_evidence, member_files_not_listed, "master-1 is not restored"),
    "a partial copy counts as the old data": Mutation(
        keep_by_a_copy, fault_in_each_call(KEEP, fault=DIED), "no complete copy of the old data exists"
    ),
    "a refused laptop stops another laptop's heartbeat": Mutation(
        end_any_heartbeat, resume_after_refused_restore, "from a live laptop"
    ),
    "a worker's markers about masters are trusted": Mutation(
        trust_workers_about_masters, worker_forges_markers, "never finishes"
    ),
}
