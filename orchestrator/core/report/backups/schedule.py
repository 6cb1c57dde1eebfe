"""The preview of `backup schedule`: what will run, when and where, and what changes."""

from collections.abc import Collection, Iterator, Mapping

from orchestrator.core.backups.installed import read_settings
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import (
    DEFAULT_KEEP,
    FREE_DISK_PERCENT,
    ScheduleSettings,
    backup_offsets,
    on_failure_unit,
    scheduled_jobs,
)
from orchestrator.core.backups.wal_archive import ARCHIVE_PERIOD_S
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.report.findings import group_hosts_by_message
from orchestrator.core.report.output import Lines
from orchestrator.core.text import format_duration, pluralize
from orchestrator.core.times import DAY_S, HOUR_S, WEEK_S

_MAX_TIMES = 4
_JOB_NAMES = {
    "backup": "backups",
    "verify": "test restores",
    "wal": "WAL archiving",
    "secrets": "saving certificates and keys",
    "upload": "uploads",
}


def schedule_lines(
    inventory: Inventory,
    settings: ScheduleSettings | None,
    installed: Mapping[str, MasterSchedule],
    changing: Mapping[str, Mapping[str, str]],
    first_jobs: Collection[str] = (),
) -> Lines:
    """Describe a schedule, or its removal if ``settings`` is None.

    ``changing`` has the new files of each master that changes. ``first_jobs`` are the hosts that run jobs at once.
    """
    lines = [("cluster", inventory.cluster)]
    if settings:
        lines += _backup_lines(inventory, settings)
        lines += _other_job_lines(inventory.cluster, settings)
    if not changing:
        reason = "the schedule is already in place" if settings else "no master has a schedule"
        return (*lines, ("result", f"nothing to change: {reason}"))

    hosts_to_change = [host for host in inventory.hosts_to_stop if host.name in changing]
    # A host without jobs only keeps a copy of the settings. That is worth a line only if nothing else changes.
    with_jobs = []
    for host in hosts_to_change:
        had_jobs = installed[host.name].has_jobs
        if had_jobs or scheduled_jobs(host, inventory.cluster, changing[host.name]):
            with_jobs.append(host)
    changes = [
        (host.name, _describe_change(host, inventory.cluster, installed[host.name], changing[host.name]))
        for host in with_jobs or hosts_to_change
    ]
    for number, (change, hosts) in enumerate(group_hosts_by_message(changes).items()):
        lines.append(("" if number else "changes", f"{', '.join(hosts)}: {change}"))
    if first_jobs:
        lines.append(("then", f"{', '.join(first_jobs)}: run the new jobs once, unless etcd is down or empty"))
    return tuple(lines)


def _backup_lines(inventory: Inventory, settings: ScheduleSettings) -> Iterator[tuple[str, str]]:
    yield "backups", f"{_every(settings.period_s)}, by a systemd timer, in each master's local time"
    for host, offset_s in backup_offsets(inventory, settings).items():
        yield "", f"{host} at {_times_of_day(settings.period_s, offset_s)}"
    yield "stored in", f"{settings.directory} on the master that takes them"
    yield "kept", _describe_retention(settings)
    if settings.encrypt_to:
        yield "encrypted", f"for {', '.join(settings.encrypt_to)}"
    else:
        yield "encrypted", "no (see --encrypt-to)"
    if settings.with_secrets:
        hosts = ", ".join(host.name for host in inventory.hosts_to_stop)
        yield "secrets", f"certificates and keys of {hosts}, whenever they change"
    else:
        yield "secrets", "not saved, so the masters cannot be rebuilt (see --with-secrets)"


def _other_job_lines(cluster: str, settings: ScheduleSettings) -> Iterator[tuple[str, str]]:
    if settings.wal:
        yield "WAL", f"finished segments are archived beside the backups {_every(ARCHIVE_PERIOD_S)}"
    else:
        yield "WAL", "not archived (see --wal)"
    if settings.verify_s:
        yield "tested", f"{_every(settings.verify_s)}, by a test restore of each master's newest backup"
    elif settings.encrypt_to:
        yield "tested", "never: the masters cannot decrypt the backups (see `rehearse --identity`)"
    else:
        yield "tested", "never (see --verify)"
    if settings.upload:
        yield "copied", f"{_every(ARCHIVE_PERIOD_S)}, each new file, with `{settings.upload}`"
    else:
        yield "copied", "no (see --upload)"
    if settings.on_failure:
        yield "on failure", f"systemd starts {on_failure_unit(settings.on_failure, cluster)}"


def _every(period_s: int) -> str:
    names = {DAY_S: "day", WEEK_S: "week"}
    return f"every {names.get(period_s, format_duration(period_s))}"


def _times_of_day(period_s: int, offset_s: int) -> str:
    moments_s = range(offset_s, DAY_S, period_s)
    seconds = f":{offset_s % 60:02}" if offset_s % 60 else ""  # a period is a whole number of minutes
    times = ", ".join(f"{at_s // HOUR_S:02}:{at_s // 60 % 60:02}{seconds}" for at_s in moments_s[:_MAX_TIMES])
    return f"{times} and so on" if len(moments_s) > _MAX_TIMES else times


def _describe_retention(settings: ScheduleSettings) -> str:
    kept = "all backups" if settings.keep is None else f"the newest {settings.keep:,} on each master"
    if settings.keep_days is None:
        return kept
    text = f"{kept}, for at most {pluralize(settings.keep_days, 'day')}; the newest backup is always kept"
    if settings.keep is None:
        text += f"; with under {FREE_DISK_PERCENT}% of the disk free, as few as {DEFAULT_KEEP}"
    return text


def _ending_options(old: ScheduleSettings, new: ScheduleSettings) -> Iterator[str]:
    if old.encrypt_to and not new.encrypt_to:
        yield "encryption"
    elif dropped_keys := set(old.encrypt_to) - set(new.encrypt_to):
        yield f"encryption for {' '.join(sorted(dropped_keys))}"
    options = {
        "starting {} after a failure": (old.on_failure, new.on_failure),
        "using --keep {}": (old.keep, new.keep),
        "using --keep-days {}": (old.keep_days, new.keep_days),
        "using {}": (old.directory, new.directory),
    }
    for text, (before, after) in options.items():
        if before and before != after:
            yield text.format(before)
    if old.upload and new.upload and old.upload != new.upload:
        yield "uploads with the installed command"


def _describe_change(host: Host, cluster: str, installed: MasterSchedule, files: Mapping[str, str]) -> str:
    remaining = scheduled_jobs(host, cluster, files)
    if not installed.has_jobs:
        return "install this schedule" if remaining else "update the copy of the settings"
    if dict(installed.files) == files:
        return "start the timers, which are not running"
    ending = [_JOB_NAMES[job] for job in scheduled_jobs(host, cluster, installed.files) if job not in remaining]
    settings = read_settings(files)
    if remaining and installed.settings and settings:
        ending += _ending_options(installed.settings, settings)
    effect = f", which STOPS {', '.join(ending)}" if ending else ""
    if remaining:
        return f"replace the installed schedule and all its options{effect}"
    return f"remove the schedule{effect}; existing backups stay in {installed.directory or 'their directory'}"
