"""Compare the simulated scripts with the real ones: the same input files must give the same exit status and files.

Probes that need a running systemd, a network or etcd (inactive or running units, stopped processes, verification, API
readiness, leases, restarts, member agreement) are covered by the tests of those scripts instead.
"""

from pathlib import Path

import pytest

from tests.integration.templates.host import ABSENT, RUN, peer_values
from tests.sim.script_parity import (
    BLOCK,
    DROP_INS,
    HELD,
    HOSTS,
    KEPT,
    MEMBER,
    OTHER_RUN_LOCK,
    OWN_RUN_LOCK,
    PLAN,
    RUN_DIR,
    ParityCase,
    ScriptValues,
    real_effects,
    sha256_of,
    simulated_effects,
    with_root,
)

DISARM: ScriptValues = {"data": "ROOT/data", "kept": f"ROOT/{KEPT}", **peer_values("https://127.0.0.1:1", ABSENT)}
KEEP: ScriptValues = {"member": "ROOT/data/member", "kept": f"ROOT/{KEPT}"}
SCHEDULE: ScriptValues = {
    "agent": "ROOT/programs/kublr",
    "snapshot": f"ROOT/{RUN_DIR}/snapshot.db",
    "member": "ROOT/data/member",
    "data": "ROOT/data",
    "sha256": sha256_of("new"),
}
SNAPSHOT = {f"{RUN_DIR}/snapshot.db": "new"}
COMMITTED: ScriptValues = {
    "path": "ROOT/data/restore.db",
    "sha256": sha256_of("new"),
    "lifts": f"ROOT/{RUN_DIR}/steps/start.lift",
}

SET_ASIDE: ScriptValues = {"state": "ROOT/state", "run": RUN, "kept": f"ROOT/{KEPT}"}
IS_OURS: ScriptValues = {"state": "ROOT/state", "run": RUN}
IS_HELD: ScriptValues = IS_OURS | {"folder": "ROOT/units", "units": ("a", "b")}

CASES = [
    ParityCase("a free host", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN),
    ParityCase("a host claimed by this run", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN | OWN_RUN_LOCK),
    ParityCase("a host claimed by another run", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN | OTHER_RUN_LOCK),
    ParityCase(
        "a claim that died before its link",
        "claim/take.sh",
        {"laptop": "ana@laptop"},
        PLAN | {f"{RUN_DIR}/claim": "{}\n"},
    ),
    ParityCase("our heartbeat", "claim/end_heartbeat.sh", {}, OWN_RUN_LOCK | {"state/alive": ""}),
    ParityCase("another run's heartbeat", "claim/end_heartbeat.sh", {}, OTHER_RUN_LOCK | {"state/alive": ""}),
    ParityCase(
        "a host claimed by this run",
        "release/claim.sh",
        {},
        OWN_RUN_LOCK | {"state/alive": "", f"{RUN_DIR}/claim": "x"},
    ),
    ParityCase(
        "a host claimed by another run",
        "release/claim.sh",
        {},
        OTHER_RUN_LOCK | {"state/alive": "", f"{RUN_DIR}/claim": "x"},
    ),
    ParityCase("a release that died", "release/claim.sh", {}, {"state/alive": "", f"{RUN_DIR}/claim": "x"}),
    ParityCase(
        "names that are missing", "resolve/hosts.sh", {"hosts": "ROOT/etc/hosts", "lines": "10.0.0.1\tetcd0"}, HOSTS
    ),
    ParityCase(
        "entries added again",
        "resolve/hosts.sh",
        {"hosts": "ROOT/etc/hosts", "lines": "10.0.0.2\tetcd0"},
        {"etc/hosts": f"a\n{BLOCK}b\n"},
    ),
    ParityCase("remove", "release/hosts.sh", {"hosts": "ROOT/etc/hosts"}, {"etc/hosts": f"a\n{BLOCK}b\n"}),
    ParityCase(
        "remove, with no newline at the end before",
        "release/hosts.sh",
        {"hosts": "ROOT/etc/hosts"},
        {"etc/hosts": f"a\n{BLOCK}", f"{RUN_DIR}/hosts.before": "a"},
    ),
    ParityCase(
        "set",
        "stop/hold.sh",
        {
            "folder": "ROOT/units",
            "units": (
                "a",
                "b",
            ),
        },
    ),
    ParityCase(
        "set over another run's hold",
        "stop/hold.sh",
        {
            "folder": "ROOT/units",
            "units": (
                "a",
                "b",
            ),
        },
        {"state/hold": "other\n"},
    ),
    ParityCase("lift", "start/lift.sh", {}, HELD | DROP_INS),
    ParityCase("lift another run's hold", "start/lift.sh", {}, {"state/hold": "other\n"}),
    ParityCase("lifted already", "start/lift.sh", {}, DROP_INS),
    ParityCase(
        "clear",
        "release/hold.sh",
        {
            "folder": "ROOT/units",
            "units": (
                "a",
                "b",
            ),
        },
        DROP_INS | {"units/a.d/10-own.conf": "x"},
    ),
    ParityCase("old data", "keep/copy.sh", KEEP, HELD | MEMBER),
    ParityCase("a host that is not held", "keep/copy.sh", KEEP, MEMBER),
    ParityCase("no old data", "keep/copy.sh", KEEP, HELD | {"data/other": ""}),
    ParityCase("kept already", "keep/copy.sh", KEEP, HELD | MEMBER | {f"{RUN_DIR}/kept": "a list\n"}),
    ParityCase(
        "a copy that died",
        "keep/copy.sh",
        KEEP,
        HELD | {"data/other": "", f"{KEPT}/snap/db": "db", f"{KEPT}.part/snap/db": "half"},
    ),
    ParityCase(
        "a copy without its list",
        "keep/copy.sh",
        KEEP,
        HELD | MEMBER | {f"{KEPT}/snap/db": "database", f"{RUN_DIR}/kept.sums": "sums"},
    ),
    ParityCase("schedule", "commit/schedule.sh", SCHEDULE, HELD | MEMBER | SNAPSHOT),
    ParityCase("a host that is not held", "commit/schedule.sh", SCHEDULE, MEMBER | SNAPSHOT),
    ParityCase("scheduled already", "commit/schedule.sh", SCHEDULE, HELD | SNAPSHOT | {"data/restore.db": "new"}),
    ParityCase("half scheduled", "commit/schedule.sh", SCHEDULE, HELD | SNAPSHOT | {"data/restore.db": "ne"}),
    ParityCase("nothing left", "start/disarm.sh", DISARM, MEMBER),
    ParityCase("restore.db left, and no member serves", "start/disarm.sh", DISARM, MEMBER | {"data/restore.db": "new"}),
    ParityCase(
        "the snapshot exists already",
        "safeguard/take.sh",
        {"agent": "ROOT/programs/kublr"},
        {f"{RUN_DIR}/safety.db": "x"},
    ),
    ParityCase("unclaimed", "claim/is_ours.sh", IS_OURS),
    ParityCase("claimed by this run", "claim/is_ours.sh", IS_OURS, OWN_RUN_LOCK),
    ParityCase("claimed by another run", "claim/is_ours.sh", IS_OURS, OTHER_RUN_LOCK),
    ParityCase(
        "the expected file",
        "stage/is_received.sh",
        {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")},
        {"data/restore.db": "new"},
    ),
    ParityCase(
        "another file",
        "stage/is_received.sh",
        {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")},
        {"data/restore.db": "x"},
    ),
    ParityCase("no file", "stage/is_received.sh", {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")}),
    ParityCase("scheduled", "commit/is_scheduled.sh", COMMITTED, {"data/restore.db": "new"}),
    ParityCase("not scheduled", "commit/is_scheduled.sh", COMMITTED),
    ParityCase("lifted", "commit/is_scheduled.sh", COMMITTED, {f"{RUN_DIR}/steps/start.lift/1-x/started": "1 2 3 4\n"}),
    ParityCase(
        "held",
        "stop/is_held.sh",
        {
            "state": "ROOT/state",
            "run": RUN,
            "folder": "ROOT/units",
            "units": (
                "a",
                "b",
            ),
        },
        HELD | DROP_INS,
    ),
    ParityCase(
        "another run's hold",
        "stop/is_held.sh",
        IS_HELD | {"units": ("a",)},
        DROP_INS | {"state/hold": "x\n"},
    ),
    ParityCase(
        "a drop-in is gone",
        "stop/is_held.sh",
        {
            "state": "ROOT/state",
            "run": RUN,
            "folder": "ROOT/units",
            "units": (
                "a",
                "c",
            ),
        },
        HELD | DROP_INS,
    ),
    ParityCase("not kept", "keep/is_set_aside.sh", SET_ASIDE),
    ParityCase(
        "nothing to keep",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{RUN_DIR}/kept": "none\n"},
    ),
    ParityCase(
        "kept",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{RUN_DIR}/kept": "x\n", f"{KEPT}/snap/db": "x"},
    ),
    ParityCase(
        "kept and gone",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{RUN_DIR}/kept": "x\n"},
    ),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.script}: {case.name}")
def test_simulated_script_matches_real_script(case: ParityCase, tmp_path: Path) -> None:
    files = {path: text.replace("ROOT", str(tmp_path)) for path, text in case.files.items()}
    values = with_root(case.values, tmp_path)
    assert simulated_effects(case.script, values, files, tmp_path) == real_effects(case.script, values, files, tmp_path)
