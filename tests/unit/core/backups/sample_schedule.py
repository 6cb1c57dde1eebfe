"""Sample states of a backup schedule, and the status that follows from them."""

from dataclasses import replace
from functools import cache

from harness.next_steps import render_after
from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.catalog import FileFingerprint, ScheduledBackupMetadata, StoredBackup, make_backup_name
from orchestrator.core.backups.rebuild_status import evaluate_rebuild
from orchestrator.core.backups.schedule_status import MasterSchedule, VerificationStatus
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.backups.uploads import UploadStatus
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.monitor.verdict import evaluate_backups
from orchestrator.core.report.backups.monitoring import nagios_result
from orchestrator.core.report.backups.status import ScheduleStatus
from orchestrator.core.text import format_utc
from orchestrator.distros import KUBLR
from tests.support import builders

HOUR = 3600
NOW_S = 100_000
DIRECTORY = "/var/backups/etcd-prod-1"
UID = "ours"
ON_ONE = ScheduleSettings(6 * HOUR, 1, DIRECTORY, keep=28)
VERIFIED = VerificationStatus(good_at_s=92_800, age_s=7200, name="prod-1-w", revision=7, last="good", overdue=False)
UPLOADED = UploadStatus(good_at_s=99_930, pending_files=0, last="good", failure="")


@cache
def schedule_files(settings=ON_ONE):
    tools = (RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1"),)
    facts = {name: builders.altered(facts, tools=tools) for name, facts in builders.masters().items()}
    paths = dict.fromkeys(facts, ("/etc/kubernetes",))
    return render_schedule_files(
        builders.inventory(), facts, KUBLR, builders.scripts(), read_templates(), settings, paths
    )


def backup(taken_s=96_400, host="master-1", size_bytes=5, **changes):
    values = {
        "etcd_version": "3.5.21",
        "cluster_id": "c",
        "shared_files": {},
        "encryption_keys": (),
        "kube_system_uid": UID,
    }
    metadata = ScheduledBackupMetadata(
        cluster="prod-1",
        taken_at_utc=format_utc(taken_s),
        host=host,
        member=host,
        snapshot=FileFingerprint(size_bytes=5, sha256=""),
        **values | changes,
    )
    name = make_backup_name("prod-1", metadata.taken_at_utc)
    return StoredBackup(name, taken_s, size_bytes == 5, f"{name}.db", size_bytes, metadata)


def master_schedule(host="master-1", **changes):
    """Return the schedule of one master, which does not know of others."""
    member = f"etcd{int(host[-1]) - 1}"
    files = {path: text.replace("etcd0", member) for path, text in schedule_files()["master-1"].items()}
    schedule = MasterSchedule(host, files, active=True, now_s=NOW_S, good_s=96_400, size_bytes=5, took_s=2)
    schedule = replace(schedule, name=backup().name, last="good", last_s=96_400, directory=DIRECTORY)
    return replace(schedule, **changes)


def serving(live=(), **changes):
    """Return the facts of healthy masters. ``live`` changes what their members report."""
    masters = builders.masters(quorum=True)
    member = replace(masters["master-1"].member.live, **{"kube_system_uid": UID} | dict(live))
    return {name: builders.altered(facts, **{"live": member} | changes) for name, facts in masters.items()}


def status_of(*schedules, backups=None, facts=None, unread=(), **changes):
    """Without ``backups``, each master has the one that its job has recorded."""
    by_host = {schedule.host: schedule for schedule in schedules}
    if backups is None:
        backups = [backup(schedule.good_s, schedule.host) for schedule in schedules if schedule.good_s]
    listings = {host: [each for each in backups if each.metadata.host == host] for host in by_host}
    facts = {host: each for host, each in (facts or serving()).items() if host not in dict(unread)}
    state = replace(BackupState(builders.inventory(), by_host, listings, facts, NOW_S, dict(unread)), **changes)
    rebuild = evaluate_rebuild(by_host, state.unread)
    return ScheduleStatus(state, evaluate_backups(state), rebuild, render=render_after("backup status -i c.yml"))


def nagios(status):
    return nagios_result(status, warn_after_s=2 * HOUR, critical_after_s=4 * HOUR)
