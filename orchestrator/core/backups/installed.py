"""Read a schedule's settings back from its files on a master, which are the only record of them, in every format."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from fractions import Fraction

from orchestrator.core.backups.schedules import ScheduleSettings, backup_directory
from orchestrator.core.text import format_duration, to_int
from orchestrator.core.times import DAY_S, HOUR_S
from orchestrator.errors import NextStep, suggest_command

_MAX_MASTERS = 9
_CALENDAR = re.compile(r"^OnCalendar=\*-\*-\* (\*|\d\d)(?:/(\d\d?))?:(\d\d)(?:/(\d\d?))?:(\d\d)$", re.MULTILINE)


def read_settings(files: Mapping[str, str]) -> ScheduleSettings:
    """Return the settings. Before format 5, the first master's files may show too small a ``master_count``."""
    text = "\n".join(files.values())
    period_s, offset_s = _read_timer(_file(files, "orchestrator-backup-", ".timer"))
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
        wal=bool(_file(files, "wal-", ".sh")),
        upload="".join(_split(_find(r"^upload_command=(.*)", text))),
        with_secrets=bool(_file(files, "secrets-", ".sh")),
    )


def read_format(files: Mapping[str, str]) -> int:
    return max(map(int, re.findall(r"^# format: ([0-9]{1,9})$", "\n".join(files.values()), re.MULTILINE)), default=1)


def outdated_values(files: Mapping[str, str], current: Mapping[str, str]) -> set[str]:
    """Return the names of the backup script's values that differ from these. The oldest scripts lack some."""
    script = _file(files, "backup-", ".sh")
    installed = {name: re.findall(rf"^{name}=([^$\n]*)$", script, re.MULTILINE) for name in current}
    return {name for name, found in installed.items() if found and shlex.quote(current[name]) not in found}


def suggest_renewal(cluster: str, settings: ScheduleSettings) -> NextStep:
    """Return the command that installs the same schedule again, for the masters as they are."""
    return suggest_command(
        "backup schedule",
        every=format_duration(settings.period_s),
        on=str(settings.master_count or ""),
        keep=str(settings.keep or ""),
        keep_days=str(settings.keep_days or ""),
        folder=settings.directory != backup_directory(cluster, "") and settings.directory,
        verify=bool(settings.verify_s) and format_duration(settings.verify_s),
        wal=settings.wal,
        with_secrets=settings.with_secrets,
        encrypt_to=settings.encrypt_to,
        upload=settings.upload,
        on_failure=settings.on_failure,
    )


def _read_timer(text: str) -> tuple[int, int]:
    """Return the period and the offset from which ``calendar_events`` has made a timer."""
    events = _CALENDAR.findall(text)
    if not events:
        return DAY_S, 0
    hour, every_hours, minute, every_minutes, second = map(to_int, events[0])
    cycle_s = every_minutes * 60 or every_hours * HOUR_S or DAY_S
    return max(60, cycle_s // len(events)), hour * HOUR_S + minute * 60 + second


def _file(files: Mapping[str, str], prefix: str, suffix: str) -> str:
    names = {posixpath.basename(path): text for path, text in files.items()}
    return next((text for name, text in names.items() if name.startswith(prefix) and name.endswith(suffix)), "")


def _find(pattern: str, text: str) -> str:
    match = re.search(pattern, text, re.MULTILINE)
    return match[1] if match else ""


def _split(words: str) -> list[str]:
    with suppress(ValueError):  # someone has edited the script
        return shlex.split(words)
    return []
