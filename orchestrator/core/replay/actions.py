"""Group edits into actions: a burst of writes by one person or tool, and what the controllers did about it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.core.replay.changes import ROUTINE_RESOURCES, ChangeFilter, ChangeVerb
from orchestrator.core.replay.edits import Edit
from orchestrator.kubernetes.registry import ObjectKey

_DELETIONS = "(deletions)"
_PAUSE_S = 1.0
"""A burst ends if its author has certainly written nothing for longer than this."""
_PAUSE_REVISIONS = 20
"""The same, for a WAL without times."""
_FOLLOW_S = 300.0
"""For this long, the controllers' writes to an action's objects and their dependents are counted for the action."""
HELM_WAIT_S = 900.0
"""Helm waits for hooks and pods between the writes of one command, by default for up to five minutes each time."""


@dataclass(slots=True, eq=False)
class Action:
    """What one person or tool did at one go.

    Attributes:
        edits: The author's own writes. There are none if the action only holds ``named_followers``.
        consequences: The deletions of what was in a deleted namespace, of a deleted kind, or owned by a deleted object.
        named_followers: The controllers' writes of the kinds that the operator has named.
        followed: The number of all writes by controllers, including those two.
    """

    edits: list[Edit] = field(default_factory=list)
    consequences: list[Edit] = field(default_factory=list)
    named_followers: list[Edit] = field(default_factory=list)
    followed: int = 0
    keys: set[ObjectKey] = field(default_factory=set)

    @property
    def author(self) -> str:
        return self.edits[0].author.name if self.edits else ""

    @property
    def span(self) -> tuple[Edit, Edit]:
        """The first and the last write, not counting those that followed."""
        edits = self.edits or self.named_followers
        return edits[0], edits[-1]


@dataclass(slots=True)
class ActionFinder:
    """Call ``add`` with the edits in the order of their revisions.

    Attributes:
        first: Earlier revisions only explain later ones.
        unattributed: The number of writes by controllers that belong to no action.
        last_edits: Each object's last write by a person or a tool.
        last_values: Each object's last value; None if it was deleted.
    """

    wanted: ChangeFilter = field(default_factory=ChangeFilter)
    first: int = 0
    actions: list[Action] = field(default_factory=list)
    unattributed: int = 0
    last_edits: dict[ObjectKey, Edit] = field(default_factory=dict)
    last_values: dict[ObjectKey, bytes | None] = field(default_factory=dict)
    _by_author: dict[str, Action] = field(default_factory=dict)
    _by_release: dict[tuple[str, str], tuple[Action, float]] = field(default_factory=dict)  # with the longest pause
    _by_uid: dict[str, Action] = field(default_factory=dict)
    _deleted_uids: dict[str, Action] = field(default_factory=dict)
    _deleting: dict[ObjectKey, Action] = field(default_factory=dict)

    def add_all(self, edits: Iterable[Edit]) -> ActionFinder:
        for edit in edits:
            self.add(edit)
        return self

    def add(self, edit: Edit) -> None:
        self.last_values[edit.key] = edit.write.value
        begins_deletion = edit.is_substantial and edit.verb.is_deletion and edit.key not in self._deleting
        action: Action | None
        if action := self._deleting.get(edit.key):
            self._follow(action, edit)
        elif begins_deletion and (action := self._cause_of_deletion(edit)):
            self._follow(action, edit)
            if edit.key.resource not in ROUTINE_RESOURCES:
                action.consequences.append(edit)
        elif edit.is_by_controller:
            self._follow(self._cause_of_write(edit), edit)
        else:
            action = self._join_burst(edit)
        if action and begins_deletion:
            self._deleting[edit.key] = action
            if edit.uid:
                self._deleted_uids[edit.uid] = action
        if edit.verb is ChangeVerb.DELETED:
            self._deleting.pop(edit.key, None)

    def _cause_of_deletion(self, edit: Edit) -> Action | None:
        parents = (ObjectKey(NAMESPACES, "", edit.key.namespace), ObjectKey(CRDS, "", edit.key.resource))
        causes = (*map(self._deleting.get, parents), *map(self._deleted_uids.get, edit.owners))
        return next(filter(None, causes), None)

    def _cause_of_write(self, edit: Edit) -> Action | None:
        related = [action for uid in (edit.uid, *edit.owners) if (action := self._by_uid.get(uid))]
        if recent := [action for action in related if _is_within(action, edit, _FOLLOW_S)]:
            return max(recent, key=lambda action: action.edits[-1].revision)
        if self._deleting and (deletion := self._deleting.get(ObjectKey(NAMESPACES, "", edit.key.namespace))):
            return deletion
        last = self.actions[-1] if self.actions else None
        is_reaction = edit.is_substantial and not edit.owners and edit.key.resource not in ROUTINE_RESOURCES
        return last if last and last.edits and is_reaction and _is_within(last, edit, _PAUSE_S) else None

    def _follow(self, action: Action | None, edit: Edit) -> None:
        is_named = self.wanted.resources and edit.is_substantial and self.wanted.selects(edit.key, edit.verb)
        if action and edit.uid:
            self._by_uid[edit.uid] = action
        if action is None and is_named:
            if not self.actions or self.actions[-1].edits or not _is_within(self.actions[-1], edit, _PAUSE_S):
                self.actions.append(Action())
            action = self.actions[-1]
        if action is None:
            self.unattributed += edit.revision >= self.first and self.wanted.is_recent(edit.write.time_s)
            return
        action.followed += 1
        if is_named:
            action.named_followers.append(edit)

    def _join_burst(self, edit: Edit) -> Action:
        action = self._release_action(edit) or self._author_action(edit)
        if action is None:
            if _is_typed(edit.author.name):  # commands run one after the other, and deletions have no exact time
                self._by_author = {
                    name: burst
                    for name, burst in self._by_author.items()
                    if name not in ("", _DELETIONS) and not _is_typed(name)
                }
            action = self._by_author[_burst_name(edit)] = Action()
            if edit.revision >= self.first:
                self.actions.append(action)
        action.edits.append(edit)
        action.keys.add(edit.key)
        self.last_edits[edit.key] = edit
        if edit.uid:
            self._by_uid[edit.uid] = action
        if edit.release and edit.release_status:
            goes_on = not edit.verb.is_deletion and edit.release_status not in ("deployed", "failed", "uninstalled")
            self._by_release[edit.release] = action, HELM_WAIT_S if goes_on else _PAUSE_S
        return action

    def _release_action(self, edit: Edit) -> Action | None:
        """Return the Helm command that is at work on the object's release. This also attributes its deletions."""
        if edit.release not in self._by_release or _begins_helm_command(edit):
            return None
        action, pause_s = self._by_release[edit.release]
        is_same_tool = edit.author.name.lower() in ("", action.author.lower())  # Helm 4 writes its records as "Helm"
        return action if is_same_tool and _is_within(action, edit, pause_s) else None

    def _author_action(self, edit: Edit) -> Action | None:
        """Return the author's current burst. Writes without an author, such as deletions, form bursts of their own."""
        action = self._by_author.get(_burst_name(edit))
        if action is None or action.edits[0].revision < self.first or _begins_helm_command(edit):
            return None
        # One kubectl command writes each object once, so a second write is another command.
        is_repeated = edit.key in action.keys and (not edit.author.name or edit.author.name.startswith("kubectl"))
        return action if not is_repeated and _is_within(action, edit, _PAUSE_S) else None


def _burst_name(edit: Edit) -> str:
    return _DELETIONS if edit.verb.is_deletion else edit.author.name


def _is_typed(author: str) -> bool:
    return author.startswith("kubectl") or author.lower() == "helm"


def _begins_helm_command(edit: Edit) -> bool:
    if edit.verb is ChangeVerb.CREATED:
        return edit.release_status.startswith("pending-")
    return edit.verb is ChangeVerb.UPDATED and edit.release_status == "uninstalling"


def _is_within(action: Action, edit: Edit, seconds: float) -> bool:
    """Return whether the edit may have come within so many seconds of the action's last write."""
    _, last = action.span
    if edit.write.time_s is None:
        return edit.revision - last.revision <= _PAUSE_REVISIONS * seconds / _PAUSE_S
    latest_s = last.author.time_s + 1 if last.author.time_s else last.write.until_s  # its time is cut to seconds
    return latest_s is None or (edit.author.time_s or edit.write.time_s) - latest_s <= seconds


def listed_edits(action: Action, wanted: ChangeFilter) -> list[Edit]:
    """Return the edits of an action that the filter selects. If there are none, the action is not shown."""
    edits = [edit for edit in action.edits if wanted.selects(edit.key, edit.verb)] + action.named_followers
    if not edits and not wanted.resources:  # the deletion of a CRD may have emptied the namespace that is asked for
        edits = [edit for edit in action.consequences if wanted.selects(edit.key, edit.verb)]
    if not any(wanted.is_recent(edit.write.time_s) for edit in edits):
        return []
    return sorted(edits, key=lambda edit: edit.revision)
