"""Find recent changes: to files, by a reboot, and to the objects that users have written."""

import math
import posixpath
from collections import Counter
from collections.abc import Iterator, Sequence

from orchestrator.core.changes.actions import Action
from orchestrator.core.changes.changes import ChangeVerb
from orchestrator.core.changes.edits import Edit
from orchestrator.core.diagnosis.evidence.traces import Lead, Rank, Traces
from orchestrator.core.diagnosis.observations.file_states import RECENT_S, Condition, FileStates
from orchestrator.core.objects.resource_names import singular_name
from orchestrator.core.text import pluralize
from orchestrator.errors import suggest_command

_CONSULTED_RESOURCES = ("webhookconfigurations", "admissionpolic", "apiservices", "flowschemas", "prioritylevel")
_JUST_NOW_S = 3600
_MAX_REPEATS = 3
"""A tool that writes the same objects more often than this does routine work, such as a heartbeat."""


def find_host_changes(host: str, traces: Traces) -> Iterator[Lead]:
    states = traces.files_of(host)
    booted_s = states.now_s - states.uptime_s
    has_rebooted = states.uptime_s < RECENT_S and booted_s > states.set_up_s
    if has_rebooted:
        yield Lead(Rank.CHANGE, host, "the machine was rebooted", age_s=states.uptime_s)
    # A reboot makes every component read its files again, however long ago they were changed.
    window_s = math.inf if has_rebooted else RECENT_S
    for path, file in states.files.items():
        age_s = states.age_s(path)
        if age_s >= window_s:
            continue
        if file.condition is not Condition.DIRECTORY:
            yield Lead(Rank.CHANGE, host, f"{path} was changed", path, age_s)
        elif _has_lost_file(path, states):
            yield Lead(Rank.CHANGE, host, f"a file was removed from {path}", path, age_s)


def _has_lost_file(directory: str, states: FileStates) -> bool:
    """Adding a file also changes a directory's mtime, but then that file is equally new.

    An editor removes its temporary file a moment after saving.
    """
    ages_s = [states.age_s(path) for path in states.files if posixpath.dirname(path) == directory]
    return states.age_s(directory) + 5 < min(ages_s, default=math.inf)


def find_actions(actions: Sequence[Action], now_s: float) -> list[Lead]:
    """Return a lead for the last thing that each person or tool has done to the same objects."""
    last_verbs = {edit.key: edit.verb for action in actions for edit in action.edits}
    series: dict[object, list[Action]] = {}
    for action in actions:
        # An action no longer matters if somebody has since deleted what it wrote, or recreated what it deleted.
        if any(edit.verb.is_deletion == last_verbs[edit.key].is_deletion for edit in action.edits):
            objects = frozenset(edit.key for edit in action.edits)
            series.setdefault((action.author, objects), []).append(action)
    return [_action_lead(alike[-1], now_s) for alike in series.values() if not _is_routine(alike)]


def _is_routine(series: Sequence[Action]) -> bool:
    writes = Counter(edit.key for action in series for edit in action.edits)
    return min(writes.values()) > _MAX_REPEATS and not series[0].author.startswith("kubectl")


def _rank(edit: Edit, age_s: float) -> Rank:
    """Rank an edit by how much it can break. The first row that fits decides.

    | the edit                                                     | rank              |
    | ------------------------------------------------------------ | ----------------- |
    | deletes what the API server consults, such as a webhook      | MINOR_CHANGE      |
    | has written such an object within `_JUST_NOW_S`              | GATEKEEPER_CHANGE |
    | is an update without an author                               | MINOR_CHANGE      |
    | is in a namespace other than kube-system                     | MINOR_CHANGE      |
    | is any other                                                 | CHANGE            |
    """
    is_consulted = any(word in edit.key.resource for word in _CONSULTED_RESOURCES)
    if is_consulted and edit.verb.is_deletion:
        return Rank.MINOR_CHANGE
    if is_consulted and age_s < _JUST_NOW_S:
        return Rank.GATEKEEPER_CHANGE
    # Without an author, it may be a controller that has only removed a field, such as a Node's taint.
    may_be_automatic = edit.verb is ChangeVerb.UPDATED and not edit.author.name
    if may_be_automatic or edit.key.namespace not in ("", "kube-system"):
        return Rank.MINOR_CHANGE
    return Rank.CHANGE


def _action_lead(action: Action, now_s: float) -> Lead:
    first, last = action.span
    age_s = max(0, now_s - last.write.time_s) if last.write.time_s else math.inf
    main = min(action.edits, key=lambda edit: _rank(edit, age_s))
    verb = "deleted" if main.verb.is_deletion else main.verb
    what = f"{singular_name(main.key)} was {verb}"
    if action.author:
        what += f" by {action.author}"
    if others := len({edit.key for edit in action.edits}) - 1:
        what += f", along with {pluralize(others, 'other change')}"
    undo = suggest_command("recover", undo=f"{first.revision}-{last.revision}") if first.revision else None
    return Lead(_rank(main, age_s), "", what, age_s=age_s, undo=undo)
