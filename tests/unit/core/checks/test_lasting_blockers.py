"""What `backup` and `backup schedule` say about a later restore."""

from orchestrator.core.checks.manual import AIDED_METHOD
from orchestrator.core.checks.preflight import lasting_blockers
from orchestrator.core.report.backups.results import ScheduleChange
from orchestrator.core.report.findings import restore_warnings
from tests.support.builders import altered, inventory, masters, snapshot_facts


def warnings(facts_by_host):
    return list(restore_warnings(lasting_blockers(inventory(), snapshot_facts(), facts_by_host, AIDED_METHOD)))


def test_neither_a_healthy_quorum_nor_an_unreachable_master_is_a_lasting_blocker():
    facts_by_host = masters(quorum=True)
    assert warnings(facts_by_host) == []
    del facts_by_host["master-3"]
    assert warnings(facts_by_host) == []


def test_blocker_of_all_masters_is_one_warning_with_its_remedy():
    (warning,) = warnings({name: altered(facts, other_data="/other") for name, facts in masters(quorum=True).items()})
    assert warning.startswith("a restore would be blocked by data-volume on master-1")
    assert "set `paths.data`" in warning


def test_schedule_warns_before_there_is_a_snapshot():
    facts_by_host = masters(quorum=True)
    facts_by_host["master-2"] = altered(facts_by_host["master-2"], other_data="/other")
    change = ScheduleChange((), restore_blockers=lasting_blockers(inventory(), None, facts_by_host, AIDED_METHOD))
    (warning,) = change.warnings
    assert warning.startswith("warning: a restore would be blocked by data-volume on master-2")
    assert [finding.name for finding in change.document().restore_blockers] == ["data-volume"]
