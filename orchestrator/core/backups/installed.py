"""Read a schedule's settings back from its files on a master, and turn them into the command that installs it."""

import posixpath
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from fractions import Fraction

from orchestrator.core.backups.schedules import SCHEDULE_FORMAT, ScheduleSettings, backup_directory
from orchestrator.core.text import format_duration, to_int
from orchestrator.core.times import DAY_S, HOUR_S
from orchestrator.errors import Change, NextStep, suggest_command
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen

_MAX_MASTERS = 9
_DEFAULT_PERIOD_S = 6 * HOUR_S
_UPLOAD = r"^upload_command=(.*)"
_CALENDAR = re.compile(r"^OnCalendar=\*-\*-\* (\*|\d\d)(?:/(\d\d?))?:(\d\d)(?:/(\d\d?))?:(\d\d)$", re.MULTILINE)


class _StoredSchedule(Frozen):
    settings: ScheduleSettings


def read_settings(files: Mapping[str, str]) -> ScheduleSettings | None:
    """Return the settings, or None if these files do not show them.

    The scripts end with the settings that they were made from. Every host, and every secrets archive, also has a copy
    in a file, which outlives the masters that take the backups. A script has precedence, because an archive may have
    brought an older copy back.
    """
    script = _schedule_file(files, "backup-", ".sh") or _schedule_file(files, "secrets-", ".sh")
    stored = script.rpartition("\n# settings: ")[2] if script else _schedule_file(files, "schedule-", ".json")
    if settings := _parse_settings(stored):
        return settings
    if any(path.endswith((".timer", ".sh")) for path in files):
        return _migrate_settings(files)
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
    script = _schedule_file(files, "backup-", ".sh")
    assignments = re.findall(r"^(\w+)=([^$\n]*)$", script, re.MULTILINE)
    installed = {name: [value for assigned, value in assignments if assigned == name] for name in current}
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


def _migrate_settings(files: Mapping[str, str]) -> ScheduleSettings:
    """Return the settings of a schedule in formats 1 to 5, whose units and scripts are the only record of them.

    Before format 5, the first master's files may show too small a ``master_count``.
    """
    whole = "\n".join(files.values())
    text = re.sub(_UPLOAD, "", whole, flags=re.MULTILINE)  # the operator's command may look like ours, as with `age -r`
    period_s, offset_s = _read_timer(_schedule_file(files, "orchestrator-backup-", ".timer"))
    master_count = max(
        1 + len(_find(r"^peers='(.*?)'", text).split()),
        to_int(_find(r"now % (\d+)\)\)", text)),
        Fraction(offset_s, period_s).limit_denominator(_MAX_MASTERS).denominator,  # the masters take turns evenly
    )
    return ScheduleSettings(
        period_s=period_s,
        master_count=master_count,
        directory=_find(r"^state=.* folder='([^']+)'", text),
        keep=to_int(_find(r"\bkeep='(\d+)' days=", text), None),
        keep_days=to_int(_find(r"\bkeep='\d*' days='(\d+)'", text), None),
        on_failure=_find(r"^OnFailure=(.+)", text),
        encrypt_to=tuple(word for word in _split(_find(r'\bage (-r .*?) [<>]"', text)) if word != "-r"),
        verify_s=to_int(_find(r"^every='(\d+)'", text)),
        wal=bool(_schedule_file(files, "wal-", ".sh")),
        upload="".join(_split(_find(_UPLOAD, whole))),
        with_secrets=bool(_schedule_file(files, "secrets-", ".sh")),
    )


def _read_timer(text: str) -> tuple[int, int]:
    """Return the period and the offset from which ``calendar_events`` has made a timer."""
    events = _CALENDAR.findall(text)
    if not events:
        return _DEFAULT_PERIOD_S, 0
    hour, every_hours, minute, every_minutes, second = map(to_int, events[0])
    cycle_s = every_minutes * 60 or every_hours * HOUR_S or DAY_S
    return max(60, cycle_s // len(events)), hour * HOUR_S + minute * 60 + second


def _schedule_file(files: Mapping[str, str], prefix: str, suffix: str) -> str:
    """Return the content of the file with such a name, or an empty string."""
    names = {posixpath.basename(path): text for path, text in files.items()}
    return next((text for name, text in names.items() if name.startswith(prefix) and name.endswith(suffix)), "")


def _find(pattern: str, text: str) -> str:
    match = re.search(pattern, text, re.MULTILINE)
    return match[1] if match else ""


def _split(words: str) -> list[str]:
    with suppress(ValueError):  # someone has edited the script
        return shlex.split(words)
    return []
