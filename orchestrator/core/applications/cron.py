"""When a CronJob is due. Kubernetes reads its schedule with `ParseStandard` of robfig/cron v3."""

import re
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

_NAMED = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_UNITS_S = {"h": 3600, "m": 60, "s": 1, "ms": 0.001}
_ODD_OFFSETS_H = (-9.5, -3.5, -2.5, 3.5, 4.5, 5.5, 5.75, 6.5, 8.75, 9.5, 10.5, 12.75, 13.75)
_UNREADABLE = (CronSimError, ZoneInfoNotFoundError, ValueError, OverflowError, OSError)
_OFFSETS_S = tuple(sorted((int(3600 * hours) for hours in (*range(-12, 15), *_ODD_OFFSETS_H)), key=abs))
"""The offsets of the world's time zones, beginning with UTC."""


class Timetable(NamedTuple):
    """A schedule as a controller reads it whose clock is ``offset_s`` ahead of UTC."""

    schedule: str
    zone: str
    offset_s: int = 0

    @property
    def is_readable(self) -> bool:
        try:
            _slot(self.schedule, self.zone, 0, 0, reverse=True)
        except _UNREADABLE:
            return False
        return True

    def latest(self, after_s: int, until_s: float) -> int | None:
        slot_s = latest_slot(self.schedule, self.zone, after_s + self.offset_s, until_s + self.offset_s)
        return None if slot_s is None else slot_s - self.offset_s

    def following(self, last_run_s: int, now_s: float) -> int | None:
        """Return the next time at which the schedule is due, or None if it never is, or cannot be read."""
        try:
            slot_s = _slot(self.schedule, self.zone, last_run_s + self.offset_s, int(now_s) + self.offset_s)
        except _UNREADABLE:
            return None
        return None if slot_s is None else slot_s - self.offset_s

    def has_more_slots(self, count: int, after_s: int, until_s: float) -> bool:
        for _ in range(count + 1):
            slot_s = self.latest(after_s, until_s)
            if slot_s is None:
                return False
            until_s = slot_s - 1
        return True


def depends_on_controller(schedule: str, zone: str) -> bool:
    """Return whether the controller-manager's own time zone applies. It is UTC only in most containers."""
    return not (zone or "TZ=" in schedule or "@every" in schedule)


@lru_cache(maxsize=1024)
def possible_timetables(schedule: str, zone: str, ran_s: int) -> tuple[Timetable, ...]:
    """Return the timetables that have a slot at the time of a run, the most likely first. If none has, all."""
    if not depends_on_controller(schedule, zone):
        return (Timetable(schedule, zone),)
    every = tuple(Timetable(schedule, zone, offset_s) for offset_s in _OFFSETS_S)
    fitting = tuple(timetable for timetable in every if ran_s and timetable.latest(ran_s - 1, ran_s))
    return fitting or every


def latest_slot(schedule: str, zone: str, after_s: int, until_s: float) -> int | None:
    """Return the last time in a period at which a schedule is due, or None if there is none.

    Without a ``zone``, this takes UTC. A schedule that cannot be read may be due at any time, so the result is the end
    of the period.
    """
    try:
        slot_s = _slot(schedule, zone, after_s, int(until_s), reverse=True)
    except _UNREADABLE:
        slot_s = int(until_s)
    return slot_s if slot_s is not None and slot_s > after_s else None


def _slot(schedule: str, zone: str, last_run_s: int, at_s: int, *, reverse: bool = False) -> int | None:
    """Return the first slot after a time. In ``reverse``, return the last one up to that time."""
    schedule = schedule.strip()
    if match := re.fullmatch(r"(?:CRON_)?TZ=(\S+)\s+(.*)", schedule):
        zone, schedule = match.groups()
    if schedule.startswith("@every"):
        parts = re.findall(r"([0-9.]+)(h|ms|m|s)", schedule)
        interval_s = max(1, int(sum(float(number) * _UNITS_S[unit] for number, unit in parts)))
        latest_s = at_s - (at_s - last_run_s) % interval_s
        return latest_s if reverse else latest_s + interval_s
    return _nearest_match(schedule, zone, at_s + 1 if reverse else at_s, reverse=reverse)


@lru_cache(maxsize=4096)  # many CronJobs have the same schedule
def _nearest_match(schedule: str, zone: str, start_s: int, *, reverse: bool) -> int | None:
    minute, hour, day, month, weekday = _NAMED.get(schedule, schedule).replace("?", "*").split()
    # Unlike Debian's cron, Kubernetes takes `*/2` as a restriction of the days. And with a field for the seconds,
    # cronsim makes no exception for a change of the clocks, like Kubernetes.
    day = re.sub(r"\*/(?!1\b)", "1-31/", day)
    weekday = re.sub(r"\*/(?!1\b)", "0-6/", weekday)
    weekday = re.sub(r"(^|,)(\w+)/", r"\1\2-6/", weekday)  # its week has no second Sunday
    start = datetime.fromtimestamp(start_s, ZoneInfo(zone) if zone else UTC)
    try:
        slot = next(CronSim(f"0 {minute} {hour} {day} {month} {weekday}", start, reverse=reverse), None)
    except CronSimError as error:
        if str(error) == "Bad day-of-month":  # February 31 is the usual way to say "only on request"
            return None
        raise
    return int(slot.timestamp()) if slot else None
