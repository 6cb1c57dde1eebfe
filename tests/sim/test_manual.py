"""Interrupt and undo the manual strategy at every call, and compare its simulated scripts with the real ones."""

from collections import Counter
from functools import cache
from itertools import product
from pathlib import Path

import pytest

from tests.integration.templates.host import RUN
from tests.sim.cluster import MAX_MASTERS
from tests.sim.conftest import Sampler
from tests.sim.faults import CRASHES, Fault, FaultKind, Faults
from tests.sim.host import VendorBehaviour
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.script_parity import (
    HELD,
    MEMBER,
    RUN_DIR,
    ParityCase,
    ScriptValues,
    real_effects,
    simulated_effects,
    with_root,
)
from tests.sim.undo_scenario import run_undo_scenario
from tests.sim.world import World
from tests.support import builders

MANUAL = VendorBehaviour(idle=True)
HOST_FAULTS = [
    Fault(FaultKind.REBOOTS, after_s=0.4),
    Fault(FaultKind.UNREACHABLE, for_s=90.0),
    Fault(FaultKind.HANGS, for_s=90.0),
    Fault(FaultKind.FULL, at=2),
    Fault(FaultKind.SLEEPS, for_s=90.0),
]


@cache
def baseline() -> ScenarioResult:
    return run_scenario(vendor=MANUAL)


def changing_calls() -> list[int]:
    return [number for number, call in enumerate(baseline().calls) if call.verb not in ("look", "read")]


def test_restore_without_faults_is_verified() -> None:
    scenario = baseline()
    assert (scenario.violations, scenario.errors) == ([], [""])
    left = {host: [path for path in paths if ".staged" in path] for host, paths in scenario.leftovers.items()}
    assert not any(left.values()), "all staged data must have been moved into place"


@pytest.mark.parametrize("fault_kind", CRASHES)
@pytest.mark.parametrize("at", [1, 2, 3])
def test_restore_survives_laptop_crash_at_any_call(fault_kind: FaultKind, at: int, sample: Sampler) -> None:
    for number in sample(changing_calls(), 2, at + 3 * CRASHES.index(fault_kind)):
        scenario = run_scenario({number: Fault(fault_kind, at=at, after_s=3.0)}, vendor=MANUAL)
        assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers), baseline().calls[number]


@pytest.mark.parametrize("fault", HOST_FAULTS, ids=lambda fault: str(fault.kind))
def test_restore_survives_any_fault_of_a_host(fault: Fault, sample: Sampler) -> None:
    for number in sample(range(len(baseline().calls)), 4, HOST_FAULTS.index(fault)):
        scenario = run_scenario({number: fault}, vendor=MANUAL)
        assert scenario.violations == [], baseline().calls[number]


def test_restore_interrupted_at_any_call_can_be_undone(sample: Sampler) -> None:
    undo_counts = Counter[str]()
    for number, fault_kind in sample(list(product(changing_calls(), CRASHES)), 11, 0, thinning=1):
        scenario = run_undo_scenario("abort", {number: Fault(fault_kind, at=2, after_s=3)}, vendor=MANUAL)
        assert scenario.violations == [], baseline().calls[number]
        undo_counts[scenario.operation] += 1
    assert min(undo_counts["abort"], undo_counts["rollback"]) > 5


@pytest.mark.parametrize("kind", ["abort", "rollback", "finish"])
@pytest.mark.parametrize(
    "fault", [Fault(FaultKind.DONE), Fault(FaultKind.DIED, at=2), *HOST_FAULTS[:1]], ids=lambda fault: str(fault.kind)
)
def test_undo_survives_interruption_at_any_call(kind: str, fault: Fault, sample: Sampler) -> None:
    died = next(number for number, call in enumerate(baseline().calls) if call.name == "commit.place")
    first = {died: Fault(FaultKind.DONE)} if kind == "abort" else {}
    calls = run_undo_scenario(kind, first, vendor=MANUAL).calls  # type: ignore[arg-type]
    changing = [number for number, call in enumerate(calls) if call.verb not in ("look", "read")]
    for number in sample(changing, 3, 1):
        scenario = run_undo_scenario(kind, first, {number: fault}, vendor=MANUAL)  # type: ignore[arg-type]
        assert (scenario.operation, scenario.violations) == (kind, []), calls[number]


# --- permanently lost masters -----------------------------------------------------------------------------


def restored_from(masters: int, left: int, *faults: Faults, returns_s: float | None = None) -> ScenarioResult:
    """Restore the first ``left`` of ``masters`` masters. The others are lost, and one of them may return."""
    names = [f"master-{number}" for number in range(left + 1, masters + 1)]
    cluster = builders.inventory(masters, 1)
    return run_scenario(*faults, vendor=MANUAL, inventory=cluster, lost=names, returns_s=returns_s)


@pytest.mark.parametrize("masters", range(2, MAX_MASTERS + 1))
def test_any_number_of_surviving_masters_forms_a_cluster(masters: int, sample: Sampler) -> None:
    for left in sample(range(1, masters), 3, masters, thinning=1):
        scenario = restored_from(masters, left)
        assert (scenario.violations, scenario.errors) == ([], [""]), left


@pytest.mark.parametrize(("masters", "left"), [(3, 1), (5, 2), (7, 1)])
def test_a_lost_master_that_returns_changes_nothing(masters: int, left: int, sample: Sampler) -> None:
    """The lost master starts on its old disk at any moment, with or without a laptop crash."""
    calls = [number for number, call in enumerate(restored_from(masters, left).calls) if call.verb == "act"]
    for number, returns_s in sample(list(enumerate(range(0, 90, 6))), 5, masters, thinning=1):
        died = {calls[number * len(calls) // 15]: Fault(FaultKind.DONE)} if number % 2 else {}
        scenario = restored_from(masters, left, died, returns_s=float(returns_s))
        assert scenario.violations == [], (returns_s, died)


@pytest.mark.parametrize("at", ["stage.restore", "stop.hold", "commit.place", "start.lift", "start.services"])
def test_run_that_loses_quorum_can_only_be_undone(at: str) -> None:
    """The remaining master is freed for another restore. `resume` tells the operator to undo the run."""
    died = {next(number for number, call in enumerate(baseline().calls) if call.name == at): Fault(FaultKind.DONE)}

    def lose_two(world: World) -> None:
        for name in ("master-1", "master-3"):
            if name not in world.lost:
                world.lose(name)

    resumed = run_scenario(died, vendor=MANUAL, between=lose_two, max_laptops=2)
    assert resumed.errors == ["", "RefusedError"]
    undone = run_undo_scenario("rollback" if at.startswith("start") else "abort", died, vendor=MANUAL, between=lose_two)
    assert (undone.violations, undone.is_done) == ([], True)


# --- parity with the real scripts -------------------------------------------------------------------------

STAGED, KEPT = f"data/.kr-{RUN}.staged", f"data.kr-{RUN}"
ASIDE: ScriptValues = {"member": "ROOT/data/member", "kept": f"ROOT/{KEPT}"}
PLACE: ScriptValues = {"staged": f"ROOT/{STAGED}", "member": "ROOT/data/member"}
UNPLACE: ScriptValues = ASIDE | {"undone": RUN, "staged": f"ROOT/{STAGED}"}
UNPLACED: ScriptValues = ASIDE | {"state": "ROOT/state", "undone": RUN}
PLACED: ScriptValues = {
    "state": "ROOT/state",
    "run": RUN,
    "member": "ROOT/data/member",
    "lifts": f"ROOT/{RUN_DIR}/steps/start.lift",
}
IS_KEPT = {f"{RUN_DIR}/kept": "a list\n"}
NEW = {f"{STAGED}/member/snap/db": "new", f"{STAGED}/member/wal/0.wal": "new log"}
OLD = {f"{KEPT}/snap/db": "old", f"{KEPT}/wal/0.wal": "old log"}

CASES = [
    ParityCase("old data", "keep/aside.sh", ASIDE, HELD | MEMBER),
    ParityCase("set aside already", "keep/aside.sh", ASIDE, HELD | OLD | IS_KEPT),
    ParityCase("an action that died after its rename", "keep/aside.sh", ASIDE, HELD | OLD | {"data/other": ""}),
    ParityCase("no old data", "keep/aside.sh", ASIDE, HELD | {"data/other": ""}),
    ParityCase("a host that is not held", "keep/aside.sh", ASIDE, MEMBER),
    ParityCase("staged data", "commit/place.sh", PLACE, HELD | IS_KEPT | NEW),
    ParityCase("placed already", "commit/place.sh", PLACE, HELD | IS_KEPT | MEMBER),
    ParityCase("the member directory exists", "commit/place.sh", PLACE, HELD | IS_KEPT | NEW | MEMBER),
    ParityCase("the current data was not set aside", "commit/place.sh", PLACE, HELD | NEW),
    ParityCase("a host that is not held", "commit/place.sh", PLACE, IS_KEPT | NEW),
    ParityCase("nothing was set aside", "commit/unplace.sh", UNPLACE, HELD | MEMBER),
    ParityCase("set aside, nothing placed", "commit/unplace.sh", UNPLACE, HELD | OLD | IS_KEPT | {"data/other": ""}),
    ParityCase("foreign data in place", "commit/unplace.sh", UNPLACE, HELD | OLD | IS_KEPT | MEMBER),
    ParityCase("a host that is not held", "commit/unplace.sh", UNPLACE, OLD | IS_KEPT),
    ParityCase("put back already", "commit/unplace.sh", UNPLACE, HELD | MEMBER | IS_KEPT),
    ParityCase("untouched", "commit/is_unplaced.sh", UNPLACED, MEMBER),
    ParityCase("set aside", "commit/is_unplaced.sh", UNPLACED, OLD),
    ParityCase("nothing placed", "commit/is_placed.sh", PLACED, {f"{RUN_DIR}/staged": "x\n"}),
    ParityCase("foreign data placed", "commit/is_placed.sh", PLACED, {f"{RUN_DIR}/staged": "x\n"} | MEMBER),
    ParityCase(
        "lifted",
        "commit/is_placed.sh",
        PLACED,
        {f"{RUN_DIR}/steps/start.lift/1-x/started": "1 2 3 4\n"},
    ),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.script}: {case.name}")
def test_simulated_script_matches_real_script(case: ParityCase, tmp_path: Path) -> None:
    files = {path: text.replace("ROOT", str(tmp_path)) for path, text in case.files.items()}
    values = with_root(case.values, tmp_path)
    assert simulated_effects(case.script, values, files, tmp_path) == real_effects(case.script, values, files, tmp_path)
