"""Compare the simulated scripts with the real ones: the same input files must give the same exit status and files.

Probes that need a running systemd, a network or an etcd (inactive or running units, stopped processes, the proof, API
readiness, leases, restarts, member agreement) are covered by the tests of those scripts instead.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.integration.templates.host import ABSENT, RUN, peer_values
from tests.sim.twins import (
    BLOCK,
    DROP_INS,
    FOLDER,
    HELD,
    HOSTS,
    KEPT,
    MEMBER,
    OURS,
    PLAN,
    THEIRS,
    Case,
    Given,
    placed_in,
    real,
    sha256_of,
    simulated,
)

DISARM: Given = {"data": "ROOT/data", "kept": f"ROOT/{KEPT}", **peer_values("https://127.0.0.1:1", ABSENT)}
KEEP: Given = {"member": "ROOT/data/member", "kept": f"ROOT/{KEPT}"}
SCHEDULE: Given = {
    "agent": "ROOT/programs/kublr",
    "snapshot": f"ROOT/{FOLDER}/snapshot.db",
    "member": "ROOT/data/member",
    "data": "ROOT/data",
    "sha256": sha256_of("new"),
}
SNAPSHOT = {f"{FOLDER}/snapshot.db": "new"}
COMMITTED: Given = {
    "path": "ROOT/data/restore.db",
    "sha256": sha256_of("new"),
    "lifts": f"ROOT/{FOLDER}/steps/start.lift",
}

SET_ASIDE: Given = {"state": "ROOT/state", "run": RUN, "kept": f"ROOT/{KEPT}"}
IS_OURS: Given = {"state": "ROOT/state", "run": RUN}
IS_HELD: Given = IS_OURS | {"folder": "ROOT/units", "units": ("a", "b")}

CASES = [
    Case("a free host", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN),
    Case("a host claimed by this run", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN | OURS),
    Case("a host claimed by another run", "claim/take.sh", {"laptop": "ana@laptop"}, PLAN | THEIRS),
    Case(
        "a claim that died before its link",
        "claim/take.sh",
        {"laptop": "ana@laptop"},
        PLAN | {f"{FOLDER}/claim": "{}\n"},
    ),
    Case("our heartbeat", "claim/end_heartbeat.sh", {}, OURS | {"state/alive": ""}),
    Case("another run's heartbeat", "claim/end_heartbeat.sh", {}, THEIRS | {"state/alive": ""}),
    Case("a host claimed by this run", "release/claim.sh", {}, OURS | {"state/alive": "", f"{FOLDER}/claim": "x"}),
    Case("a host claimed by another run", "release/claim.sh", {}, THEIRS | {"state/alive": "", f"{FOLDER}/claim": "x"}),
    Case("a release that died", "release/claim.sh", {}, {"state/alive": "", f"{FOLDER}/claim": "x"}),
    Case("names that are missing", "resolve/hosts.sh", {"hosts": "ROOT/etc/hosts", "lines": "10.0.0.1\tetcd0"}, HOSTS),
    Case(
        "entries added again",
        "resolve/hosts.sh",
        {"hosts": "ROOT/etc/hosts", "lines": "10.0.0.2\tetcd0"},
        {"etc/hosts": f"a\n{BLOCK}b\n"},
    ),
    Case("remove", "release/hosts.sh", {"hosts": "ROOT/etc/hosts"}, {"etc/hosts": f"a\n{BLOCK}b\n"}),
    Case(
        "remove, with no newline at the end before",
        "release/hosts.sh",
        {"hosts": "ROOT/etc/hosts"},
        {"etc/hosts": f"a\n{BLOCK}", f"{FOLDER}/hosts.before": "a"},
    ),
    Case(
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
    Case(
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
    Case("lift", "start/lift.sh", {}, HELD | DROP_INS),
    Case("lift another run's hold", "start/lift.sh", {}, {"state/hold": "other\n"}),
    Case("lifted already", "start/lift.sh", {}, DROP_INS),
    Case(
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
    Case("old data", "keep/copy.sh", KEEP, HELD | MEMBER),
    Case("a host that is not held", "keep/copy.sh", KEEP, MEMBER),
    Case("no old data", "keep/copy.sh", KEEP, HELD | {"data/other": ""}),
    Case("kept already", "keep/copy.sh", KEEP, HELD | MEMBER | {f"{FOLDER}/kept": "a list\n"}),
    Case(
        "a copy that died",
        "keep/copy.sh",
        KEEP,
        HELD | {"data/other": "", f"{KEPT}/snap/db": "db", f"{KEPT}.part/snap/db": "half"},
    ),
    Case(
        "a copy without its list",
        "keep/copy.sh",
        KEEP,
        HELD | MEMBER | {f"{KEPT}/snap/db": "database", f"{FOLDER}/kept.sums": "sums"},
    ),
    Case("schedule", "commit/schedule.sh", SCHEDULE, HELD | MEMBER | SNAPSHOT),
    Case("a host that is not held", "commit/schedule.sh", SCHEDULE, MEMBER | SNAPSHOT),
    Case("scheduled already", "commit/schedule.sh", SCHEDULE, HELD | SNAPSHOT | {"data/restore.db": "new"}),
    Case("half scheduled", "commit/schedule.sh", SCHEDULE, HELD | SNAPSHOT | {"data/restore.db": "ne"}),
    Case("nothing left", "start/disarm.sh", DISARM, MEMBER),
    Case("restore.db left, and no member serves", "start/disarm.sh", DISARM, MEMBER | {"data/restore.db": "new"}),
    Case(
        "the snapshot exists already",
        "safeguard/take.sh",
        {"agent": "ROOT/programs/kublr"},
        {f"{FOLDER}/safety.db": "x"},
    ),
    Case("unclaimed", "claim/is_ours.sh", IS_OURS),
    Case("claimed by this run", "claim/is_ours.sh", IS_OURS, OURS),
    Case("claimed by another run", "claim/is_ours.sh", IS_OURS, THEIRS),
    Case(
        "the expected file",
        "stage/is_received.sh",
        {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")},
        {"data/restore.db": "new"},
    ),
    Case(
        "another file",
        "stage/is_received.sh",
        {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")},
        {"data/restore.db": "x"},
    ),
    Case("no file", "stage/is_received.sh", {"path": "ROOT/data/restore.db", "sha256": sha256_of("new")}),
    Case("scheduled", "commit/is_scheduled.sh", COMMITTED, {"data/restore.db": "new"}),
    Case("not scheduled", "commit/is_scheduled.sh", COMMITTED),
    Case("lifted", "commit/is_scheduled.sh", COMMITTED, {f"{FOLDER}/steps/start.lift/1-x/started": "1 2 3 4\n"}),
    Case(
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
    Case(
        "another run's hold",
        "stop/is_held.sh",
        IS_HELD | {"units": ("a",)},
        DROP_INS | {"state/hold": "x\n"},
    ),
    Case(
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
    Case("not kept", "keep/is_set_aside.sh", SET_ASIDE),
    Case(
        "nothing to keep",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{FOLDER}/kept": "none\n"},
    ),
    Case(
        "kept",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{FOLDER}/kept": "x\n", f"{KEPT}/snap/db": "x"},
    ),
    Case(
        "kept and gone",
        "keep/is_set_aside.sh",
        SET_ASIDE,
        {f"{FOLDER}/kept": "x\n"},
    ),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.script}: {case.name}")
def test_simulated_script_matches_real_script(case: Case, tmp_path: Path) -> None:
    files = {path: text.replace("ROOT", str(tmp_path)) for path, text in case.files.items()}
    values = placed_in(case.values, tmp_path)
    assert simulated(case.script, values, files, tmp_path) == real(case.script, values, files, tmp_path)
