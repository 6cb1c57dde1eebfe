"""Mutations that make the product trust the report of a single host."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

import pytest

from orchestrator.app import history, resumable
from orchestrator.app.history import RunState
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.outcome import Output, Verdict
from orchestrator.core.model.plan import Judge, Plan, Probe
from orchestrator.core.proof import restored
from orchestrator.core.proof.judges import judge
from orchestrator.core.runs.markers import Records, number
from orchestrator.core.runs.phases import open_phase
from orchestrator.engine import coordinator
from orchestrator.engine import looks as engine_probes
from orchestrator.errors import LockedError
from tests.sim import laptop, looks, programs
from tests.sim.acts import Call
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.faults import Fate, Fault
from tests.sim.host import ARMED, STATE, SimHost, Vendor
from tests.sim.liars import by, makes_up_an_attempt, says_that_it_was_undone, tells_another_plan
from tests.sim.lies import Liar, Lie
from tests.sim.mistakes import DIED, KEEP, NOT_ALL, Mistake, Patch, Stories, in_each, lied_to
from tests.sim.story import Story, tell
from tests.sim.world import World
from tests.support import builders
from tests.support.facts_text import MARK

# --- scenarios --------------------------------------------------------------------------------------------


def false_responses(lie: Lie, *since: int) -> Stories:
    """Return one scenario per call number. From that call on, master-2 gives this kind of false response."""
    return lambda: (tell(byzantine=Liar("master-2", lie, at), most_laptops=3) for at in since)


def forged_attempt_then_resumed() -> Iterator[Story]:
    """Let master-2 forge an attempt number while two more laptops resume the run."""
    done = Fault(Fate.DONE)
    yield tell({60: done}, {20: done}, between=by("master-2", makes_up_an_attempt), most_laptops=4)


def member_files_not_listed() -> Iterator[Story]:
    """Let the vendor's agent ignore the restore while no master lists its member's files."""

    async def proof_without_files(world: World, host: SimHost, call: Call) -> int:
        code = await looks.proof(world, host, call)
        call.said[:] = [line for line in call.said if f"{MARK} files\n" not in line]
        return code

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(looks.LOOKS, "start/is_restored.sh", proof_without_files)
        yield tell(vendor=Vendor(ignores_restore=True), most_laptops=1)


def resume_after_refused_restore() -> Iterator[Story]:
    """Let a second operator be refused, then a third try to resume the first operator's run, which is still active."""

    async def main() -> Story:
        world = make_world()
        world.live()
        first = asyncio.create_task(laptop.restore(world, make_plan(INVENTORY, RUN)))
        await asyncio.sleep(15)
        await laptop.restore(world, make_plan(INVENTORY, OTHER_RUN, "ben@elsewhere"))
        third = await laptop.resume(world, RUN)
        violations = [] if isinstance(third.error, LockedError) else ["a run is taken over from a live laptop"]
        return Story([await first], violations)

    yield play(main())


def restore_db_replaced_in_pause(*, unreachable: bool) -> Stories:
    """Replace restore.db on one master during the volume pause, and optionally make that master unreachable."""

    def change(world: World) -> None:
        world.masters[1].disk.write(ARMED, b"x")
        world.masters[1].is_reachable = not unreachable

    paused = builders.inventory(3, 1, volumes=Volumes.PAUSE)
    return lambda: iter([tell(inventory=paused, in_the_pause=change, most_laptops=1)])


def worker_forges_markers() -> Iterator[Story]:
    """Let a worker forge markers of the masters' steps before another laptop resumes the run."""

    def forge_markers(world: World) -> None:
        for name in ("started", "exit"):
            world.hosts["worker-1"].disk.write(f"{STATE}/{RUN}/steps/start.services/1-000001/{name}", "0")

    yield tell({20: Fault(Fate.DONE)}, between=forge_markers, most_laptops=2)


def master_forges_release() -> Iterator[Story]:
    """Let a master forge its release marker before another laptop resumes in the workers' phase."""

    def forge_markers(world: World) -> None:
        for name in ("started", "exit"):
            world.hosts["master-2"].disk.write(f"{STATE}/{RUN}/steps/release.claim/1-000001/{name}", "0")

    calls = [call.what for call in tell(most_laptops=1).calls]
    yield tell({calls.index("workers.restart"): Fault(Fate.LOST)}, between=forge_markers, most_laptops=2)


# --- mutations --------------------------------------------------------------------------------------------


def trust_first_plan(patch: Patch) -> None:
    def first_plan(plans: Mapping[str, Plan | None], without: Collection[str]) -> Plan:
        return next(plan for _, plan in sorted(plans.items()) if plan)

    patch.setattr(history, "agreed_plan", first_plan)
    patch.setattr(history, "refuse_foreign", lambda cluster, plan: None)
    patch.setattr(resumable, "foreign_parts", lambda *_: ())


def trust_one_undone_marker(patch: Patch) -> None:
    patch.setattr(history, "open_runs", lambda claims, known: tuple(sorted(set(claims.values()))))


def trust_one_attempt_number(patch: Patch) -> None:
    newest = property(lambda state: max(state.attempts.values(), key=number, default=""))
    patch.setattr(RunState, "newest_name", newest)


def trust_one_hosts_markers(patch: Patch) -> None:
    patch.setattr(coordinator, "forgotten", lambda *_: {})


def trust_one_master_about_workers(patch: Patch) -> None:
    def furthest(plan: Plan, records: Records) -> int:
        return open_phase(plan, [record for host_records in records.values() for record in host_records])

    patch.setattr(coordinator, "next_phase", furthest)


def mutate_outputs(change: Callable[[list[Output]], list[Output]]) -> Callable[[Patch], None]:
    """Return a mutation that alters the hosts' outputs for probes that are judged by exit status."""

    def mutated(probe: Probe, outputs: Sequence[Output], *, hashed: bool = True) -> Verdict:
        return judge(probe, change(list(outputs)) if probe.judge is Judge.EXIT else outputs, hashed=hashed)

    return lambda patch: patch.setattr(engine_probes, "judge", mutated)


def pass_unreachable_hosts(outputs: list[Output]) -> list[Output]:
    return [Output(0) if output.failure else output for output in outputs]


def pass_all_if_one_passes(outputs: list[Output]) -> list[Output]:
    return [Output(0)] * len(outputs) if any(output.exit_code == 0 for output in outputs) else outputs


def prove_without_evidence(patch: Patch) -> None:
    patch.setattr(restored, "has_member_files", lambda files: True)


def keep_by_a_copy(patch: Patch) -> None:
    """Move the old data to another disk, which copies it, and accept even a partial copy as the old data."""

    async def keep(world: World, host: SimHost, call: Call) -> int:
        member, kept = call["member"], call["kept"]
        if not host.disk.is_folder(kept):
            for path in host.disk.below(member):
                host.disk.create(f"{kept}{path.removeprefix(member)}", host.disk.read(path))
                await call.work()
        host.disk.remove(member)
        return await programs.keep(world, host, call)

    patch.setitem(programs.ACTS, "keep/copy.sh", keep)


def end_any_heartbeat(patch: Patch) -> None:
    async def end(world: World, host: SimHost, call: Call) -> int:
        host.disk.remove(f"{call.state}/alive")
        return 0

    patch.setitem(programs.ACTS, "claim/end_heartbeat.sh", end)


def trust_workers_about_masters(patch: Patch) -> None:
    patch.setattr(history, "credible", lambda plan, records: dict(records))


LIAR_MISTAKES = {
    "the first master's plan is trusted": Mistake(
        trust_first_plan, lied_to("master-1", tells_another_plan), "undeclared hook runs: /tmp/evil"
    ),
    "one master's undone marker is trusted": Mistake(
        trust_one_undone_marker, lied_to("master-2", says_that_it_was_undone), "was undone by run"
    ),
    "one master's attempt number is trusted": Mistake(
        trust_one_attempt_number, forged_attempt_then_resumed, "attempt 1000000000"
    ),
    "one master's markers are trusted": Mistake(
        trust_one_hosts_markers, false_responses(Lie.YES, 0), "master-1 is not restored"
    ),
    "one master's report that the workers are done is trusted": Mistake(
        trust_one_master_about_workers, master_forges_release, "its pods keep stale watches"
    ),
    "an unreachable host passes a probe": Mistake(
        mutate_outputs(pass_unreachable_hosts), restore_db_replaced_in_pause(unreachable=True), NOT_ALL
    ),
    "one passing host opens a barrier": Mistake(
        mutate_outputs(pass_all_if_one_passes), restore_db_replaced_in_pause(unreachable=False), NOT_ALL
    ),
    "a proof needs no evidence": Mistake(prove_without_evidence, member_files_not_listed, "master-1 is not restored"),
    "a partial copy counts as the old data": Mistake(
        keep_by_a_copy, in_each(KEEP, fault=DIED), "no complete copy of the old data exists"
    ),
    "a refused laptop stops another laptop's heartbeat": Mistake(
        end_any_heartbeat, resume_after_refused_restore, "from a live laptop"
    ),
    "a worker's markers about masters are trusted": Mistake(
        trust_workers_about_masters, worker_forges_markers, "never finishes"
    ),
}
