"""What has changed lately: files, a reboot, and the objects that people have written."""

from __future__ import annotations

import math
import posixpath
from collections import Counter
from collections.abc import Iterator, Sequence

from orchestrator.core.diagnosis.evidence.traces import RECENT_S, Lead, Rank, Traces
from orchestrator.core.hosts.file_states import Condition, FileStates
from orchestrator.core.objects.resource_names import singular_name
from orchestrator.core.replay.actions import Action
from orchestrator.core.replay.changes import ChangeVerb
from orchestrator.core.replay.edits import Edit
from orchestrator.core.text import pluralize
from orchestrator.errors import suggest_command

_MAX_REPEATS = 4
"""A tool that updates the same objects more often than this does routine work, such as a heartbeat."""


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
    """Adding a file changes a directory too, but then that file is as new. An editor's own file goes a moment later."""
    ages_s = [states.age_s(path) for path in states.files if posixpath.dirname(path) == directory]
    return states.age_s(directory) + 5 < min(ages_s, default=math.inf)


def find_actions(actions: Sequence[Action], now_s: float) -> list[Lead]:
    """Return a lead for what each person or tool has done, the newest first."""
    authored = [action for action in reversed(actions) if action.edits]
    repeats = Counter(map(_signature, authored))
    return [_action_lead(action, now_s) for action in authored if not _is_routine(action, repeats[_signature(action)])]


def _signature(action: Action) -> tuple[object, ...]:
    return action.author, frozenset(edit.key for edit in action.edits)


def _is_routine(action: Action, repeats: int) -> bool:
    if action.author.startswith("kubectl"):
        return False
    writes_per_object = len(action.edits) / len({edit.key for edit in action.edits})
    only_updates = all(edit.verb is ChangeVerb.UPDATED for edit in action.edits)
    return only_updates and repeats * writes_per_object > _MAX_REPEATS


def _reach(edit: Edit) -> tuple[bool, bool]:
    """Order edits by how much they can break: first what the API server consults on requests, then what all share."""
    is_consulted = any(word in edit.key.resource for word in ("webhook", "admission", "apiservices", "flowschemas"))
    return is_consulted, edit.key.namespace in ("", "kube-system")


def _action_lead(action: Action, now_s: float) -> Lead:
    first, last = action.span
    main = max(action.edits, key=_reach)
    verb = "deleted" if main.verb.is_deletion else main.verb
    what = f"{singular_name(main.key)} was {verb}"
    if action.author:
        what += f" by {action.author}"
    if others := len({edit.key for edit in action.edits}) - 1:
        what += f", along with {pluralize(others, 'other change')}"
    rank = Rank.CHANGE if any(_reach(main)) else Rank.WORKLOAD_CHANGE
    age_s = max(0, now_s - last.write.time_s) if last.write.time_s else math.inf
    undo = suggest_command("recover", undo=f"{first.revision}-{last.revision}") if first.revision else None
    return Lead(rank, "", what, age_s=age_s, undo=undo)
