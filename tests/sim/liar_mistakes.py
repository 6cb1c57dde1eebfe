"""Deliberate mistakes of one kind: the product takes what one host says for what is so."""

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
from orchestrator.engine import looks as engine_looks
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

# --- stories ----------------------------------------------------------------------------------------------


def answers(lie: Lie, *since: int) -> Stories:
    """Return one story for each of these calls: from then on, master-2 answers with that lie."""
    return lambda: (tell(liar=Liar("master-2", lie, at), most_laptops=3) for at in since)


def made_up_then_resumed() -> Iterator[Story]:
    """Let master-2 make up an attempt, and two more laptops resume the run."""
    done = Fault(Fate.DONE)
    yield tell({60: done}, {20: done}, between=by("master-2", makes_up_an_attempt), most_laptops=4)


def unseen_files() -> Iterator[Story]:
    """Let the vendor's agent ignore the restore, and no master list its member's files."""

    async def blind(world: World, host: SimHost, call: Call) -> int:
        code = await looks.proof(world, host, call)
        call.said[:] = [line for line in call.said if f"{MARK} files\n" not in line]
        return code

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(looks.LOOKS, "start/is_restored.sh", blind)
        yield tell(vendor=Vendor(ignores_restore=True), most_laptops=1)


def refused_rival() -> Iterator[Story]:
    """Let a second operator be refused, and a third one resume the first one's run, which goes on all the time."""

    async def told() -> Story:
        world = make_world()
        world.live()
        first = asyncio.create_task(laptop.restore(world, make_plan(INVENTORY, RUN)))
        await asyncio.sleep(15)
        await laptop.restore(world, make_plan(INVENTORY, OTHER_RUN, "ben@elsewhere"))
        third = await laptop.resume(world, RUN)
        wrong = [] if isinstance(third.error, LockedError) else ["a run is taken from a laptop that is alive"]
        return Story([await first], wrong)

    yield play(told())


def changed_in_the_pause(*, silent: bool) -> Stories:
    """Replace restore.db on one master during the pause for the persistent volumes; it may also stop answering."""

    def change(world: World) -> None:
        world.masters[1].disk.write(ARMED, b"x")
        world.masters[1].is_reachable = not silent

    paused = builders.inventory(3, 1, volumes=Volumes.PAUSE)
    return lambda: iter([tell(inventory=paused, in_the_pause=change, most_laptops=1)])


def resumed_past_a_worker() -> Iterator[Story]:
    """Let a worker tell markers of masters' steps, before another laptop resumes the run."""

    def tells(world: World) -> None:
        for name in ("started", "exit"):
            world.hosts["worker-1"].disk.write(f"{STATE}/{RUN}/steps/start.services/1-000001/{name}", "0")

    yield tell({20: Fault(Fate.DONE)}, between=tells, most_laptops=2)


def resumed_before_the_workers() -> Iterator[Story]:
    """Let a master tell that the run has released it, before another laptop resumes in the workers' phase."""

    def tells(world: World) -> None:
        for name in ("started", "exit"):
            world.hosts["master-2"].disk.write(f"{STATE}/{RUN}/steps/release.claim/1-000001/{name}", "0")

    calls = [call.what for call in tell(most_laptops=1).calls]
    yield tell({calls.index("workers.restart"): Fault(Fate.LOST)}, between=tells, most_laptops=2)


# --- mistakes ---------------------------------------------------------------------------------------------


def believe_the_first_plan(patch: Patch) -> None:
    def first(told: Mapping[str, Plan | None], without: Collection[str]) -> Plan:
        return next(plan for _, plan in sorted(told.items()) if plan)

    patch.setattr(history, "agreed_plan", first)
    patch.setattr(history, "refuse_foreign", lambda cluster, plan: None)
    patch.setattr(resumable, "foreign_parts", lambda *_: ())


def believe_one_undone(patch: Patch) -> None:
    patch.setattr(history, "open_runs", lambda claims, known: tuple(sorted(set(claims.values()))))


def believe_one_attempt(patch: Patch) -> None:
    newest = property(lambda state: max(state.attempts.values(), key=number, default=""))
    patch.setattr(RunState, "newest_name", newest)


def believe_one_hosts_markers(patch: Patch) -> None:
    patch.setattr(coordinator, "forgotten", lambda *_: {})


def believe_one_master_about_the_workers(patch: Patch) -> None:
    def furthest(plan: Plan, records: Records) -> int:
        return open_phase(plan, [record for its in records.values() for record in its])

    patch.setattr(coordinator, "next_phase", furthest)


def judged(change: Callable[[list[Output]], list[Output]]) -> Callable[[Patch], None]:
    """Judge other answers than those that the hosts have given, where an exit status decides."""

    def mistaken(probe: Probe, outputs: Sequence[Output], *, hashed: bool = True) -> Verdict:
        return judge(probe, change(list(outputs)) if probe.judge is Judge.EXIT else outputs, hashed=hashed)

    return lambda patch: patch.setattr(engine_looks, "judge", mistaken)


def silence_is_yes(outputs: list[Output]) -> list[Output]:
    return [Output(0) if output.failure else output for output in outputs]


def one_yes_is_enough(outputs: list[Output]) -> list[Output]:
    return [Output(0)] * len(outputs) if any(output.exit_code == 0 for output in outputs) else outputs


def prove_without_evidence(patch: Patch) -> None:
    patch.setattr(restored, "has_member_files", lambda files: True)


def keep_by_a_copy(patch: Patch) -> None:
    """Rename the old data to another disk, which copies it; and take what is there for the old data, whole or not."""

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


def believe_workers_about_masters(patch: Patch) -> None:
    patch.setattr(history, "credible", lambda plan, records: dict(records))


LIAR_MISTAKES = {
    "the first master's plan is believed": Mistake(
        believe_the_first_plan, lied_to("master-1", tells_another_plan), "that nobody has declared: /tmp/evil"
    ),
    "one master's word that a run was undone is believed": Mistake(
        believe_one_undone, lied_to("master-2", says_that_it_was_undone), "was undone by run"
    ),
    "one master's number of attempts is believed": Mistake(
        believe_one_attempt, made_up_then_resumed, "attempt 1000000000"
    ),
    "one master's markers are believed": Mistake(
        believe_one_hosts_markers, answers(Lie.YES, 0), "master-1 is not restored"
    ),
    "one master tells that the workers are done": Mistake(
        believe_one_master_about_the_workers, resumed_before_the_workers, "its pods keep old watches"
    ),
    "silence is a yes": Mistake(judged(silence_is_yes), changed_in_the_pause(silent=True), NOT_ALL),
    "one yes opens a barrier": Mistake(judged(one_yes_is_enough), changed_in_the_pause(silent=False), NOT_ALL),
    "a proof needs no evidence": Mistake(prove_without_evidence, unseen_files, "master-1 is not restored"),
    "half a copy counts as the old data": Mistake(
        keep_by_a_copy, in_each(KEEP, fault=DIED), "the old data is nowhere to be found whole"
    ),
    "a refused laptop ends another's heartbeat": Mistake(end_any_heartbeat, refused_rival, "that is alive"),
    "a worker's markers tell about masters": Mistake(
        believe_workers_about_masters, resumed_past_a_worker, "never ends"
    ),
}
