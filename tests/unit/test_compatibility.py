"""The two promises of docs/compatibility.md."""

import hashlib
import json
import re

import pytest

from orchestrator import __version__
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.runs.journal import FileJournal, read_journal
from orchestrator.app.restore.saved_plan import read_plan
from orchestrator.core.backups.catalog import (
    describe_stored_backup,
    newer_faulty_backups,
    newest_good_backup,
    read_backup_metadata,
)
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.hosts.parse_host import parse_run_lock
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import PLAN_FORMAT, parse_plan
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.trust import foreign_parts
from orchestrator.core.report.plan.applications import release_lines
from orchestrator.core.report.plan.overview import old_data_paths
from orchestrator.core.report.runs.stored_report import make_report
from orchestrator.core.runs.lock_out import can_lock_out
from orchestrator.core.runs.parked_pods import PARKED_SCRIPT
from orchestrator.core.runs.past import ObservedRun, past_runs
from orchestrator.core.scripts import host_calls
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.etcd.versions import is_newer
from orchestrator.formats import FormatError, NewerFormatError
from orchestrator.frozen import canonical_text
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.releases import FOLDER, RELEASES, written_by
from tools import release as this_build

UPGRADE = "written by a newer release; upgrade"
each_release = pytest.mark.parametrize("release", RELEASES)


def changed(release, name, **keys):
    return json.dumps(json.loads(written_by(release, name)) | keys).encode()


def test_upgrade_notes_name_whatever_the_last_release_had_and_this_one_lacks():
    released = this_build.released_surface()
    offered = this_build.surface()
    notes = this_build.upgrade_notes(this_build.CHANGELOG.read_text())
    unannounced = released - offered - this_build.announced_removals(released, offered, notes)
    assert sorted(unannounced) == [], "users' scripts depend on these: keep them, or name them in an upgrade note"


@pytest.mark.parametrize(
    ("removed", "enough", "not_enough"),
    [
        (["option orchestrator plan --at VALUE", "option orchestrator plan --at VALUE optional"], "`--at`", "`plan`"),
        (
            ["command orchestrator join", "option orchestrator join -q", "argument orchestrator join 1"],
            "`join`",
            "`-q`",
        ),
        (["argument orchestrator plan 1 optional"], "`plan FILE`", "plan"),
        (["json plan .cost object", "json plan .cost.rows[].name string"], "`.cost`", "`name`"),
        (["json plan .run null|string", "json plan .run.id string"], "`run` and `id`", "`run`"),
        (["key inventory .policies.volumes =pause"], "`volumes: pause`", "`policies.volumes`"),
        (["check quorum"], "`quorum`", "`quorum-lost`"),
        (["step api.wait"], "`api.wait`", "`api`"),
        (["metric backup_age gauge"], "`backup_age`", "`gauge`"),
        (["exit 20"], "exit code 20", "exit code 2"),
    ],
)
def test_removal_needs_a_note_with_its_name(removed, enough, not_enough):
    offered = {"command orchestrator plan", "json plan .run string", "key inventory .policies.volumes string"}
    released = offered | set(removed)
    assert this_build.announced_removals(released, offered, enough) == set(removed)
    assert this_build.announced_removals(released, offered, not_enough) != set(removed)


def test_only_the_newest_upgrade_notes_count():
    changelog = "# Changelog\n\n## 2\n\n### Fixed\n\na\n\n### Upgrade notes\n\nb\n\n## 1\n\n### Upgrade notes\n\nc\n"
    assert this_build.upgrade_notes(changelog).strip() == "b"
    assert this_build.last_release(changelog) == "1"


def test_changelog_begins_with_the_version_that_a_clone_installs():
    heading = rf"# Changelog\n\n## {re.escape(__version__)}( \(unreleased\))?\n"
    assert re.match(heading, this_build.CHANGELOG.read_text())


def test_later_releases_will_recognise_these_scripts():
    known = this_build.recorded((this_build.ROOT / "templates/released").iterdir())
    assert sorted(this_build.script_hashes() - known) == [], "run: make record-release"


@pytest.mark.parametrize("release", [release for release in RELEASES if release != "e244001"])
def test_released_run_can_be_resumed_without_a_journal(release):
    plan = parse_plan(written_by(release, "plan.json"))
    assert plan.can_run
    assert foreign_parts(plan, plan.inventory, builders.scripts()) == ()
    calls = [call for call in host_calls(plan.phases) if isinstance(call, Script)]
    assert {plan.command(call).script for call in calls} == set(plan.files.values())


@pytest.mark.parametrize(("commit", "number"), [("6645bc97", 12), ("9131d98a", 13)])
def test_older_plan_with_a_moved_disk_can_be_resumed(commit, number):
    """The lab has no disks, so these commits' planners wrote the plans for a made-up cluster."""
    text = written_by(commit, "moved-disk-plan.json")
    plan = parse_plan(text)
    assert (plan.format, plan.text) == (number, text)
    assert plan.can_run
    assert foreign_parts(plan, plan.inventory, builders.scripts()) == ()
    assert "kubectl create" in release_lines(plan, IN_RUNBOOK)[0][1]
    assert leave_out(plan, ["master-2"]).sha256 != plan.sha256


def test_every_listed_release_has_its_files_replayed():
    page = (this_build.ROOT / "docs/compatibility.md").read_text()
    listed = set(re.findall(r"(?m)^\| (0\.\d+\.\d+) \|", page))
    assert this_build.last_release(this_build.CHANGELOG.read_text()) in listed
    assert listed - set(RELEASES) == {"0.1.0"}  # its folders are named after its two commits


def test_older_plan_releases_its_pods_without_the_lock_out_that_its_script_lacks():
    plan = parse_plan(written_by("0.10.0", "plan.json"))
    older = plan.model_copy(update={"files": {PARKED_SCRIPT: "# values: port scheduler pods...\n"}})
    assert not can_lock_out(older, PARKED_SCRIPT)


@each_release
def test_plan_keeps_its_bytes_and_names_its_old_data(release):
    text = written_by(release, "plan.json").strip()
    plan = parse_plan(text)
    assert (plan.text, plan.sha256) == (text, hashlib.sha256(text).hexdigest())
    assert all(path.endswith(f".kr-{plan.run}") for path in old_data_paths(plan).values())
    assert (len(plan.members), len(old_data_paths(plan)), plan.had_quorum) == (3, 3, True)
    assert leave_out(plan, ["master-2"]).sha256 != plan.sha256


def with_snapshot_keys(release, name, **keys):
    document = json.loads(written_by(release, name))
    for part in ("snapshot", "copied_from"):
        if document.get(part):
            document[part] |= keys
    return canonical_text(document).encode()


@pytest.mark.parametrize(("parse", "name"), [(parse_plan, "plan.json"), (read_backup_metadata, "backup.json")])
def test_secret_keys_of_the_first_release_become_stored_with(parse, name):
    stored = parse(with_snapshot_keys("a8fcae3c", name, secret_keys=["aescbc key1"]))
    assert stored.snapshot.stored_with == {"secrets": ("aescbc key1",)}


def test_plan_of_format_17_keeps_its_hash_and_all_its_encryption_keys():
    """That commit's planner wrote the plan for a made-up cluster."""
    text = written_by("55bcb4a9", "encrypted-plan.json")
    plan = parse_plan(text)
    assert plan.format == 17
    assert plan.sha256 == hashlib.sha256(text).hexdigest()
    assert plan.snapshot.stored_with == {"secrets": ("aescbc key1", "identity"), "configmaps": ("aescbc key2",)}
    assert foreign_parts(plan, plan.inventory, builders.scripts()) == ()
    shorter = parse_plan(leave_out(plan, ["master-2"]).text)
    assert shorter.format == PLAN_FORMAT
    assert shorter.snapshot == plan.snapshot


def test_older_backup_metadata_keeps_all_its_encryption_keys():
    stored_with = {"secrets": ["aescbc key1", "identity"]}
    text = with_snapshot_keys("0.12.0", "backup.json", secret_keys=["aescbc key1"], stored_with=stored_with)
    assert read_backup_metadata(text).snapshot.stored_with == {"secrets": ("aescbc key1", "identity")}


@each_release
def test_inventory_and_backup_metadata_open(release):
    assert len(load_inventory(FOLDER / release / "inventory.yml").masters) == 3
    assert read_backup_metadata(written_by(release, "backup.json")).snapshot.live_keys > 0
    assert read_backup_metadata(written_by(release, "scheduled-backup.json")).file.size_bytes > 0


@each_release
def test_journal_opens_and_gives_a_report(release, tmp_path):
    (tmp_path / "journal.jsonl").write_bytes(written_by(release, "journal.jsonl"))
    events, plan = list(read_journal(tmp_path)), parse_plan(written_by(release, "plan.json"))
    assert {event["kind"] for event in events}.isdisjoint({"damaged", "unreadable"})
    assert events[0]["plan_sha256"] == plan.sha256
    report = make_report(plan, events, "2030-01-01T00:00:00Z", 1.9e9)
    assert report.outage_began_s
    assert "keep.copy" in {step.step for step in report.steps if step.ok}


@pytest.mark.parametrize(("parse", "name"), [(parse_plan, "plan.json"), (read_backup_metadata, "backup.json")])
def test_readers_check_the_number_and_ignore_new_keys(parse, name):
    assert parse(b"\xef\xbb\xbf" + changed("a8fcae3c", name, added_later=1)).format == 1
    with pytest.raises(NewerFormatError, match=UPGRADE):
        parse(changed("a8fcae3c", name, format=99))
    for number in (0, "1", None, True):
        with pytest.raises(FormatError, match="format number"):
            parse(changed("a8fcae3c", name, format=number))


def test_every_other_format_asks_for_an_upgrade(tmp_path):
    (tmp_path / "plan").write_bytes(changed("a8fcae3c", "plan.json", format=99))
    (tmp_path / "inventory").write_bytes(written_by("a8fcae3c", "inventory.yml").replace(b"format: 1", b"format: 2"))
    for read, name in ((read_plan, "plan"), (load_inventory, "inventory")):
        with pytest.raises(UsageError, match=UPGRADE):
            read(tmp_path / name)
    with pytest.raises(NewerFormatError):
        read_schedule("master-1", facts_text({"file:/backup-x.sh": "# format: 99\n"}))
    assert UPGRADE in parse_run_lock('{"format":2}', "1").laptop


def test_newer_attempt_in_a_journal_is_reported_and_skipped(tmp_path):
    journal = FileJournal(tmp_path, lambda: "2030-01-01T00:00:00Z")
    for kind, fields in (("attempt", {"format": 2}), ("step", {}), ("attempt", {"format": 1})):
        journal.write(kind, **fields)
    journal.close()
    unreadable, attempt = read_journal(tmp_path)
    assert (UPGRADE in unreadable["reason"], attempt["format"]) == (True, 1)


@pytest.mark.parametrize("metadata", [b"{", b'{"format": 2}', b'{"format": 1}', b""])
def test_newer_backup_is_never_passed_over_silently(metadata):
    text = written_by("a8fcae3c", "backup.json")
    size_bytes = read_backup_metadata(text).file.size_bytes
    older, newer = (
        describe_stored_backup("lab-20260101t000000z.db", size_bytes, text),
        describe_stored_backup("lab-20260102t000000z.db", 1, metadata),
    )
    if metadata:
        with pytest.raises(RefusedError, match=r"lab-20260102t000000z\.db in there is newer .* its metadata file is "):
            newest_good_backup((older, newer), "lab", "there", suggest_command("runs"), 2e9)
    else:
        assert newer_faulty_backups(
            (older, newer), newest_good_backup((older, newer), "lab", "there", suggest_command("runs"), 2e9)
        ) == (newer,)


def test_unreadable_later_run_takes_the_rollback_away():
    plan = builders.plan()
    (run,) = past_runs((ObservedRun(plan, {}),), ["earlier", "later"], by_time=["later", plan.run, "earlier"])
    assert run.superseded_by == ("later",)


def test_versions_compare_as_numbers():
    assert (is_newer("0.10.0", "0.2.0"), is_newer("0.2.0", "0.2.0"), is_newer("x", "0.2.0")) == (True, False, False)
