"""After a manual restore, a later date does not mean more data."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.join.member import check_join
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.data_summary import DataSummaryReader
from orchestrator.core.diagnosis.findings import unused_copies
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import warn
from orchestrator.core.report.check.result import CheckResult
from orchestrator.etcd import wire
from tests.support.builders import altered, masters, snapshot_facts
from tests.support.observations import DAY_S, NOW_S, OTHER_WRITER, observations
from tests.unit.core.diagnosis.model import World
from tests.unit.core.diagnosis.observed import observe
from tests.unit.core.diagnosis.readings import data, dated

MEMBER = "master-1:/mnt/master-pd/etcd/member"
UPGRADE = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2027-01-14-08-00-00/etcd/member"
ORIGINAL = DataCopy("/old", NOW_S - 900, True, created_s=NOW_S - 900 * DAY_S, wal_written_s=NOW_S - 900)
ATTEMPT = DataCopy("/first", NOW_S - 300, True, created_s=NOW_S - 800, restored_s=NOW_S - 800)
WIPED = {name: altered(facts, members_on_disk=(), data_entries=()) for name, facts in masters().items()}
BACKUP = observe(World(("well",), frozenset({"backup"}))).backups["backup"]


def wiped(*copies, untrusted=(), facts=WIPED, **changes):
    first = EarlierData(copies=copies, untrusted=dict.fromkeys(untrusted, OTHER_WRITER))
    earlier = dict.fromkeys(facts, EarlierData()) | {"master-1": first}
    return diagnose(observations(facts, earlier=earlier, **changes))


def emptied(*copies, untrusted=(), **changes):
    found = observe(World(("well",), frozenset({"emptied"})))
    first = found.earlier["master-1"]
    untrusted = first.untrusted | dict.fromkeys(untrusted, OTHER_WRITER)
    first = replace(first, copies=(*copies, *first.copies), untrusted=untrusted)
    return diagnose(replace(found, earlier={"master-1": first}, **changes))


def chosen(diagnosis):
    return [step.options.get("from_") or step.options.get("snapshot") for _, step in diagnosis.choices]


def restored_and_reset(copy=ORIGINAL, restored_s=NOW_S - 800):
    found = observe(World(("forced", "empty", "empty"), frozenset()))
    earlier = {**found.earlier, "master-1": EarlierData(copies=(copy,), created_s=restored_s, restored_s=restored_s)}
    return replace(found, earlier=earlier, readings={MEMBER: data(a=1), "master-1:/old": data(a=1, b=2)})


def test_only_writes_after_the_fork_are_missing():
    backup = data(changed=1, deleted=2, kept=3)
    later = data(kept=3, changed=4, new=5)
    assert later.writes_missing_from(backup) == ["things/changed", "things/new", "things/deleted (deleted)"]
    assert backup.writes_missing_from(later) == []


@pytest.mark.parametrize(("value", "count"), [(b"kubernetes.io/config.mirror", 0), (b"another pod", 1)])
def test_a_mirror_pod_is_not_a_write_to_keep(value, count):
    reader = DataSummaryReader("/registry")
    key = b"/registry/pods/kube-system/etcd-master-1"
    reader.add(key, memoryview(wire.encode((1, key), (5, value))), 2)
    assert len(reader.result(snapshot_facts()).writes_missing_from(data())) == count


def test_attempt_without_writes_does_not_outrank_the_original():
    diagnosis = wiped(ORIGINAL, ATTEMPT, readings={"master-1:/old": data(a=1, b=2), "master-1:/first": data(a=1)})
    assert diagnosis.next_step.options["from_"] == "master-1:/old"
    assert "/old precedes the restore" in diagnosis.text


@pytest.mark.parametrize("is_read", [True, False])
def test_diverged_copies_are_each_offered(is_read):
    readings = {"master-1:/old": data(a=1, b=2), "master-1:/first": data(a=1, c=2)}
    diagnosis = wiped(ORIGINAL, ATTEMPT, readings=readings if is_read else {})
    assert diagnosis.next_step is None
    assert {step.options["from_"] for _, step in diagnosis.choices} == set(readings)
    assert ("alone has 1 change: things/b" in diagnosis.text) == is_read


@pytest.mark.parametrize(("is_damaged", "base"), [(False, None), (True, "a.db")])
def test_named_snapshot_is_one_more_candidate(is_damaged, base):
    copy = replace(ORIGINAL, is_damaged=is_damaged)
    diagnosis = wiped(copy, snapshot="a.db", readings={"master-1:/old": data(a=1, b=2), "a.db": data(a=1)})
    assert diagnosis.next_step is None
    assert [step.options["snapshot"] for _, step in diagnosis.choices] == [base, "a.db"]


def test_plan_warns_of_the_other_history_only():
    diagnosis = wiped(ORIGINAL, ATTEMPT, snapshot="salvaged.db")
    assert list(unused_copies(diagnosis.state, "master-1:/first")) == ["master-1:/old"]


def test_last_copy_is_offered_before_a_join():
    diagnosis = diagnose(restored_and_reset())
    assert diagnosis.next_step is None
    assert [step.command for _, step in diagnosis.choices] == ["restore", "join"]


def test_copy_from_a_restore_long_ago_is_only_named():
    long_ago_s = NOW_S - 5 * DAY_S
    diagnosis = diagnose(restored_and_reset(replace(ORIGINAL, written_s=long_ago_s), long_ago_s))
    assert diagnosis.next_step.command == "join"
    assert not diagnosis.choices
    assert "master-1:/old" in diagnosis.text


def test_wal_of_a_damaged_copy_continues_a_backup():
    step = wiped(replace(ORIGINAL, is_damaged=True, wal_first_index=1), backups={"a.db": BACKUP}).next_step
    assert step.options["from_"] == "master-1:/old"
    assert step.options["snapshot"] == "a.db"


def test_wal_that_needs_a_later_backup_is_reported():
    diagnosis = wiped(replace(ORIGINAL, is_damaged=True, wal_first_index=10**12), backups={"a.db": BACKUP})
    assert "master-1:/old is damaged, but has a WAL" in diagnosis.text
    assert diagnosis.next_step is None


@pytest.mark.parametrize("is_damaged", [True, False])
def test_unread_original_is_offered_after_the_trace_of_the_restore_is_purged(is_damaged):
    copies = (replace(ORIGINAL, is_damaged=is_damaged), replace(ATTEMPT, restored_s=0))
    assert len(wiped(*copies, readings={"master-1:/first": data(a=1)}).choices) == 2


def test_original_may_have_deleted_the_last_write_of_the_snapshot():
    diagnosis = wiped(ORIGINAL, ATTEMPT, readings={"master-1:/old": data(a=1), "master-1:/first": data(a=1, x=2)})
    assert len(diagnosis.choices) == 2


def test_old_backup_is_advised_only_after_a_question():
    diagnosis = wiped(backups={"a.db": replace(BACKUP, taken_at_s=NOW_S - 100 * DAY_S)})
    assert "a.db is 100 days old" in diagnosis.text
    assert diagnosis.next_step.command == "find ~"
    assert dict(diagnosis.choices)["if there is nothing newer"].options["snapshot"] == "a.db"


def test_member_on_localhost_gets_its_peer_url_before_a_join():
    found = observe(World(("forced", "empty", "empty"), frozenset()))
    first = found.facts["master-1"]
    live = replace(first.member.live, members={"etcd0": ("http://localhost:2380",)})
    found = replace(found, facts={**found.facts, "master-1": altered(first, live=live)})
    assert "member update" in diagnose(found).verdict.cause.commands[0]
    assert "member update" in check_join(found.membership, "master-2", aided=False)[0].remedy


def test_findings_are_shown_without_advice_of_their_own():
    diagnosis = diagnose(observe(World(("well", "well", "unexplained"), frozenset())))
    findings = [warn(name, "master-3", "what", "remedy") for name in (Check.DATA_VOLUME, Check.SELINUX)]
    result = CheckResult(findings, ["master-3"], diagnosis)
    assert [finding.remedy for finding in result.further_findings] == ["", "remedy"]
    assert list(result.document().findings) == findings


@pytest.mark.parametrize(("age_s", "is_lost"), [(900, True), (100, False)])
def test_damaged_copy_shows_an_empty_start_only_if_it_is_older_than_the_cluster(age_s, is_lost):
    found = observe(World(("well",), frozenset({"emptied"})))
    copy = replace(ORIGINAL, is_damaged=True, written_s=NOW_S - age_s)
    earlier = {"master-1": EarlierData(created_s=NOW_S - 50, copies=(copy,))}
    assert bool(diagnose(replace(found, earlier=earlier)).state.loss) == is_lost


def test_original_that_was_once_restored_itself_precedes_the_attempt():
    diagnosis = wiped(replace(ORIGINAL, restored_s=ORIGINAL.created_s), ATTEMPT, backups={"a.db": BACKUP})
    assert "copy 2 precedes the restore" in diagnosis.text


@pytest.mark.parametrize("outage", [wiped, emptied])
@pytest.mark.parametrize(("days", "since_a_restore"), [(1, {}), (200, {}), (200, {"other": 40})])
@pytest.mark.parametrize("is_named", [True, False])
def test_copy_from_an_upgrade_does_not_compete_with_a_later_snapshot(outage, days, since_a_restore, is_named):
    copied_s = NOW_S - days * DAY_S
    copy = DataCopy(UPGRADE, copied_s, True, created_s=copied_s)
    snapshot = dated(7000, 9000, kept=1, overwritten=8000, new=8001, **since_a_restore)
    readings = {f"master-1:{UPGRADE}": dated(days * DAY_S, 50, kept=1, overwritten=2, deleted=3), "a.db": snapshot}
    source = {"snapshot": "a.db", "snapshot_facts": snapshot.facts} if is_named else {"backups": {"a.db": BACKUP}}
    diagnosis = outage(copy, readings=readings, **source)
    assert diagnosis.next_step.options["snapshot"] == "a.db"
    assert not diagnosis.choices


@pytest.mark.parametrize(
    "snapshot",
    [
        pytest.param(dated(100, 9000, kept=1, other=40), id="revisions used again"),
        pytest.param(dated(100, 10**9 + 50, kept=1), id="revision bump"),
        pytest.param(dated(100, 40, kept=1), id="lower revision"),
        pytest.param(dated(100, 9000, kept=1, other=8000), id="no trace"),
    ],
)
def test_later_snapshot_of_a_restored_cluster_does_not_hide_the_original(snapshot):
    readings = {"master-1:/old": dated(900, 50, kept=1, lost=2), "a.db": snapshot}
    diagnosis = wiped(ORIGINAL, snapshot="a.db", snapshot_facts=snapshot.facts, readings=readings)
    assert chosen(diagnosis) == ["master-1:/old", "a.db"]


@pytest.mark.parametrize(
    ("directory", "later", "is_offered"),
    [("/cp", {}, True), ("/cp", {"own": 8000}, False), (UPGRADE, {}, False), (UPGRADE, {"own": 1}, True)],
)
def test_plain_copy_is_an_ancestor_only_if_the_snapshot_has_overwritten_its_writes(directory, later, is_offered):
    copy = DataCopy(directory, NOW_S - 9000, True, created_s=NOW_S - 9000)
    snapshot = dated(100, 9000, kept=2, **later)
    readings = {f"master-1:{directory}": dated(9000, 50, kept=2, own=40), "a.db": snapshot}
    assert bool(wiped(copy, snapshot="a.db", snapshot_facts=snapshot.facts, readings=readings).choices) == is_offered


def test_data_without_changes_of_its_own_is_offered_last():
    readings = {"master-1:/old": data(a=1, b=2), "master-1:/first": data(a=1)}
    diagnosis = wiped(ORIGINAL, replace(ATTEMPT, restored_s=0), readings=readings)
    assert chosen(diagnosis) == ["master-1:/old", "master-1:/first"]


@pytest.mark.parametrize("outage", [wiped, emptied])
@pytest.mark.parametrize("has_older", [True, False])
@pytest.mark.parametrize("newest", ["master-1:/old", "cron.db"])
def test_newest_data_in_doubt_is_a_choice_and_older_data_is_not_advised(outage, has_older, newest):
    backups = {"older.db": replace(BACKUP, taken_at_s=NOW_S - 2 * DAY_S)} if has_older else {}
    if newest == "cron.db":
        diagnosis = outage(backups=backups | {newest: BACKUP}, backup_doubts={newest: OTHER_WRITER})
    else:
        diagnosis = outage(ORIGINAL, untrusted=["/old"], backups=backups)
    assert diagnosis.next_step is None
    assert chosen(diagnosis) == ([newest, "older.db"] if has_older else [newest])
    assert diagnosis.choices[0][0].endswith("if you trust it")
    assert f"{newest}: {OTHER_WRITER}" in diagnosis.text


@pytest.mark.parametrize("age_s", [7000, 9000])
def test_data_in_doubt_that_is_no_newer_leaves_the_advice_alone(age_s):
    backups = {"cron.db": replace(BACKUP, taken_at_s=NOW_S - age_s), "a.db": BACKUP}
    assert wiped(backups=backups, backup_doubts={"cron.db": OTHER_WRITER}).next_step.options["snapshot"] == "a.db"


def test_directory_in_doubt_is_not_moved_back():
    diagnosis = wiped(ORIGINAL, untrusted=["/old"], facts={"master-1": WIPED["master-1"]})
    assert diagnosis.next_step is None
    assert chosen(diagnosis)[0] == "master-1:/old"


@pytest.mark.parametrize("is_ours", [True, None])
def test_empty_masters_are_not_rebuilt_from_data_in_doubt(is_ours):
    found = observe(World(("empty",), frozenset()))
    backups = {"cron.db": replace(BACKUP, is_ours=is_ours)}
    diagnosis = diagnose(replace(found, backups=backups, backup_doubts={"cron.db": OTHER_WRITER}))
    assert diagnosis.next_step is None or "snapshot" not in diagnosis.next_step.options
    assert dict(diagnosis.choices)["if you trust it"].options["snapshot"] == "cron.db"


def test_empty_masters_are_also_offered_the_newest_trusted_backup():
    backups = {"cron.db": BACKUP, "good.db": replace(BACKUP, taken_at_s=NOW_S - DAY_S)}
    found = replace(observe(World(("empty",), frozenset())), backups=backups, backup_doubts={"cron.db": OTHER_WRITER})
    assert chosen(diagnose(found)) == ["cron.db", "good.db"]


def test_old_backup_in_doubt_does_not_hide_a_newer_unconfirmed_one():
    backups = {"cron.db": replace(BACKUP, taken_at_s=NOW_S - 100 * DAY_S), "new.db": replace(BACKUP, is_ours=None)}
    assert wiped(backups=backups, backup_doubts={"cron.db": OTHER_WRITER}).next_step.options["snapshot"] == "new.db"


def test_named_snapshot_is_not_in_doubt():
    diagnosis = wiped(snapshot="cron.db", backups={"cron.db": BACKUP}, backup_doubts={"cron.db": OTHER_WRITER})
    assert diagnosis.next_step.options["snapshot"] == "cron.db"


def test_old_copies_are_not_offered_when_etcd_fails_for_an_unknown_reason():
    assert not diagnose(observe(World(("unexplained",), frozenset()))).candidates
