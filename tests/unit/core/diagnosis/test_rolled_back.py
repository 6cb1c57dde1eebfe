"""Kublr's agent leaves a copy of the old data in a restore. After a rollback, the members continue that data."""

from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.state import Flaw
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.core.text import format_utc
from tests.support.builders import altered, inventory, masters, plan
from tests.support.observations import DAY_S, NOW_S
from tests.unit.core.diagnosis.outages import decision, logged, without_quorum
from tests.unit.core.diagnosis.readings import dated

MEMBER = "/mnt/master-pd/etcd/member"
INSTALLED_S = NOW_S - 100 * DAY_S
RESTORED_S = NOW_S - 9000
ROLLED_BACK_S = NOW_S - 8000
LEFT = DataCopy(f"{MEMBER}.old-1", RESTORED_S + 30, True, created_s=INSTALLED_S, wal_written_s=RESTORED_S + 30)
OLD_DATA = dated(9000, 10, kept=1, updated=8, deleted=9)
CONTINUED = dated(60, 90, kept=1, updated=80)
RAISED = dated(60, 10**9 + 90, kept=1, updated=10**9 + 80)
ORIGINAL = EarlierData(created_s=INSTALLED_S, copies=(LEFT,))
RECREATED = replace(ORIGINAL, created_s=ROLLED_BACK_S + 60, restored_s=ROLLED_BACK_S + 60)
RESTORED_LATER = replace(ORIGINAL, created_s=NOW_S - 900, restored_s=NOW_S - 900)


def run(name, planned_s, **changes):
    return plan().model_copy(update={"run": name, "made_at_utc": format_utc(planned_s), **changes})


RESTORE = PastRun(run("1", RESTORED_S), undone_by="2")
THROUGH_COPY = PastRun(run("2", ROLLED_BACK_S, kind=PlanKind.ROLLBACK, undoes="1"))
PLAIN = PastRun(run("2", ROLLED_BACK_S, kind=PlanKind.ROLLBACK, undoes="1", snapshot=None))
ABORT = PastRun(run("2", ROLLED_BACK_S, kind=PlanKind.ABORT, undoes="1", snapshot=None))
SECOND_ABORT = [
    PastRun(run("4", NOW_S - 500, kind=PlanKind.ABORT, undoes="3", snapshot=None)),
    PastRun(run("3", NOW_S - 600), undone_by="4"),
]
IDLE = replace(ORIGINAL, copies=(replace(LEFT, written_s=RESTORED_S - 300, wal_written_s=RESTORED_S - 300),))


def diagnose_outage(earlier, later_runs, member_data, facts=None, **changes):
    facts = {host: altered(found, data_written_s=NOW_S - 60) for host, found in (facts or masters()).items()}
    readings = {}
    for host in facts:
        readings[f"{host}:{MEMBER}"] = member_data
        readings[f"{host}:{LEFT.directory}"] = OLD_DATA
    earlier_by_host = dict.fromkeys(facts, earlier)
    return decision(facts, earlier=earlier_by_host, readings=readings, runs=[*later_runs, RESTORE], **changes)


def is_offered(diagnosis):
    steps = [diagnosis.next_step, *(step for _, step in diagnosis.choices)]
    return any(step.options.get("from_") == f"master-1:{LEFT.directory}" for step in steps if step)


@pytest.mark.parametrize(
    ("earlier", "rollback", "member_data"), [(ORIGINAL, PLAIN, CONTINUED), (RECREATED, THROUGH_COPY, RAISED)]
)
def test_past_of_the_members_is_not_offered(earlier, rollback, member_data):
    diagnosis = diagnose_outage(earlier, [rollback], member_data)
    assert not is_offered(diagnosis)
    assert "alone has" not in diagnosis.text
    assert "was replaced" not in diagnosis.text


@pytest.mark.parametrize(
    ("earlier", "later_runs"), [(ORIGINAL, [ABORT]), (ORIGINAL, [*SECOND_ABORT, ABORT]), (IDLE, [ABORT])]
)
def test_abort_returns_the_data_as_a_rollback_does(earlier, later_runs):
    assert is_offered(diagnose_outage(earlier, [], CONTINUED))
    assert not is_offered(diagnose_outage(earlier, later_runs, CONTINUED))


def test_last_member_is_salvaged_without_a_question():
    survivor = {"master-1": without_quorum()["master-1"]}
    cluster = inventory().leave_out(["master-2", "master-3"])
    diagnosis = diagnose_outage(RECREATED, [THROUGH_COPY], RAISED, survivor, cluster=cluster)
    assert not is_offered(diagnosis)
    assert diagnosis.next_step.options["salvage"]


@pytest.mark.parametrize(
    ("earlier", "later_runs", "member_data"),
    [
        pytest.param(ORIGINAL, [], CONTINUED, id="no record of a rollback"),
        pytest.param(ORIGINAL, [replace(PLAIN, stopped_in="commit")], CONTINUED, id="unfinished rollback"),
        pytest.param(RECREATED, [PastRun(run("3", ROLLED_BACK_S + 30)), THROUGH_COPY], RAISED, id="later run"),
        pytest.param(ORIGINAL, [replace(ABORT, stopped_in="commit")], CONTINUED, id="unfinished abort"),
        pytest.param(RESTORED_LATER, [ABORT], RAISED, id="manual restore after an abort"),
        pytest.param(RECREATED, [PLAIN], RAISED, id="manual restore after a plain rollback"),
        pytest.param(RESTORED_LATER, [THROUGH_COPY], RAISED, id="manual restore after a rollback through a copy"),
        pytest.param(ORIGINAL, [PLAIN], dated(60, 90, kept=1, updated=5), id="member has an older object"),
        pytest.param(ORIGINAL, [PLAIN], dated(60, 7, kept=1), id="member is behind"),
        pytest.param(ORIGINAL, [PLAIN], Flaw.DAMAGED, id="member is damaged"),
        pytest.param(RECREATED, [THROUGH_COPY], None, id="member was not read"),
    ],
)
def test_copy_is_offered_unless_a_member_is_known_to_continue_it(earlier, later_runs, member_data):
    assert is_offered(diagnose_outage(earlier, later_runs, member_data))


def test_copy_is_the_last_resort():
    assert is_offered(diagnose_outage(ORIGINAL, [PLAIN], None, symptoms=logged("zeroed-database")))
