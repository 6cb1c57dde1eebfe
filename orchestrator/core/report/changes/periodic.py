"""Find the tools that rewrite the same fields at a steady pace, such as a heartbeat in a ConfigMap."""

from collections.abc import Hashable, Sequence
from itertools import pairwise
from statistics import median

from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.report.changes.writes import ActionEntry
from orchestrator.core.times import to_unix_time

MIN_REPEATS = 5
_PUNCTUAL_SHARE = 0.75
_MIN_KUBECTL_PERIOD_S = 55.0
"""A person may repeat a command quickly, but cron runs it at most once a minute."""


def find_periodic(actions: Sequence[ActionEntry]) -> list[list[ActionEntry]]:
    """Return the actions of each periodic writer, except those that also change something else."""
    alike: dict[Hashable, list[ActionEntry]] = {}
    later_paths: dict[Hashable, frozenset[str]] = {}
    for action in reversed(actions):
        only_updates = all(change.verb is ChangeVerb.UPDATED for change in action.changes)
        if not action.command and (action.is_repetitive or (only_updates and not action.omitted)):
            keys = frozenset(change.key for change in action.changes)
            paths = frozenset(field.path for change in action.changes for field in change.fields)
            paths = paths or later_paths.get((action.author, keys), paths)  # the first has no earlier value
            later_paths[action.author, keys] = paths
            alike.setdefault((action.author, keys, paths), []).append(action)
    return [series for series in alike.values() if _is_periodic(series)]


def _is_periodic(series: Sequence[ActionEntry]) -> bool:
    if any(action.is_repetitive for action in series):
        return True
    times_s = [to_unix_time(action.time_utc) for action in series if action.time_utc]
    if len(times_s) < MIN_REPEATS:
        return False
    pauses_s = [later - earlier for earlier, later in pairwise(sorted(times_s))]
    period_s = median(pauses_s)
    may_be_typed = not series[0].author or series[0].author.startswith("kubectl")
    if may_be_typed and period_s < _MIN_KUBECTL_PERIOD_S:
        return False
    slack_s = 2 + period_s / 5  # the WAL's clock ticks every two seconds
    punctual = [pause_s for pause_s in pauses_s if abs(pause_s - period_s) <= slack_s]
    return len(punctual) >= _PUNCTUAL_SHARE * len(pauses_s)
