"""The migration of schedules in formats 1 to 5, whose units and scripts are the only record of their settings."""

import posixpath
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from fractions import Fraction

from orchestrator.core.backups.schedules import ScheduleSettings
from orchestrator.core.text import to_int
from orchestrator.core.times import DAY_S, HOUR_S

_MAX_MASTERS = 9
_DEFAULT_PERIOD_S = 6 * HOUR_S
_UPLOAD = r"^upload_command=(.*)"
_CALENDAR = re.compile(r"^OnCalendar=\*-\*-\* (\*|\d\d)(?:/(\d\d?))?:(\d\d)(?:/(\d\d?))?:(\d\d)$", re.MULTILINE)


def migrate_settings(files: Mapping[str, str]) -> ScheduleSettings:
    """Return the settings. Before format 5, the first master's files may show too small a ``master_count``."""
    whole = "\n".join(files.values())
    text = re.sub(_UPLOAD, "", whole, flags=re.MULTILINE)  # the operator's command may look like ours, as with `age -r`
    period_s, offset_s = _read_timer(schedule_file(files, "orchestrator-backup-", ".timer"))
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
        wal=bool(schedule_file(files, "wal-", ".sh")),
        upload="".join(_split(_find(_UPLOAD, whole))),
        with_secrets=bool(schedule_file(files, "secrets-", ".sh")),
    )


def _read_timer(text: str) -> tuple[int, int]:
    """Return the period and the offset from which ``calendar_events`` has made a timer."""
    events = _CALENDAR.findall(text)
    if not events:
        return _DEFAULT_PERIOD_S, 0
    hour, every_hours, minute, every_minutes, second = map(to_int, events[0])
    cycle_s = every_minutes * 60 or every_hours * HOUR_S or DAY_S
    return max(60, cycle_s // len(events)), hour * HOUR_S + minute * 60 + second


def schedule_file(files: Mapping[str, str], prefix: str, suffix: str) -> str:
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
