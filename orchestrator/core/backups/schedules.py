"""Scheduled backups: the times at which each master takes a backup, and the systemd units and scripts for the job."""

import difflib
import json
import math
import posixpath
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import lru_cache

lazy from jinja2 import DictLoader, Environment, StrictUndefined  # a restore only reads schedules

from orchestrator.core.backups.path_rules import CONFIGURATION_PATTERNS, FILE_KEYS, NEVER_SAVED
from orchestrator.core.backups.wal_archive import ARCHIVE_PERIOD_S
from orchestrator.core.hosts.distro import Distro, pod_of, unit_of
from orchestrator.core.hosts.etcd_tools import ToolLocation, best_tool
from orchestrator.core.hosts.flags import INPUT_FILE_FLAG_SUFFIXES
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.script_header import COMMAND_FIXES, COMPLETE_PATH, shell_assignments
from orchestrator.core.text import format_duration
from orchestrator.core.times import DAY_S, HOUR_S, WEEK_S, parse_period
from orchestrator.errors import RefusedError, UsageError
from orchestrator.frozen import canonical_text

DEFAULT_KEEP = 28
"""Without `--keep` and `--keep-days`. A full disk never reduces the backups to fewer."""
FREE_DISK_PERCENT = 15
"""Below this, kubelet evicts pods."""
_DEFAULT_MASTER_COUNT = 2
_UPLOAD_DELAY_S = 30  # after the archiver starts, which also starts the uploader once it has finished
_WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_JOBS = ("backup", "verify", "wal", "secrets", "upload")
_UNIT_SUFFIXES = ("timer", "service")
_UNIT_TYPES = ("service", "target", "socket", "timer", "path", "mount", "automount", "swap", "slice")
UNIT_TEMPLATE_PREFIX = "units/"
"""The directory of the schedule's templates."""
SCHEDULE_FORMAT = 7
"""The newest format version of a schedule's files and status files. A script that states no version has version 1.

Version 2 adds the WAL archiver, version 3 the uploader, and version 4 the secrets archives. In version 5, each master
has its own records and retention, and the schedule records its masters, its mount point and the holes in the WAL.
Version 6 stores its settings as JSON. Version 7 archives the open segment in pieces, and uploads the archive's markers.
"""
PIECES_FORMAT = 7
SETTINGS_FILE = "schedule.json"
"""The key of the settings' copy in ``schedule_file_paths``. `installed.read_settings` explains that copy."""


@dataclass(frozen=True, slots=True)
class ScheduleSettings:
    """The settings of a backup schedule.

    Attributes:
        period_s: The time between two backups on one master.
        master_count: How many masters take backups, or None for the default of at most two.
        keep: How many backups to keep, or None for no limit.
        keep_days: For how many days to keep backups, or None for no limit.
        on_failure: The systemd unit to start if a backup fails. It may be empty.
        encrypt_to: The public `age` keys for which backups are encrypted. If there are none, backups stay unencrypted.
        verify_s: The time between two verifications of a master's newest backup, or 0 for no verification.
        wal: Whether the masters that take backups also archive etcd's WAL.
        upload: The shell command that copies one file off the master, or an empty string.
        with_secrets: Whether every host of the control plane saves its configuration, certificates and keys.
    """

    period_s: int
    master_count: int | None
    directory: str
    keep: int | None = None
    keep_days: int | None = None
    on_failure: str = ""
    encrypt_to: tuple[str, ...] = ()
    verify_s: int = 0
    wal: bool = False
    upload: str = ""
    with_secrets: bool = False

    @property
    def age_options(self) -> tuple[str, ...]:
        return tuple(word for key in self.encrypt_to for word in ("-r", key))

    @property
    def uploads_plaintext(self) -> bool:
        return bool(self.upload) and not self.encrypt_to


def format_settings(settings: ScheduleSettings) -> str:
    """Return one line of JSON. A host deletes only files that begin with "Written by orchestrator"."""
    comment = "Written by orchestrator: the options of `backup schedule`."
    return canonical_text({"comment": comment, "format": SCHEDULE_FORMAT, "settings": asdict(settings)})


def timer_period(text: str, *, weekly: bool = False) -> int:
    """Parse a period into seconds. Raises UsageError unless a timer can repeat evenly at that period."""
    seconds = parse_period(text)
    possible = [period_s for period_s in range(60, DAY_S + 1, 60) if not DAY_S % period_s]
    if seconds in possible or (weekly and seconds == WEEK_S):
        return seconds
    nearest = format_duration(min(possible, key=lambda period_s: abs(period_s - seconds)))
    rule = f"it must be {'a week, or ' if weekly else ''}a whole number of minutes that divides a day"
    raise UsageError(f"invalid period {text!r}: {rule}, such as {nearest}")


def retention_days(text: str) -> float:
    """Return the days of `--keep-days`, which is a number or a period. Raises UsageError."""
    with suppress(ValueError):
        if (days := float(text)) >= 0:
            return days
    if (seconds := parse_period(text)) < HOUR_S:  # `6m`, meant as months, would delete nearly every backup
        raise UsageError(f"invalid period {text!r}: it would keep backups for only {format_duration(seconds)}")
    return seconds / DAY_S


def whole_retention_days(text: str) -> int:
    days = retention_days(text)
    if days < 1 or not days.is_integer():
        raise UsageError(f"invalid period {text!r}: a schedule keeps backups for a whole number of days, at least 1")
    return int(days)


def parse_unit(text: str) -> str:
    """Parse the name of a systemd unit and return it with its type suffix. Raises UsageError.

    `alert` means `alert.service`, as it does for systemctl. The suffix is needed because systemd ignores a name without
    one in a unit file.
    """
    unit = text if text.rpartition(".")[2] in _UNIT_TYPES and "." in text else f"{text}.service"
    if not re.fullmatch(r"[A-Za-z0-9:_][A-Za-z0-9:_.-]*(@[A-Za-z0-9:_.@-]*)?\.[a-z]+", unit):
        raise UsageError(f"invalid unit {text!r} (expected for example alert@backup.service)")
    return unit


def on_failure_unit(unit: str, cluster: str) -> str:
    """Return the unit that `OnFailure=` actually starts.

    If ``unit`` is a template such as `alert@.service`, systemd instantiates it with the name of the failed unit.
    """
    return re.sub(r"^([^@]+@)(\.[a-z]+)$", rf"\g<1>orchestrator-backup-{cluster}\2", unit)


def job_unit(job: str, cluster: str) -> str:
    return f"orchestrator-{job}-{cluster}.service"


def on_calendar(period_s: int, offset_s: int) -> str:
    """Return the systemd `OnCalendar=` value that fires ``offset_s`` seconds into every period (systemd.time(7))."""
    hours, minutes, seconds = offset_s // 3600, offset_s // 60 % 60, offset_s % 60
    if period_s < 3600:
        return f"*-*-* *:{minutes:02}/{period_s // 60}:{seconds:02}"
    if period_s == WEEK_S:
        return f"{_WEEKDAYS[offset_s // DAY_S]} {on_calendar(DAY_S, offset_s % DAY_S)}"
    repeated = f"/{period_s // 3600}" if period_s < DAY_S else ""
    return f"*-*-* {hours:02}{repeated}:{minutes:02}:{seconds:02}"


def calendar_events(period_s: int, offset_s: int) -> list[str]:
    """Return the `OnCalendar=` values that together fire once in every period.

    One value repeats only within the hour or by whole hours. So 90 minutes need two values, each every three hours.
    """
    cycle_s = math.lcm(period_s, HOUR_S) if HOUR_S % period_s else period_s
    return [on_calendar(cycle_s, start_s) for start_s in range(offset_s, cycle_s, period_s)]


def _timer_value(period_s: int, offset_s: int) -> str:
    return "\nOnCalendar=".join(calendar_events(period_s, offset_s))


def mount_unit(mount_point: str) -> str:
    """Return the name of a mount point's unit, as `systemd-escape --path --suffix=mount` does."""
    path = mount_point.strip("/")
    escaped = re.sub(r"^\.|[^A-Za-z0-9:_./]", lambda match: f"\\x{ord(match[0]):02x}", path)
    return f"{escaped.replace('/', '-') or '-'}.mount"


def backup_directory(cluster: str, directory: str) -> str:
    """Return the directory for a cluster's backups on its masters: ``directory``, or the default if that is empty."""
    return directory or f"/var/backups/etcd-{cluster}"


def schedule_file_paths(host: Host, cluster: str) -> dict[str, str]:
    """Return the path of each of a schedule's files on a host, keyed by the name of its template.

    These are the timers, their services and scripts, a copy of the settings, and a tmpfiles.d entry with which systemd
    removes leftovers after a power cut.
    """
    units, state = host.paths.units, host.paths.state
    paths = {"backup.conf": f"/etc/tmpfiles.d/orchestrator-backup-{cluster}.conf"}
    paths[SETTINGS_FILE] = f"{state}/schedule-{cluster}.json"
    for kind in _JOBS:
        paths |= {
            f"{kind}.{suffix}": posixpath.join(units, f"orchestrator-{kind}-{cluster}.{suffix}")
            for suffix in _UNIT_SUFFIXES
        }
        paths[f"{kind}.sh"] = f"{state}/{kind}-{cluster}.sh"
    return paths


def _work_directory(host: Host, cluster: str, settings: ScheduleSettings) -> str:
    """Return the directory in which a snapshot is prepared before it becomes a backup.

    A snapshot that is not yet encrypted stays outside the backup directory, because others may be able to read that
    directory, for example on a file server.
    """
    if settings.encrypt_to:
        return f"{host.paths.state}/backup-{cluster}.work"
    return f"{settings.directory}/.work.{cluster}.{host.name}"


def backup_offsets(inventory: Inventory, settings: ScheduleSettings) -> dict[str, int]:
    """Return the masters that take backups, and how many seconds into each period. The times are spread evenly."""
    chosen = inventory.masters[: settings.master_count or _DEFAULT_MASTER_COUNT]
    return {host.name: index * settings.period_s // len(chosen) for index, host in enumerate(chosen)}


def scheduled_hosts(inventory: Inventory, settings: ScheduleSettings) -> list[str]:
    if settings.with_secrets:
        return [host.name for host in inventory.hosts_to_stop]
    return list(backup_offsets(inventory, settings))


def scheduled_jobs(host: Host, cluster: str, files: Mapping[str, str]) -> tuple[str, ...]:
    """Return the jobs, such as `backup` and `upload`, that have a timer among a host's files."""
    paths = schedule_file_paths(host, cluster)
    return tuple(job for job in _JOBS if paths[f"{job}.timer"] in files)


def render_schedule_files(
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    distro: Distro,
    scripts: Mapping[str, str],
    templates: Mapping[str, str],
    settings: ScheduleSettings,
    config_paths: Mapping[str, tuple[str, ...]] | None = None,
    mounts: Mapping[str, Mapping[str, bool]] | None = None,
    mount_points: Mapping[str, str] | None = None,
) -> dict[str, dict[str, str]]:
    """Render the schedule's files, and return their content by host and path.

    ``config_paths`` has what each host saves for `--with-secrets`. Without that option, a host that takes no backups
    gets only the settings. ``mounts`` tells whether each path that a host's pods and balancers use is configuration.
    ``mount_points`` has the one that holds each host's backup directory.
    """
    cluster = inventory.cluster
    offsets_s = backup_offsets(inventory, settings)
    stored = format_settings(replace(settings, master_count=len(offsets_s)))
    files_by_host: dict[str, dict[str, str]] = {}
    for index, host in enumerate(inventory.hosts_to_stop):
        jobs = _wanted_jobs(settings, takes_backups=host.name in offsets_s)
        archive_offset_s = index * ARCHIVE_PERIOD_S // len(offsets_s) % ARCHIVE_PERIOD_S
        mount_point = (mount_points or {}).get(host.name, "/")
        values = _common_values(host, cluster, settings) | {
            "settings": stored,
            "upload_calendar": on_calendar(ARCHIVE_PERIOD_S, (archive_offset_s + _UPLOAD_DELAY_S) % ARCHIVE_PERIOD_S),
            "secrets_calendar": on_calendar(ARCHIVE_PERIOD_S, archive_offset_s),
            "turn": index,
            "turns": len(offsets_s),
            "peers": " ".join(name for name in offsets_s if name != host.name),
            "mount": mount_point,
            "mount_unit": "" if mount_point == "/" else mount_unit(mount_point),
        }
        if "backup" in jobs:
            values |= _backup_values(host, cluster, facts_by_host[host.name], distro, scripts)
            values["calendar"] = _timer_value(settings.period_s, offsets_s[host.name])
        if "verify" in jobs:
            verify_offset_s = offsets_s[host.name] + index * settings.verify_s // len(offsets_s)
            values |= _verify_values(facts_by_host[host.name], settings, verify_offset_s)
        if "wal" in jobs:
            values |= _wal_values(facts_by_host[host.name], archive_offset_s)
        if "secrets" in jobs:
            assert config_paths is not None
            own_mounts = (mounts or {}).get(host.name, {})
            values |= _secrets_values(inventory, facts_by_host[host.name], config_paths[host.name], own_mounts)
        paths = schedule_file_paths(host, cluster)
        names = [name for name in paths if name.partition(".")[0] in jobs]
        files_by_host[host.name] = {paths[name]: _render(templates, name, values) for name in names}
        files_by_host[host.name][paths[SETTINGS_FILE]] = f"{stored}\n"
    return files_by_host


def _wanted_jobs(settings: ScheduleSettings, *, takes_backups: bool) -> set[str]:
    jobs = set()
    if takes_backups:
        jobs.add("backup")
        if settings.verify_s:
            jobs.add("verify")
        if settings.wal:
            jobs.add("wal")
    if settings.with_secrets:
        jobs.add("secrets")
    if jobs and settings.upload:
        jobs.add("upload")
    return jobs


def _backup_values(
    host: Host, cluster: str, facts: HostFacts, distro: Distro, scripts: Mapping[str, str]
) -> dict[str, str]:
    assert facts.member.config is not None
    snapshot_script = distro.etcd.take_snapshot(host, facts)
    return {
        "client": shell_assignments(client_values(facts.member.config)),
        "values": shell_assignments(snapshot_script.command(scripts[snapshot_script.file]).values),
        "take": scripts[snapshot_script.file],
        "facts": shell_assignments(_metadata_values(cluster, facts) | _api_server_values(host, facts)),
        "shared": shlex.join(_shared_file_arguments(facts)),
    }


def _secrets_values(
    inventory: Inventory, facts: HostFacts, paths: tuple[str, ...], mounts: Mapping[str, bool]
) -> dict[str, str]:
    """Return the values for ``templates/units/secrets.sh``. A host that lacks an ``essential`` file saves nothing."""
    metadata = {"format": 2, "cluster": inventory.cluster, "hosts": [host.name for host in inventory.hosts_to_stop]}
    essential = [facts.api.client_ca, *(pod.path for pod in facts.pods if pod.component)]
    if facts.member.config:
        essential.append(facts.member.config.peer_tls.key)
    further = [path for path, is_configuration in mounts.items() if is_configuration]
    values = {
        "host": facts.host,
        "known": json.dumps(metadata)[1:-1],
        "roots": "\n".join(paths),
        "essential": "\n".join(essential),
        "manifests": inventory.host(facts.host).paths.manifests.rstrip("/"),
        "further": "\n".join(further),
        "unsaved": "\n".join(path for path in mounts if path not in further),
        "never": NEVER_SAVED,
        "configuration": " ".join(CONFIGURATION_PATTERNS),
    }
    return {
        "secrets_values": shell_assignments(values).rstrip("\n"),
        "file_keys": "|".join(FILE_KEYS),
        "input_flags": "|".join(INPUT_FILE_FLAG_SUFFIXES),
        "shared": shlex.join(_shared_file_arguments(facts)),
    }


def _common_values(host: Host, cluster: str, settings: ScheduleSettings) -> dict[str, object]:
    """Return the template values that all of a host's files share."""
    paths = schedule_file_paths(host, cluster)
    return {
        "format": SCHEDULE_FORMAT,
        "prelude": (COMPLETE_PATH + COMMAND_FIXES).rstrip("\n"),
        "cluster": cluster,
        "script": paths["backup.sh"],
        "verify_script": paths["verify.sh"],
        "wal_script": paths["wal.sh"],
        "secrets_script": paths["secrets.sh"],
        "settings_file": paths[SETTINGS_FILE],
        "with_secrets": settings.with_secrets,
        "host": host.name,
        "upload_script": paths["upload.sh"],
        "upload": shlex.quote(settings.upload) if settings.upload else "",
        "archiver": f"{cluster}.{host.name}",
        "state": host.paths.state,
        "folder": settings.directory,
        "work": _work_directory(host, cluster, settings),
        "recipients": shlex.join(settings.age_options),
        "on_failure": settings.on_failure,
        "keep": "" if settings.keep is None else str(settings.keep),
        "days": "" if settings.keep_days is None else str(settings.keep_days),
        "default_keep": DEFAULT_KEEP,
        "free_percent": FREE_DISK_PERCENT,
        "verify_s": settings.verify_s,
        "period_s": settings.period_s,
        "wal": settings.wal,
    }


def _wal_values(facts: HostFacts, offset_s: int) -> dict[str, str]:
    """Return the template values that say when a master archives its WAL, and where etcd keeps its files."""
    etcd = facts.member.config
    assert etcd is not None
    paths = {"member": etcd.member_path, "wal": etcd.wal_dir or f"{etcd.member_path}/wal"}
    return {
        "wal_calendar": on_calendar(ARCHIVE_PERIOD_S, offset_s),
        "wal_paths": shell_assignments(paths).rstrip("\n"),
    }


def _verify_values(facts: HostFacts, settings: ScheduleSettings, offset_s: int) -> dict[str, str]:
    """Return the template values that say when a master verifies its backup, and with which etcd tool.

    The verification runs halfway between two backups. Raises RefusedError if the master has no suitable tool.
    """
    assert facts.member.config is not None
    # A timer does not start containers, so a tool that exists only in an image is of no use.
    tools = (tool for tool in facts.member.tools if tool.place is not ToolLocation.IMAGE)
    tool = best_tool(tools, facts.member.version)
    if tool is None:
        reason = facts.member.why_refused("etcdutl", "etcdctl") or "neither the host nor etcd's container has etcdutl"
        raise RefusedError(f"{facts.host} cannot verify backups: {reason}")
    tool_values = {"place": tool.place.value, "path": tool.path, "member": facts.member.config.member_path}
    when = _timer_value(settings.verify_s, (offset_s + settings.period_s // 2) % settings.verify_s)
    return {"verify_calendar": when, "tool": shell_assignments(tool_values)}


def _metadata_values(cluster: str, facts: HostFacts) -> dict[str, str]:
    """Return the values for ``templates/units/facts.sh``, the script that writes a scheduled backup's metadata.

    The values say how to query the etcd member, and include the metadata fields that are known in advance.
    """
    assert facts.member.config is not None
    metadata = {"format": 1, "cluster": cluster, "host": facts.host, "member": facts.member.config.member}
    known_fields = json.dumps(metadata)[1:-1]  # without the braces, because the script adds more fields
    return {**member_values(facts), "known": known_fields}


def member_values(facts: HostFacts) -> dict[str, str]:
    """Return how a script reaches a host's member, if it has one, and how its API server stores objects."""
    values = {"prefix": facts.api.etcd_prefix, "encryption": facts.api.encryption}
    if etcd := facts.member.config:
        values |= peer_values(etcd) | client_values(etcd)
    return values


def _api_server_values(host: Host, facts: HostFacts) -> dict[str, str]:
    """Return where ``templates/units/facts.sh`` finds the version of Kubernetes, which changes under a schedule."""
    component = ControlPlaneComponent.API_SERVER
    if pod := pod_of(facts, component):
        # Kublr appends a hash of the manifest to the pod's name.
        return {"api_pod": re.sub(r"-[0-9a-f]{64}$", "", pod.name or component.value), "api_unit": ""}
    return {"api_pod": component.value, "api_unit": unit_of(host, component) if facts.api.flags else ""}


def _shared_file_arguments(facts: HostFacts) -> tuple[str, ...]:
    """Return the arguments for ``templates/units/facts.sh`` that name the CA and key files that all masters share.

    Each path appears twice: first as it is, then as a JSON string.
    """
    return tuple(word for path in facts.api.shared_files for word in (path, json.dumps(path)))


@lru_cache(maxsize=1)
def _environment(templates: frozenset[tuple[str, str]]) -> Environment:
    """Return an environment that compiles each template once, for all masters and jobs."""
    # Autoescaping is off, because these are unit files and shell scripts. Each value is either shell-quoted or comes
    # from the inventory, whose patterns allow no quotes.
    return Environment(loader=DictLoader(dict(templates)), undefined=StrictUndefined, keep_trailing_newline=True)  # noqa: S701


def _render(templates: Mapping[str, str], name: str, values: Mapping[str, object]) -> str:
    environment = _environment(frozenset(templates.items()))
    return environment.get_template(f"{UNIT_TEMPLATE_PREFIX}{name}").render(values)


def diff_schedule_files(current: Mapping[str, str], desired: Mapping[str, str], host: str) -> tuple[str, ...]:
    """Return the changes to a host's files as a unified diff. The result is empty if nothing changes."""
    lines: list[str] = []
    for path in sorted(current.keys() | desired.keys()):
        before, after = current.get(path, ""), desired.get(path, "")
        if before != after:
            names = (
                f"{host}:{path}" if path in current else "/dev/null",
                f"{host}:{path}" if path in desired else "/dev/null",
            )
            lines += difflib.unified_diff(before.splitlines(), after.splitlines(), *names, lineterm="", n=2)
    return tuple(lines)
