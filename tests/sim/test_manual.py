"""Interrupt and undo the manual strategy at every call, and compare its simulated scripts with the real ones."""

from __future__ import annotations

from collections import Counter
from functools import cache
from pathlib import Path

import pytest

from tests.integration.templates.host import RUN
from tests.sim.cluster import MOST_MASTERS
from tests.sim.conftest import Some
from tests.sim.faults import CRASHES, Fate, Fault, Faults
from tests.sim.host import Vendor
from tests.sim.story import Story, tell
from tests.sim.twins import FOLDER, HELD, MEMBER, Case, Given, placed_in, real, simulated
from tests.sim.undoing import tell_undo
from tests.sim.world import World
from tests.support import builders

MANUAL = Vendor(idle=True)
HOST_FAULTS = [
    Fault(Fate.REBOOTS, after_s=0.4),
    Fault(Fate.VANISHES, for_s=90.0),
    Fault(Fate.HANGS, for_s=90.0),
    Fault(Fate.FULL, at=2),
    Fault(Fate.SLEEPS, for_s=90.0),
]


@cache
def baseline() -> Story:
    return tell(vendor=MANUAL)


def changing_calls() -> list[int]:
    return [number for number, call in enumerate(baseline().calls) if call.verb not in ("look", "read")]


def test_restore_without_faults_is_proven() -> None:
    scenario = baseline()
    assert (scenario.violations, scenario.errors) == ([], [""])
    left = {host: [path for path in paths if ".staged" in path] for host, paths in scenario.left.items()}
    assert not any(left.values()), "all staged data must have been moved into place"


@pytest.mark.parametrize("fault_kind", CRASHES)
@pytest.mark.parametrize("at", [1, 2, 3])
def test_restore_survives_laptop_crash_at_any_call(fault_kind: Fate, at: int, sample: Some) -> None:
    for number in sample(changing_calls(), 2, at + 3 * CRASHES.index(fault_kind)):
        scenario = tell({number: Fault(fault_kind, at=at, after_s=3.0)}, vendor=MANUAL)
        assert (scenario.violations, scenario.left) == ([], baseline().left), baseline().calls[number]


@pytest.mark.parametrize("fault", HOST_FAULTS, ids=lambda fault: str(fault.kind))
def test_restore_survives_any_fault_of_a_host(fault: Fault, sample: Some) -> None:
    for number in sample(range(len(baseline().calls)), 4, HOST_FAULTS.index(fault)):
        scenario = tell({number: fault}, vendor=MANUAL)
        assert scenario.violations == [], baseline().calls[number]


@pytest.mark.parametrize("fault_kind", CRASHES)
def test_restore_interrupted_at_any_call_can_be_undone(fault_kind: Fate, sample: Some) -> None:
    undo_counts = Counter[str]()
    for number in sample(changing_calls(), 2, CRASHES.index(fault_kind), thinning=1):
        scenario = tell_undo("abort", {number: Fault(fault_kind, at=2, after_s=3)}, vendor=MANUAL)
        assert scenario.violations == [], baseline().calls[number]
        undo_counts[scenario.did] += 1
    assert min(undo_counts["abort"], undo_counts["rollback"]) > 5


@pytest.mark.parametrize("kind", ["abort", "rollback", "finish"])
@pytest.mark.parametrize(
    "fault", [Fault(Fate.DONE), Fault(Fate.DIED, at=2), *HOST_FAULTS[:1]], ids=lambda fault: str(fault.kind)
)
def test_undo_survives_interruption_at_any_call(kind: str, fault: Fault, sample: Some) -> None:
    died = next(number for number, call in enumerate(baseline().calls) if call.what == "commit.place")
    first = {died: Fault(Fate.DONE)} if kind == "abort" else {}
    calls = tell_undo(kind, first, vendor=MANUAL).calls  # type: ignore[arg-type]
    changing = [number for number, call in enumerate(calls) if call.verb not in ("look", "read")]
    for number in sample(changing, 3, 1):
        scenario = tell_undo(kind, first, {number: fault}, vendor=MANUAL)  # type: ignore[arg-type]
        assert (scenario.did, scenario.violations) == (kind, []), calls[number]


# --- permanently lost masters -----------------------------------------------------------------------------


def restored_from(masters: int, left: int, *faults: Faults, returns_s: float | None = None) -> Story:
    """Restore the first ``left`` of ``masters`` masters. The others are lost, and one of them may come back."""
    names = [f"master-{number}" for number in range(left + 1, masters + 1)]
    cluster = builders.inventory(masters, 1)
    return tell(*faults, vendor=MANUAL, inventory=cluster, lost=names, returns_s=returns_s)


@pytest.mark.parametrize("masters", range(2, MOST_MASTERS + 1))
def test_any_number_of_surviving_masters_forms_a_cluster(masters: int) -> None:
    for left in range(1, masters):
        scenario = restored_from(masters, left)
        assert (scenario.violations, scenario.errors) == ([], [""]), left


@pytest.mark.parametrize(("masters", "left"), [(3, 1), (5, 2), (7, 1)])
def test_a_lost_master_that_comes_back_changes_nothing(masters: int, left: int) -> None:
    """The lost master starts on its old disk at any moment, with or without a laptop crash."""
    calls = [number for number, call in enumerate(restored_from(masters, left).calls) if call.verb == "act"]
    for number, returns_s in enumerate(range(0, 90, 6)):
        died = {calls[number * len(calls) // 15]: Fault(Fate.DONE)} if number % 2 else {}
        scenario = restored_from(masters, left, died, returns_s=float(returns_s))
        assert scenario.violations == [], (returns_s, died)


@pytest.mark.parametrize("at", ["stage.restore", "stop.hold", "commit.place", "start.lift", "start.services"])
def test_run_that_loses_quorum_can_only_be_undone(at: str) -> None:
    """The remaining master is freed for another restore. `resume` tells the operator to undo the run."""
    died = {next(number for number, call in enumerate(baseline().calls) if call.what == at): Fault(Fate.DONE)}

    def lose_two(world: World) -> None:
        for name in ("master-1", "master-3"):
            if name not in world.lost:
                world.lose(name)

    resumed = tell(died, vendor=MANUAL, between=lose_two, most_laptops=2)
    assert resumed.errors == ["", "RefusedError"]
    undone = tell_undo("rollback" if at.startswith("start") else "abort", died, vendor=MANUAL, between=lose_two)
    assert (undone.violations, undone.is_done) == ([], True)


# --- parity with the real scripts -------------------------------------------------------------------------

STAGED, KEPT = f"data/.kr-{RUN}.staged", f"data.kr-{RUN}"
ASIDE: Given = {"member": "ROOT/data/member", "kept": f"ROOT/{KEPT}"}
PLACE: Given = {"staged": f"ROOT/{STAGED}", "member": "ROOT/data/member"}
UNPLACE: Given = ASIDE | {"undone": RUN, "staged": f"ROOT/{STAGED}"}
UNPLACED: Given = ASIDE | {"state": "ROOT/state", "undone": RUN}
PLACED: Given = {
    "state": "ROOT/state",
    "run": RUN,
    "member": "ROOT/data/member",
    "lifts": f"ROOT/{FOLDER}/steps/start.lift",
}
IS_KEPT = {f"{FOLDER}/kept": "a list\n"}
NEW = {f"{STAGED}/member/snap/db": "new", f"{STAGED}/member/wal/0.wal": "new log"}
OLD = {f"{KEPT}/snap/db": "old", f"{KEPT}/wal/0.wal": "old log"}

CASES = [
    Case("old data", "keep/aside.sh", ASIDE, HELD | MEMBER),
    Case("set aside already", "keep/aside.sh", ASIDE, HELD | OLD | IS_KEPT),
    Case("an action that died after its rename", "keep/aside.sh", ASIDE, HELD | OLD | {"data/other": ""}),
    Case("no old data", "keep/aside.sh", ASIDE, HELD | {"data/other": ""}),
    Case("a host that is not held", "keep/aside.sh", ASIDE, MEMBER),
    Case("staged data", "commit/place.sh", PLACE, HELD | IS_KEPT | NEW),
    Case("placed already", "commit/place.sh", PLACE, HELD | IS_KEPT | MEMBER),
    Case("the member directory exists", "commit/place.sh", PLACE, HELD | IS_KEPT | NEW | MEMBER),
    Case("the old data was not set aside", "commit/place.sh", PLACE, HELD | NEW),
    Case("a host that is not held", "commit/place.sh", PLACE, IS_KEPT | NEW),
    Case("nothing was set aside", "commit/unplace.sh", UNPLACE, HELD | MEMBER),
    Case("set aside, nothing placed", "commit/unplace.sh", UNPLACE, HELD | OLD | IS_KEPT | {"data/other": ""}),
    Case("foreign data in place", "commit/unplace.sh", UNPLACE, HELD | OLD | IS_KEPT | MEMBER),
    Case("a host that is not held", "commit/unplace.sh", UNPLACE, OLD | IS_KEPT),
    Case("put back already", "commit/unplace.sh", UNPLACE, HELD | MEMBER | IS_KEPT),
    Case("untouched", "commit/is_unplaced.sh", UNPLACED, MEMBER),
    Case("set aside", "commit/is_unplaced.sh", UNPLACED, OLD),
    Case("nothing placed", "commit/is_placed.sh", PLACED, {f"{FOLDER}/staged": "x\n"}),
    Case("foreign data placed", "commit/is_placed.sh", PLACED, {f"{FOLDER}/staged": "x\n"} | MEMBER),
    Case(
        "lifted",
        "commit/is_placed.sh",
        PLACED,
        {f"{FOLDER}/steps/start.lift/1-x/started": "1 2 3 4\n"},
    ),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.script}: {case.name}")
def test_simulated_script_matches_real_script(case: Case, tmp_path: Path) -> None:
    files = {path: text.replace("ROOT", str(tmp_path)) for path, text in case.files.items()}
    values = placed_in(case.values, tmp_path)
    assert simulated(case.script, values, files, tmp_path) == real(case.script, values, files, tmp_path)
