"""Compare the simulated scripts that undo or finish a run with the real ones, as `test_script_parity` does."""

from pathlib import Path

import pytest

from orchestrator.core.model.fact_blocks import parse_facts
from tests.integration.templates.host import OTHER_RUN, RUN
from tests.sim.script_parity import (
    BLOCK,
    HELD,
    KEPT,
    MEMBER,
    OTHER_RUN_LOCK,
    OWN_RUN_LOCK,
    PLAN,
    RUN_DIR,
    ParityCase,
    ScriptValues,
    real_effects,
    run_real_script,
    sha256_of,
    simulate,
    simulated_effects,
    with_root,
)

UNDONE = OTHER_RUN
UNDONE_DIR, UNDONE_KEPT = f"state/{UNDONE}", f"data.kr-{UNDONE}"
UNDONE_HOLD = {"state/hold": f"{UNDONE}\n"}
OLD = {f"{UNDONE_KEPT}/snap/db": "old database", f"{UNDONE_KEPT}/wal/0.wal": "old log"}
OLD_SUMS = {f"{UNDONE_DIR}/kept.sums": f"{sha256_of('old log')}  ./wal/0.wal\n{sha256_of('old database')}  ./snap/db\n"}
IS_KEPT = {f"{UNDONE_DIR}/kept": "a list\n"}
ARMED = {"data/restore.db": "new"}
SCHEDULED = {f"{UNDONE_DIR}/steps/commit.schedule/1-x/started": "1 2 3 4\n"}
ASIDE = {f"data/restore.db.kr-{UNDONE}": "earlier"}
PUTBACK: ScriptValues = {"member": "ROOT/data/member", "kept": f"ROOT/{UNDONE_KEPT}", "undone": UNDONE}
UNSCHEDULE: ScriptValues = PUTBACK | {"data": "ROOT/data", "schedules": f"ROOT/{UNDONE_DIR}/steps/commit.schedule"}
SWAP: ScriptValues = PUTBACK | {"data": "ROOT/data", "aside": f"ROOT/{KEPT}"}
STAGED = {
    f"{UNDONE_DIR}/snapshot.db": "new",
    f"{UNDONE_DIR}/snapshot.db.part.2-x.1": "n",
    f"{UNDONE_DIR}/safety.db": "s",
}
RETURNED: ScriptValues = {"state": "ROOT/state", "run": RUN, "data": "ROOT/data", "member": "ROOT/data/member"}
IS_BACK = {f"{RUN_DIR}/returned": "a list\n"}
UNCHANGED: ScriptValues = {"state": "ROOT/state", "run": UNDONE, "kept": f"ROOT/{UNDONE_KEPT}"}
UNTOUCHED: ScriptValues = PUTBACK | {"state": "ROOT/state", "data": "ROOT/data"}
UNSTARTED: ScriptValues = {"run": UNDONE, "starts": f"ROOT/{UNDONE_DIR}/steps/start."}
UNDONE_RUN_LOCK = PLAN | OTHER_RUN_LOCK | {f"{UNDONE_DIR}/attempt": "3-x\n"}
WITHDRAWING = PLAN | OWN_RUN_LOCK | {"state/alive": "", f"{RUN_DIR}/snapshot.db": "new", f"{RUN_DIR}/files/key": "k"}
TAKEN_OVER = {f"{UNDONE_DIR}/undone": f"{RUN}\n", f"{RUN_DIR}/claim.before": OTHER_RUN_LOCK["state/claim"]}

CASES = [
    ParityCase(
        "claimed by the undone run", "claim/take.sh", {"laptop": "ana@laptop", "undone": UNDONE}, UNDONE_RUN_LOCK
    ),
    ParityCase("released by the undone run", "claim/take.sh", {"laptop": "ana@laptop", "undone": UNDONE}, PLAN),
    ParityCase(
        "a run that another one has undone",
        "claim/take.sh",
        {"laptop": "ana@laptop", "undone": UNDONE},
        PLAN | {f"{UNDONE_DIR}/attempt": "3-x\n", f"{UNDONE_DIR}/undone": "third\n"},
    ),
    ParityCase("a run with a lock of its own", "claim/withdraw.sh", {}, WITHDRAWING),
    ParityCase("a lock of another run", "claim/withdraw.sh", {}, WITHDRAWING | OTHER_RUN_LOCK),
    ParityCase("a run that has taken over", "claim/withdraw.sh", {}, WITHDRAWING | TAKEN_OVER),
    ParityCase(
        "a second undo of one run",
        "claim/withdraw.sh",
        {},
        WITHDRAWING | TAKEN_OVER | {f"{RUN_DIR}/undone.before": "x"},
    ),
    ParityCase("lift the undone run's hold", "start/lift.sh", {"undone": UNDONE}, UNDONE_HOLD),
    ParityCase(
        "remove the other run's lines",
        "release/hosts.sh",
        {"hosts": "ROOT/etc/hosts", "undone": UNDONE},
        {"etc/hosts": f"a\n{BLOCK.replace(RUN, UNDONE)}", f"{UNDONE_DIR}/hosts.before": "a\n"},
    ),
    ParityCase("nothing scheduled", "commit/unschedule.sh", UNSCHEDULE, MEMBER | SCHEDULED),
    ParityCase("scheduled", "commit/unschedule.sh", UNSCHEDULE, MEMBER | SCHEDULED | ARMED),
    ParityCase("scheduled again", "commit/unschedule.sh", UNSCHEDULE, SCHEDULED | ARMED | ASIDE),
    ParityCase("scheduled by another run", "commit/unschedule.sh", UNSCHEDULE, MEMBER | ARMED),
    ParityCase("set aside", "commit/putback.sh", PUTBACK, UNDONE_HOLD | MEMBER | OLD),
    ParityCase(
        "set aside, held by the undo",
        "commit/putback.sh",
        PUTBACK,
        HELD | MEMBER | OLD | {f"{UNDONE_KEPT}.part/snap/db": "o"},
    ),
    ParityCase("set aside, no copy yet", "commit/putback.sh", PUTBACK, UNDONE_HOLD | {"data/other": ""} | OLD),
    ParityCase("a host that is not held", "commit/putback.sh", PUTBACK, MEMBER | OLD),
    ParityCase(
        "two copies", "commit/putback.sh", PUTBACK, UNDONE_HOLD | MEMBER | OLD | {f"{UNDONE_KEPT}.copy/snap/db": "x"}
    ),
    ParityCase(
        "back already", "commit/putback.sh", PUTBACK, UNDONE_HOLD | MEMBER | {f"{UNDONE_KEPT}.copy/snap/db": "x"}
    ),
    ParityCase("restored", "commit/swap.sh", SWAP, HELD | MEMBER | OLD | IS_KEPT),
    ParityCase("restored, restore.db left", "commit/swap.sh", SWAP, HELD | MEMBER | OLD | IS_KEPT | ARMED | ASIDE),
    ParityCase(
        "a swap that died after one rename",
        "commit/swap.sh",
        SWAP,
        HELD | OLD | IS_KEPT | {f"{KEPT}/snap/db": "x", "data/other": ""},
    ),
    ParityCase(
        "a swap that died after both", "commit/swap.sh", SWAP, HELD | MEMBER | IS_KEPT | {f"{KEPT}/snap/db": "x"}
    ),
    ParityCase("no old data", "commit/swap.sh", SWAP, HELD | MEMBER | {f"{UNDONE_DIR}/kept": "none\n"}),
    ParityCase(
        "two member directories", "commit/swap.sh", SWAP, HELD | MEMBER | OLD | IS_KEPT | {f"{KEPT}/snap/db": "x"}
    ),
    ParityCase("back already", "commit/swap.sh", SWAP, HELD | MEMBER | IS_KEPT | IS_BACK),
    ParityCase("held by the undone run", "commit/swap.sh", SWAP, UNDONE_HOLD | MEMBER | OLD | IS_KEPT),
    ParityCase("old data", "release/unkeep.sh", PUTBACK, MEMBER | OLD | OLD_SUMS),
    ParityCase(
        "old data that has changed", "release/unkeep.sh", PUTBACK, MEMBER | OLD | OLD_SUMS | {f"{UNDONE_KEPT}/new": "x"}
    ),
    ParityCase("the only remaining data", "release/unkeep.sh", PUTBACK, {"data/other": ""} | OLD | OLD_SUMS),
    ParityCase("half removed", "release/unkeep.sh", PUTBACK, MEMBER | {f"{UNDONE_KEPT}.part/snap/db": "old"}),
    ParityCase(
        "named after another run",
        "release/unkeep.sh",
        PUTBACK | {"kept": f"ROOT/{KEPT}"},
        MEMBER | OLD | OLD_SUMS,
    ),
    ParityCase(
        "the run's copies",
        "release/remove.sh",
        {"undone": UNDONE, "paths": (*(f"ROOT/{path}" for path in (*list(STAGED)[:2], UNDONE_KEPT)),)},
        STAGED | OLD,
    ),
    ParityCase(
        "not a copy that the run made",
        "release/remove.sh",
        {"undone": UNDONE, "paths": (f"ROOT/{UNDONE_DIR}/safety.db",)},
        STAGED,
    ),
    ParityCase("nothing started", "commit/is_unstarted.sh", UNSTARTED, SCHEDULED),
    ParityCase(
        "started", "commit/is_unstarted.sh", UNSTARTED, {f"{UNDONE_DIR}/steps/start.lift/1-x/started": "1 2 3 4\n"}
    ),
    ParityCase("untouched", "commit/is_untouched.sh", UNTOUCHED, MEMBER),
    ParityCase("set aside", "commit/is_untouched.sh", UNTOUCHED, MEMBER | OLD),
    ParityCase("scheduled", "commit/is_untouched.sh", UNTOUCHED, MEMBER | ARMED),
    ParityCase("unchanged", "keep/is_unchanged.sh", UNCHANGED, OLD | OLD_SUMS),
    ParityCase("changed", "keep/is_unchanged.sh", UNCHANGED, OLD | OLD_SUMS | {f"{UNDONE_KEPT}/snap/db": "x"}),
    ParityCase("gone", "keep/is_unchanged.sh", UNCHANGED, OLD_SUMS),
    ParityCase("the checksum list is gone", "keep/is_unchanged.sh", UNCHANGED, OLD),
    ParityCase("back", "commit/is_returned.sh", RETURNED, MEMBER | IS_BACK),
    ParityCase("not back", "commit/is_returned.sh", RETURNED, MEMBER),
    ParityCase("back, and scheduled", "commit/is_returned.sh", RETURNED, MEMBER | IS_BACK | ARMED),
    ParityCase("back, and gone", "commit/is_returned.sh", RETURNED, {"data/other": ""} | IS_BACK),
    ParityCase("no old data, and no member", "commit/is_returned.sh", RETURNED, {f"{RUN_DIR}/returned": "none\n"}),
    ParityCase(
        "no old data, but a member exists",
        "commit/is_returned.sh",
        RETURNED,
        MEMBER | {f"{RUN_DIR}/returned": "none\n"},
    ),
]

LEFTOVERS = {
    "nothing": MEMBER,
    "all": MEMBER | OLD | IS_KEPT | STAGED | ASIDE | {f"{UNDONE_DIR}/claim.released": "x"},
    "a copy that died": MEMBER | {f"{UNDONE_KEPT}.part/snap/db": "o"},
    "set aside twice": MEMBER | ASIDE | {f"data/restore.db.kr-{UNDONE}-{RUN}": "x"},
    "a disk that is not mounted": IS_KEPT,
    "no old data": {f"{UNDONE_DIR}/kept": "none\n"},
}


@pytest.mark.parametrize("left", LEFTOVERS)
def test_simulated_probe_reports_same_leftovers_as_real_script(left: str, tmp_path: Path) -> None:
    values: ScriptValues = {
        "state": f"{tmp_path}/state",
        "run": UNDONE,
        "data": f"{tmp_path}/data",
        "member": f"{tmp_path}/data/member",
        "kept": f"{tmp_path}/{UNDONE_KEPT}",
    }
    files = LEFTOVERS[left]
    facts = parse_facts(
        "".join(f"{line}\n" for line in simulate("observe/leftovers.sh", values, files, tmp_path).output)
    )
    assert without_sizes(facts) == without_sizes(
        parse_facts(run_real_script("observe/leftovers.sh", values, files, tmp_path).stdout)
    )


def without_sizes(facts: dict[str, str]) -> dict[str, list[str]]:
    """Return the non-empty facts without file sizes and times, which are meaningless in the simulation."""
    lines = {name: sorted(line.rpartition("\t")[2] for line in value.splitlines()) for name, value in facts.items()}
    return {name: values for name, values in lines.items() if values and name != "wal_times"}


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.script}: {case.name}")
def test_simulated_script_matches_real_script(case: ParityCase, tmp_path: Path) -> None:
    files = {path: text.replace("ROOT", str(tmp_path)) for path, text in case.files.items()}
    values = with_root(case.values, tmp_path)
    assert simulated_effects(case.script, values, files, tmp_path) == real_effects(case.script, values, files, tmp_path)
