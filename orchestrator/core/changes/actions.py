"""Group edits into actions: a burst of writes by one person or tool, and what the controllers did about it."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from orchestrator.core.changes.changes import ROUTINE_RESOURCES, ChangeFilter, ChangeVerb
from orchestrator.core.changes.edits import Edit
from orchestrator.core.changes.helm import VERB_BY_STATUS, recorded_release
from orchestrator.core.changes.origin import AuthorKind
from orchestrator.core.objects.recovery import CRDS, NAMESPACES
from orchestrator.kubernetes.registry import ObjectKey

_DELETIONS = "(deletions)"
_HELM = "helm"
_PAUSE_S = 1.0
"""A burst ends after its author has certainly been idle for longer than this."""
_PAUSE_REVISIONS = 20
"""The same, for a WAL without times."""
_MIN_SWEEP = 3
"""This many consecutive writes of one kind count as one command, such as `kubectl delete --all`."""
_FOLLOW_S = 300.0
"""For this long, the controllers' writes to an action's objects and their dependents are counted for the action."""
HELM_WAIT_S = 900.0
"""Helm waits for hooks and pods between the writes of one command, by default for up to five minutes each time."""


@dataclass(slots=True, eq=False)
class Action:
    """What one person or tool did in one burst of writes.

    Attributes:
        edits: The author's own writes. There are none if the action only holds ``named_followers``.
        consequences: The deletions of what was in a deleted namespace, of a deleted kind, or owned by a deleted object.
        named_followers: The controllers' writes of the kinds that the operator has named.
        followed: The number of all writes by controllers, including ``consequences`` and ``named_followers``.
        helm_record: For a Helm command, its first write of the release's record.
    """

    edits: list[Edit] = field(default_factory=list)
    consequences: list[Edit] = field(default_factory=list)
    named_followers: list[Edit] = field(default_factory=list)
    followed: int = 0
    keys: set[ObjectKey] = field(default_factory=set)
    helm_record: Edit | None = None

    @property
    def author(self) -> str:
        return next((edit.author.name for edit in self.edits if edit.author.name), "")

    @property
    def is_unclassified(self) -> bool:
        """Whether it is unknown if a person or a controller did this, or a part of it."""
        return self.helm_record is None and any(edit.origin is AuthorKind.UNCLASSIFIED for edit in self.edits)

    @property
    def span(self) -> tuple[Edit, Edit]:
        """The first and the last write, not counting the controllers' follow-up writes."""
        edits = self.edits or self.named_followers
        return edits[0], edits[-1]


@dataclass(slots=True)
class _HelmCommand:
    """The last Helm command of a release. ``status`` is the latest one of ``record``; empty once that is deleted."""

    action: Action
    record: Edit
    status: str

    def includes(self, edit: Edit) -> bool:
        """Return whether the command made the write."""
        if not _is_same_tool(edit, self.record):
            return False
        is_at_work = self.status in VERB_BY_STATUS
        if not _is_within(self.action, edit, HELM_WAIT_S if is_at_work else _PAUSE_S):
            return False
        if self.status == "deployed":
            is_superseding = edit.verb is ChangeVerb.UPDATED and edit.release_status == "superseded"
            return is_superseding and edit.release == self.record.release
        if edit.release:
            return edit.release == self.record.release
        return is_at_work and (self._probably_includes(edit) or _is_in_chart(edit, self.record))

    def _probably_includes(self, edit: Edit) -> bool:
        if edit.key.namespace not in ("", self.record.key.namespace):
            return False
        if edit.is_hook or edit.author.name:
            return True
        if edit.uid or not edit.verb.is_deletion:
            return False
        # The deleted value is unknown. An upgrade deletes what its chart lacks, right after its other writes.
        if self.status == "uninstalling":
            return not self.record.read_chart()
        return _is_within(self.action, edit, _PAUSE_S)


@dataclass(slots=True)
class ActionFinder:
    """Call ``add`` with the edits in the order of their revisions.

    Attributes:
        first: The first revision to report. Earlier revisions are read only as context.
        unattributed: The number of writes by controllers that belong to no action.
    """

    wanted: ChangeFilter = field(default_factory=ChangeFilter)
    first: int = 0
    actions: list[Action] = field(default_factory=list)
    unattributed: int = 0
    _by_author: dict[str, Action] = field(default_factory=dict)
    _interrupted: dict[str, Action] = field(default_factory=dict)
    _by_release: dict[tuple[str, str], _HelmCommand] = field(default_factory=dict)
    _at_work: dict[tuple[str, str], _HelmCommand] = field(default_factory=dict)
    _by_deleted_key: dict[ObjectKey, Action] = field(default_factory=dict)
    _by_uid: dict[str, Action] = field(default_factory=dict)
    _deleted_uids: dict[str, Action | None] = field(default_factory=dict)
    _deleting: dict[ObjectKey, Action] = field(default_factory=dict)
    _last_joined: Action | None = None

    def add_all(self, edits: Iterable[Edit]) -> ActionFinder:
        for edit in edits:
            self.add(edit)
        return self

    def add(self, edit: Edit) -> None:
        begins_deletion = edit.is_substantial and edit.verb.is_deletion and edit.key not in self._deleting
        action: Action | None
        if action := self._deleting.get(edit.key):
            self._follow(action, edit)
        elif begins_deletion and (action := self._cause_of_deletion(edit)):
            self._follow(action, edit)
            if edit.key.resource not in ROUTINE_RESOURCES:
                action.consequences.append(edit)
        elif begins_deletion and edit.deletes_lasting_dependent and self._deleted_uids.keys().isdisjoint(edit.owners):
            edit.origin = AuthorKind.UNCLASSIFIED  # its owners exist, so this is not the garbage collector
            action = self._join_burst(edit)
        elif edit.is_by_controller:
            self._follow(self._cause_of_write(edit), edit)
        else:
            action = self._join_burst(edit)
        if action and begins_deletion:
            self._deleting[edit.key] = action
        if edit.uid and begins_deletion:
            self._deleted_uids[edit.uid] = action
        if edit.verb is ChangeVerb.DELETED:
            self._deleting.pop(edit.key, None)

    def _cause_of_deletion(self, edit: Edit) -> Action | None:
        parents = (ObjectKey(NAMESPACES, "", edit.key.namespace), ObjectKey(CRDS, "", edit.key.resource))
        causes = (*map(self._deleting.get, parents), *map(self._deleted_uids.get, edit.owners))
        return next(filter(None, causes), None)

    def _cause_of_write(self, edit: Edit) -> Action | None:
        recent = []
        for uid in (edit.uid, *edit.owners):
            action = self._by_uid.get(uid)
            if action and _is_within(action, edit, _FOLLOW_S):
                recent.append(action)
        if recent:
            return max(recent, key=lambda action: action.edits[-1].revision)
        if self._deleting and (deletion := self._deleting.get(ObjectKey(NAMESPACES, "", edit.key.namespace))):
            return deletion
        is_reaction = edit.is_substantial and not edit.owners and edit.key.resource not in ROUTINE_RESOURCES
        if not is_reaction or not self.actions:
            return None
        last = self.actions[-1]
        return last if last.edits and _is_within(last, edit, _PAUSE_S) else None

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
        action = self._transaction_action(edit) or self._helm_action(edit) or self._replacing_action(edit)
        if action is None:
            action = self._author_action(edit) or self._resume_sweep(edit)
        if self._interrupted:  # a second write to a command's objects means that the command has finished
            self._interrupted = {name: burst for name, burst in self._interrupted.items() if edit.key not in burst.keys}
        if action is None:
            action = self._begin_action(edit)
            self._by_author[_burst_name(edit)] = action
        self._last_joined = action
        action.edits.append(edit)
        action.keys.add(edit.key)
        if edit.uid:
            self._by_uid[edit.uid] = action
        if edit.verb.is_deletion:
            self._by_deleted_key[edit.key] = action
        return action

    def _begin_action(self, edit: Edit) -> Action:
        for name, burst in list(self._by_author.items()):
            if _ends(edit, name, burst):
                del self._by_author[name]
                if edit.key not in burst.keys:
                    self._interrupted[name] = burst
        action = Action()
        if edit.revision >= self.first:
            self.actions.append(action)
        return action

    def _resume_sweep(self, edit: Edit) -> Action | None:
        """Return the burst to continue, if another person's command only interrupted it."""
        name = _burst_name(edit)
        burst = self._interrupted.pop(name, None)
        if burst is None or burst.edits[0].revision < self.first or not _continues_sweep(edit, burst):
            return None
        self._by_author[name] = burst
        return burst

    def _transaction_action(self, edit: Edit) -> Action | None:
        """Keep the writes of one etcd transaction together: an undo selects revisions, so it cannot split them."""
        action = self._last_joined
        is_known = edit.revision > 0 and edit.write.is_exact
        if action is None or not is_known:
            return None
        return action if action.edits[-1].revision == edit.revision else None

    def _helm_action(self, edit: Edit) -> Action | None:
        """Return the Helm command that made the write. This also attributes its deletions."""
        if not edit.release:
            return self._helm_action_at_work(edit)
        command = self._by_release.get(edit.release)
        if command and not command.includes(edit):
            command = None
        if _begins_helm_command(edit, command):
            action = self._take_preparation(edit) or self._begin_action(edit)
            action.helm_record = edit
            command = _HelmCommand(action, edit, edit.release_status)
            self._by_release[edit.release] = self._at_work[edit.release] = command
        elif command and edit.key == command.record.key:
            command.status = "" if edit.verb.is_deletion else edit.release_status
            if command.status not in VERB_BY_STATUS:
                self._at_work.pop(edit.release, None)
        return command.action if command else None

    def _helm_action_at_work(self, edit: Edit) -> Action | None:
        commands = [command for command in self._at_work.values() if command.includes(edit)]
        if len(commands) > 1:
            naming = [command for command in commands if _is_in_chart(edit, command.record)]
            commands = naming or commands
        return commands[-1].action if commands else None

    def _take_preparation(self, record: Edit) -> Action | None:
        """Return the burst with which a Helm command began, before it wrote its record."""
        for name in (_DELETIONS, _HELM):
            burst = self._current_burst(name, record)
            if burst and all(_prepares(edit, record) for edit in burst.edits):
                return self._by_author.pop(name)
        return None

    def _replacing_action(self, edit: Edit) -> Action | None:
        """With `--force`, `kubectl replace` deletes all its objects and creates them again; `apply` one at a time."""
        deletion = self._by_deleted_key.pop(edit.key, None)
        if deletion is None or deletion.helm_record:
            return None
        is_immediate = len(deletion.edits) == 1 and _is_within(deletion, edit, _PAUSE_S)
        is_forced_apply = edit.author.name == "kubectl-client-side-apply" and is_immediate
        if edit.author.name != "kubectl-replace" and not is_forced_apply:
            return None
        if deletion.edits[0].revision < self.first or not _is_within(deletion, edit, _FOLLOW_S):
            return None
        self._by_author.pop(_DELETIONS, None)
        self._by_author[edit.author.name] = deletion
        return deletion

    def _author_action(self, edit: Edit) -> Action | None:
        """Return the author's current burst. Writes without an author, such as deletions, form bursts of their own."""
        action = self._current_burst(_burst_name(edit), edit)
        # One kubectl command writes each object once, so a second write is another command.
        writes_once = not edit.author.name or edit.author.name.startswith("kubectl")
        if action and writes_once and edit.key in action.keys:
            return None
        return action

    def _current_burst(self, name: str, edit: Edit) -> Action | None:
        burst = self._by_author.get(name)
        if burst is None or burst.edits[0].revision < self.first:
            return None
        return burst if _is_within(burst, edit, _PAUSE_S) else None


def _burst_name(edit: Edit) -> str:
    return _DELETIONS if edit.verb.is_deletion else edit.author.name.lower()


def _is_typed(author: str) -> bool:
    return author.startswith("kubectl") or author.lower() == _HELM


def _ends(edit: Edit, name: str, burst: Action) -> bool:
    """Return whether the edit's new action ends a burst. One person's commands do not overlap."""
    if name not in ("", _DELETIONS) and not _is_typed(name):
        return False
    if edit.author.name:
        return _is_typed(edit.author.name)
    may_be_controller = bool(edit.owners) or edit.lacks_old
    return not may_be_controller and edit.key.namespace == burst.edits[-1].key.namespace


def _continues_sweep(edit: Edit, burst: Action) -> bool:
    """With `--all` or a selector, kubectl goes through the objects of a kind in the order of their names."""
    if len(burst.edits) < _MIN_SWEEP or edit.key in burst.keys:
        return False
    keys = [one.key for one in (*burst.edits[-_MIN_SWEEP:], edit)]
    is_one_list = len({(key.resource, key.namespace) for key in keys}) == 1
    return is_one_list and keys == sorted(keys) and _is_within(burst, edit, _PAUSE_S)


def _is_same_tool(edit: Edit, record: Edit) -> bool:
    """Helm 4 writes its records as `Helm`, and a program that embeds Helm writes under its own name."""
    return edit.author.name.lower() in ("", _HELM, record.author.name.lower())


def _begins_helm_command(edit: Edit, current: _HelmCommand | None) -> bool:
    if edit.verb.is_deletion or edit.release_status not in VERB_BY_STATUS:
        return False
    # Helm writes the record again before each hook.
    return current is None or (current.record.key, current.status) != (edit.key, edit.release_status)


def _prepares(edit: Edit, record: Edit) -> bool:
    """Helm first creates CRDs and the namespace, prunes the release's history, or deletes a hook's last run."""
    if not edit.verb.is_deletion:
        return edit.key.resource in (NAMESPACES, CRDS)
    if record.release_status == "uninstalling":
        return not edit.release and (edit.is_hook or _is_in_chart(edit, record))
    is_own_record = edit.release == record.release and recorded_release(edit.key) is not None
    return is_own_record and record.release_status != "pending-install"


def _is_in_chart(edit: Edit, record: Edit) -> bool:
    return any(member.matches(edit.key) for member in record.read_chart())


def _is_within(action: Action, edit: Edit, seconds: float) -> bool:
    """Return whether the edit may have come within so many seconds of the action's last write."""
    _, last = action.span
    if edit.write.time_s is None:
        return edit.revision - last.revision <= _PAUSE_REVISIONS * seconds / _PAUSE_S
    latest_s = last.author.time_s + 1 if last.author.time_s else last.write.until_s  # its time is in whole seconds
    return latest_s is None or (edit.author.time_s or edit.write.time_s) - latest_s <= seconds


def listed_edits(action: Action, wanted: ChangeFilter) -> list[Edit]:
    """Return the edits of an action that the filter selects. If there are none, the action is not shown."""
    edits = [edit for edit in action.edits if wanted.selects(edit.key, edit.verb)] + action.named_followers
    if not edits and not wanted.resources:  # the deletion of a CRD may have emptied the requested namespace
        edits = [edit for edit in action.consequences if wanted.selects(edit.key, edit.verb)]
    if not any(wanted.is_recent(edit.write.time_s) for edit in edits):
        return []
    if wanted.only_deleted:  # its undo cannot be narrowed to the deletions
        others = [edit for edit in action.edits if not edit.verb.is_deletion]
        edits += [edit for edit in others if wanted.selects(edit.key, ChangeVerb.DELETED)]
    return sorted(edits, key=lambda edit: edit.revision)
