"""After a restore, the same revisions stand for other writes, so they do not tell which data is newer."""

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.state import SourceKind
from orchestrator.core.hosts.history import is_older
from orchestrator.core.text import format_utc
from tests.support.builders import altered, masters, snapshot_facts
from tests.support.observations import NOW_S, observations
from tests.unit.core.diagnosis.outages import backup, without_quorum


@pytest.mark.parametrize(("placed_s", "written_s"), [(0, NOW_S - 7200), (NOW_S - 8000, NOW_S - 9000)])
def test_master_that_a_restore_left_out_is_not_as_new_as_a_later_backup(placed_s, written_s):
    facts = {
        "master-1": altered(without_quorum()["master-1"], data_written_s=NOW_S - 9000),
        "master-2": altered(masters()["master-2"], data_placed_s=placed_s, members_on_disk=()),
    }
    state = diagnose(observations(facts, backups={"a.db": backup()})).state
    (member,) = (source for source in state.sources if source.kind is SourceKind.MEMBER)
    assert member.written_s == written_s


@pytest.mark.parametrize(("placed_s", "at"), [(0, "999999999"), (NOW_S - 600, "before:namespace/kube-system")])
def test_revision_of_a_deletion_is_not_applied_to_a_backup_from_before_a_restore(placed_s, at):
    facts = {name: altered(found, data_placed_s=placed_s) for name, found in masters(quorum=True).items()}
    earlier = {"master-1": EarlierData(deleted_at=10**9, keys_before=900)}
    assert diagnose(observations(facts, earlier=earlier, backups={"a.db": backup()})).state.loss.at == at


@pytest.mark.parametrize(
    ("revisions", "seconds", "expected"), [(-50, 600, False), (50, -600, True), (-50, 0, True), (50, -10, False)]
)
def test_database_is_dated_by_its_leases_before_its_revision(revisions, seconds, expected):
    def data(revision, time_s):
        return snapshot_facts().model_copy(update={"revision": revision, "newest_renewal_utc": format_utc(time_s)})

    assert is_older(data(100 + revisions, NOW_S + seconds), data(100, NOW_S)) is expected
