"""Read a schedule's settings back from its files on a master, and turn them into the command that installs it."""

import re
import shlex
from collections.abc import Mapping

from orchestrator.core.backups.old_schedules import migrate_settings, schedule_file
from orchestrator.core.backups.schedules import SCHEDULE_FORMAT, ScheduleSettings, backup_directory
from orchestrator.core.text import format_duration
from orchestrator.errors import Change, NextStep, suggest_command
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen


class _StoredSchedule(Frozen):
    settings: ScheduleSettings


def read_settings(files: Mapping[str, str]) -> ScheduleSettings | None:
    """Return the settings, or None if these files do not show them.

    The scripts end with the settings that they were made from. Every host, and every secrets archive, also has a copy
    in a file, which outlives the masters that take the backups. A script has precedence, because an archive may have
    brought an older copy back.
    """
    script = schedule_file(files, "backup-", ".sh") or schedule_file(files, "secrets-", ".sh")
    stored = script.rpartition("\n# settings: ")[2] if script else schedule_file(files, "schedule-", ".json")
    if settings := _parse_settings(stored):
        return settings
    if any(path.endswith((".timer", ".sh")) for path in files):
        return migrate_settings(files)
    return None


def _parse_settings(text: str) -> ScheduleSettings | None:
    """Damage is no error, because it would also block the command that writes the settings again."""
    try:
        settings = validate_stored(_StoredSchedule, load_stored(text.encode(), SCHEDULE_FORMAT)).settings
    except FormatError:
        return None
    return settings if settings.period_s > 0 else None


def read_format(files: Mapping[str, str]) -> int:
    return max(map(int, re.findall(r"^# format: ([0-9]{1,9})$", "\n".join(files.values()), re.MULTILINE)), default=1)


def outdated_values(files: Mapping[str, str], current: Mapping[str, str]) -> set[str]:
    """Return the names of the backup script's values that differ from these. The oldest scripts lack some."""
    script = schedule_file(files, "backup-", ".sh")
    installed = {name: re.findall(rf"^{name}=([^$\n]*)$", script, re.MULTILINE) for name in current}
    return {name for name, found in installed.items() if found and shlex.quote(current[name]) not in found}


def schedule_options(cluster: str, settings: ScheduleSettings) -> dict[str, Change]:
    """Return the options of `backup schedule` that give these settings."""
    has_own_folder = settings.directory != backup_directory(cluster, "")
    verify = format_duration(settings.verify_s) if settings.verify_s else False
    return {
        "every": format_duration(settings.period_s),
        "on": str(settings.master_count or ""),
        "keep": str(settings.keep or ""),
        "keep_days": str(settings.keep_days or ""),
        "folder": has_own_folder and settings.directory,
        "verify": verify,
        "wal": settings.wal,
        "with_secrets": settings.with_secrets,
        "encrypt_to": settings.encrypt_to,
        "upload": settings.upload,
        "unencrypted": settings.uploads_plaintext,
        "on_failure": settings.on_failure,
    }


def suggest_renewal(cluster: str, settings: ScheduleSettings) -> NextStep:
    """Return the command that installs the same schedule again, for the masters as they are."""
    return suggest_command("backup schedule", **schedule_options(cluster, settings))
