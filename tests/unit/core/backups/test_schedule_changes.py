"""What `backup schedule` refuses and runs, given the schedule that is installed."""

import json
import lzma
import random
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from harness.next_steps import choices_of, render_after
from orchestrator.core.backups.cluster_schedule import find_missing_schedule, installed_settings
from orchestrator.core.backups.first_jobs import choose_first_jobs
from orchestrator.core.backups.installed import read_format, read_settings, suggest_renewal
from orchestrator.core.backups.schedule_losses import check_omissions, refuse_unsafe_upload, suggest_keeping
from orchestrator.core.backups.schedule_room import BackupDisk, check_room, estimate_backup_bytes, suggest_fewer
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import ScheduleSettings, scheduled_jobs, timer_period
from orchestrator.core.checks import blockers
from orchestrator.core.hosts.host_facts import LiveMember
from orchestrator.errors import RefusedError
from tests.support import builders
from tests.unit.core.backups.sample_schedule import DIRECTORY, ON_ONE, schedule_files

INVENTORY = builders.inventory()
OLD_SCHEDULES = json.loads(lzma.decompress((Path(__file__).parent / "recorded/old-schedules.json.xz").read_bytes()))
"""Two schedules in each of the formats 1 to 5, with every option, as the last release of that format renders them."""
GIB = 1 << 30
UPLOAD = "--upload 'store $NAME'"


def parse(options):
    """Return the settings and the names of the options, as `cli/backup.py` does."""
    typed = choices_of(f"backup schedule -i c.yml {options}").options

    def value(name, default=""):
        return typed.get(name, (default,))[0]

    days = int(value("keep_days", 0)) or None
    settings = ScheduleSettings(
        period_s=timer_period(value("every", "6h")),
        master_count=int(value("on", 2)),
        directory=value("folder", DIRECTORY),
        keep=int(value("keep", 0 if days else 28)) or None,
        keep_days=days,
        encrypt_to=typed.get("encrypt_to", ()),
        verify_s=timer_period(value("verify"), weekly=True) if "verify" in typed else 0,
        wal="wal" in typed,
        upload=value("upload"),
        with_secrets="with_secrets" in typed,
    )
    return settings, set(typed)


def losses(installed, options):
    return [finding.name for finding in check_omissions(installed, *parse(options))]


@pytest.mark.parametrize(
    ("installed", "options", "lost"),
    [
        ("--keep 100", "--every 1h", "retention"),
        ("--keep-days 90", "", "retention"),
        ("--keep 100 --keep-days 3", "--every 1h", "retention"),
        ("--keep 100 --keep-days 3", "", ""),
        ("--keep 28 --keep-days 90", "", ""),
        ("--keep 10", "--every 1h", ""),
        ("--keep 100", "--keep 5", ""),
        ("--keep 100", "--keep-days 7", ""),
        (f"--encrypt-to age1a {UPLOAD}", "--upload 'other $NAME'", "encryption"),
        (f"--encrypt-to age1a {UPLOAD}", f"{UPLOAD} --unencrypted", "encryption"),
        (f"--encrypt-to age1a {UPLOAD}", "--encrypt-to age1b", "upload"),
        ("--wal --verify 1d --on 3 --folder /a", "", ""),
    ],
)
def test_only_an_omission_that_loses_data_is_refused(installed, options, lost):
    assert losses(parse(installed)[0], options) == [f"schedule-{name}" for name in lost.split()]


@pytest.mark.parametrize(("stored_count", "is_refused"), [(28, False), (29, True)])
@pytest.mark.parametrize("keep", ["", "--keep 100"])
def test_backups_from_an_earlier_period_count(keep, stored_count, is_refused):
    installed, _ = parse(f"--every 1d --keep-days 7 {keep}")
    disk = BackupDisk("/dev/a", 100 * GIB, 50 * GIB, 0, GIB, stored_count)
    assert any(check_omissions(installed, *parse("--every 1d"), [disk])) == is_refused


@pytest.mark.parametrize(
    ("before", "options", "free_gib", "is_refused"),
    [
        ("--keep 100 --keep-days 90", "--keep-days 90", 12, True),
        ("--keep 100", "--keep-days 30", 12, True),
        ("--keep 100 --keep-days 90", "--keep-days 90", 15.5, True),  # the next backups will use the rest
        ("--keep 100 --keep-days 90", "--keep-days 90", 20, False),
        ("--keep 100 --keep-days 90", "--keep 50 --keep-days 90", 12, False),
        ("--keep 28 --keep-days 90", "--keep-days 90", 12, False),
        ("--keep-days 90", "--keep-days 90", 12, False),
    ],
)
def test_keep_is_not_dropped_on_a_full_disk(before, options, free_gib, is_refused):
    installed, _ = parse(before)
    disks = [BackupDisk("nas:/etcd", 100 * GIB, int(free_gib * GIB), 30 * GIB, GIB // 2, 61)]
    names = [finding.name for finding in check_omissions(installed, *parse(options), disks)]
    assert names == (["schedule-retention"] if is_refused else [])
    if is_refused:
        step = suggest_keeping("prod-1", installed, *parse(options), (), disks)
        kept, typed = parse(render_after(f"backup schedule -i c.yml {options}")(step).partition("c.yml")[2])
        assert (kept.keep, kept.keep_days) == (100, parse(options)[0].keep_days)
        assert not list(check_omissions(installed, kept, typed, disks))
        assert not blockers(tuple(check_room(installed, kept, {"master-1": disks[0]})))


def generate_options(choose):
    encrypted = choose(
        ["", "--verify 1d", "--encrypt-to age1a --encrypt-to age1b", "--encrypt-to age1c --with-secrets"]
    )
    upload = choose(["", UPLOAD, "--upload 'other $NAME'"])
    if upload and "--encrypt-to" not in encrypted:
        upload += " --unencrypted"
    retention = choose(["", "--keep 5", "--keep 100", "--keep-days 90", "--keep 100 --keep-days 60"])
    return " ".join((choose(["", "--every 1h"]), choose(["", "--wal"]), encrypted, upload, retention))


def test_the_command_of_a_refusal_is_accepted_and_keeps_what_was_typed():
    choose = random.Random(0).choice
    refusals = 0
    for _ in range(80):
        before, options = generate_options(choose), generate_options(choose)
        installed, _ = parse(before)
        assert not losses(installed, before)
        if not losses(installed, options):
            continue
        refusals += 1
        wanted, typed = parse(options)
        step = suggest_keeping("prod-1", installed, wanted, typed, ())
        suggested = render_after(f"backup schedule -i c.yml {options}")(step).partition("c.yml")[2]
        kept, names = parse(suggested)
        assert not losses(installed, suggested), suggested
        refuse_unsafe_upload(installed, kept, unencrypted="unencrypted" in names)
        assert not (kept.encrypt_to and {"verify", "unencrypted"} & names), suggested
        assert kept.encrypt_to or not kept.with_secrets
        assert typed - {"verify", "unencrypted"} <= names
        assert kept.upload == (wanted.upload or installed.upload)
        retention = wanted if {"keep", "keep_days"} & typed else installed
        assert (kept.keep, kept.keep_days) == (retention.keep, retention.keep_days)
    assert refusals > 20


def test_accepted_loss_is_not_undone():
    installed, _ = parse(f"--keep 100 --encrypt-to age1a {UPLOAD}")
    step = suggest_keeping("prod-1", installed, *parse(""), ["schedule-retention", "schedule-upload"])
    assert render_after("backup schedule -i c.yml")(step).endswith("c.yml --every 6h --on 2 --encrypt-to age1a")


@pytest.mark.parametrize("installed", [None, "", "--upload 'other $NAME'", f"--encrypt-to age1a {UPLOAD}"])
def test_new_upload_needs_a_key_or_consent(installed):
    before = None if installed is None else parse(installed)[0]
    with pytest.raises(RefusedError, match=r"--encrypt-to.*--unencrypted"):
        refuse_unsafe_upload(before, parse(UPLOAD)[0], unencrypted=False)
    refuse_unsafe_upload(before, parse(UPLOAD)[0], unencrypted=True)
    refuse_unsafe_upload(before, parse(f"--encrypt-to age1a {UPLOAD}")[0], unencrypted=False)


@pytest.mark.parametrize(
    ("installed", "options", "free_gib", "device", "severity"),
    [
        (None, "", 50, "/dev/a", None),
        (None, "--keep-days 8", 50, "/dev/a", None),
        (None, "--keep-days 9", 50, "/dev/a", "block"),
        (None, "--keep-days 90 --keep 30", 50, "/dev/a", None),
        (None, "--keep 20", 50, "nas:/etcd", "block"),
        (None, "", 40, "/dev/a", "block"),
        (None, "--keep 5", 10, "/dev/a", "warn"),
        (None, "", 10, "/dev/a", "block"),
        ("--keep 100", "--keep 100", 50, "/dev/a", "warn"),
        ("--keep 100", "--keep 101", 50, "/dev/a", "block"),
        ("--keep 100", "--keep 100 --folder /b", 50, "/dev/a", "block"),
        ("--keep 28 --keep-days 90", "--keep-days 90", 50, "/dev/a", "warn"),
    ],
)
def test_retention_must_leave_room(installed, options, free_gib, device, severity):
    disks = dict.fromkeys(("master-1", "master-2"), BackupDisk(device, 100 * GIB, free_gib * GIB, 0, GIB))
    findings = check_room(installed and parse(installed)[0], parse(options)[0], disks)
    assert [finding.severity for finding in findings] == ([severity] * 2 if severity else [])
    if severity == "block" and (step := suggest_fewer(disks)):
        fewer = render_after(f"backup schedule -i c.yml {options}")(step).partition("c.yml")[2]
        assert not list(check_room(None, parse(fewer)[0], disks))


@pytest.mark.parametrize(("reported", "expected"), [((3, 5), 5), ((0, 0), 17), ((), 17)])
def test_backup_is_as_large_as_the_database_and_not_its_file(reported, expected):
    down = builders.masters()["master-1"]
    down = replace(down, volume=replace(down.volume, database_bytes=17))
    members = [LiveMember("3.5.16", "1", {}, 1, has_quorum=True, snapshot_bytes=size) for size in reported]
    hosts = [down, *(builders.altered(down, live=live) for live in members)]
    assert estimate_backup_bytes(hosts) == expected


def test_unknown_room_is_a_warning():
    (finding,) = check_room(None, ON_ONE, {"master-1": None})
    assert (finding.severity, finding.checked) == ("warn", False)


def jobs_of(settings):
    return scheduled_jobs(INVENTORY.masters[0], "prod-1", schedule_files(settings)["master-1"])


@pytest.mark.parametrize(
    ("installed", "options", "jobs"),
    [
        (f"--wal {UPLOAD}", f"--wal {UPLOAD} --every 1h --keep 5", ""),
        (f"--wal {UPLOAD}", "", ""),
        ("", "--verify 1d", "verify"),
        ("", "--wal", "backup wal"),
        ("", "--folder /b", "backup"),
        (UPLOAD, "--upload 'other $NAME'", "backup upload"),
        (UPLOAD, f"{UPLOAD} --encrypt-to age1a", "backup upload"),
        (f"{UPLOAD} --encrypt-to age1a", f"{UPLOAD} --encrypt-to age1a --with-secrets", "secrets upload"),
    ],
)
def test_only_what_is_new_runs_at_once(installed, options, jobs):
    before, after = parse(installed)[0], parse(options)[0]
    assert choose_first_jobs(before, after, jobs_of(before), jobs_of(after)) == tuple(jobs.split())


def reported(files_by_host):
    return {
        host: MasterSchedule(host, files, directory=DIRECTORY if any("/backup-" in path for path in files) else "")
        for host, files in files_by_host.items()
    }


@pytest.mark.parametrize("old", OLD_SCHEDULES, ids=lambda old: f"format {old['format']}")
def test_every_format_is_migrated_and_renewed_without_a_refusal_or_a_backup(old):
    expected = ScheduleSettings(**old["settings"] | {"encrypt_to": tuple(old["settings"]["encrypt_to"])})
    files = old["files"]["master-1"]
    assert read_format(files) <= old["format"]  # before format 5, a script states only the format that it needs
    installed = installed_settings(INVENTORY, reported(old["files"]))
    assert installed == expected
    assert read_settings(schedule_files(installed)["master-1"]) == expected

    renewal = render_after()(suggest_renewal("prod-1", installed))
    assert not losses(installed, shlex.join(shlex.split(renewal)[5:]))
    refuse_unsafe_upload(installed, expected, unencrypted=False)
    before = scheduled_jobs(INVENTORY.masters[0], "prod-1", files)
    assert choose_first_jobs(read_settings(files), expected, before, jobs_of(expected)) == ()


@pytest.mark.parametrize(
    "upload", ['age -r age1own <"$FILE" | store "$NAME"', 'age -r age1own -o /a/"$NAME" "$FILE"', "put $((now % 7))"]
)
def test_upload_command_is_not_read_as_other_settings(upload):
    for old in OLD_SCHEDULES:
        if not old["settings"].get("upload"):
            continue
        files = old["files"]["master-1"]
        line = f"upload_command={shlex.quote(upload)}"
        changed = {path: re.sub("(?m)^upload_command=.*", line, text) for path, text in reversed(files.items())}
        assert read_settings(changed) == replace(read_settings(files), upload=upload)


@pytest.mark.parametrize("copy", ["", "{", '{"format":6,"settings":{}}', "older"])
def test_script_has_precedence_over_the_copy_of_the_settings(copy):
    files = dict(schedule_files(replace(ON_ONE, keep=100))["master-1"])
    (path,) = (path for path in files if path.endswith(".json"))
    files[path] = schedule_files()["master-1"][path] if copy == "older" else copy
    assert read_settings(files).keep == 100
    assert read_settings({path: files[path]}) == (ON_ONE if copy == "older" else None)


@pytest.mark.parametrize(
    ("count", "emptied", "unread", "lacking"),
    [(2, "", "", ""), (2, "3", "", ""), (2, "2", "", "2"), (1, "1", "", "1"), (2, "", "1", ""), (3, "2", "1", "2")],
)
def test_replaced_master_lacks_the_schedule(count, emptied, unread, lacking):
    settings = replace(ON_ONE, master_count=count, keep=100)
    files = {host: {} if host[-1] in emptied else texts for host, texts in schedule_files(settings).items()}
    missing = find_missing_schedule(
        INVENTORY, reported({h: texts for h, texts in files.items() if h[-1] not in unread})
    )
    assert (missing.hosts if missing else ()) == tuple(f"master-{number}" for number in lacking)
    assert not missing or missing.step == suggest_renewal("prod-1", settings)


def test_rebuilt_masters_have_only_the_settings_from_their_archives():
    settings = replace(ON_ONE, encrypt_to=("age1a",), with_secrets=True)
    missing = find_missing_schedule(INVENTORY, reported(dict.fromkeys(builders.masters(), only_settings(settings))))
    assert missing.hosts == tuple(builders.masters())
    assert missing.step == suggest_renewal("prod-1", settings)


def only_settings(settings):
    return {path: text for path, text in schedule_files(settings)["master-1"].items() if path.endswith(".json")}
