"""What an undo adds to the report of a recovery: the fields that it reverts, and the writes that it skips."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.core.changes.pruning import Loss
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.changes.undo import Undo
from orchestrator.core.changes.undo_scope import LeftBecause
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.objects.recovery import RecoveryItem, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource
from orchestrator.core.report.changes.action_lines import contrast_values
from orchestrator.core.text import MAX_LISTED, ShellLine, join_names, pluralize, truncate_list
from orchestrator.errors import HaltedError, NextStep, RefusedError, Render, suggest_retry, suggest_variant
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import ObjectKey

_HIDDEN = "(hidden)"
_TEXT_COLUMNS = 66
"""The width that remains of 80 columns after a plan's labels."""


class RevertedField(Frozen):
    """A field of an undo. A missing value is null. It is a conflict if someone has changed the field again."""

    path: str
    live: Any
    restored: Any
    is_conflict: bool


class KeptObject(Frozen):
    """An object that the action created, and why deleting it may lose someone's work."""

    object: str
    why: str


class LeftWrites(Frozen):
    """The writes that an undo skips for one reason."""

    why: LeftBecause
    writes: int
    objects: tuple[str, ...]


class NeighbourEntry(Frozen):
    """An adjacent action, what it shares with the undone one, and the command that undoes both.

    That command also undoes what others did to the objects in ``between``. Its range includes the creation of
    those in ``created``, so it does not revert them.
    """

    revisions: str
    subject: str
    undo: str
    between: tuple[str, ...]
    created: tuple[str, ...] = ()


class FurtherUndo(Frozen):
    """Another undo that is needed, or may be, to revert everything."""

    revisions: str
    why: str
    objects: tuple[str, ...]
    undo: str


def reverted_fields(item: RecoveryItem) -> tuple[RevertedField, ...]:
    def shown(value: Any) -> Any:
        return _HIDDEN if item.key.resource == "secrets" and value is not None else value

    if item.reversal is None:
        return ()
    return tuple(
        RevertedField(path=one.path, live=shown(one.live), restored=shown(one.restored), is_conflict=one.is_conflict)
        for one in item.reversal.fields
    )


def field_lines(item: RecoveryItem) -> Iterator[str]:
    """Yield the object, and each field with its live and its restored value."""
    yield f"{kubectl_name(item.key)}: {item.reason}" if item.reason else kubectl_name(item.key)
    remark = (
        " (overwrites a later change)" if item.reversal and item.reversal.overwrites else " (conflict: not reverted)"
    )
    for one in reverted_fields(item):
        ending = remark if one.is_conflict else ""
        live, restored = contrast_values(one.live, one.restored, _TEXT_COLUMNS - len("from "))
        line = f"~ {one.path}: {live} -> {restored}{ending}"
        if len(line) <= _TEXT_COLUMNS:
            yield line
        else:
            yield from (f"~ {one.path}{ending}:", f"from {live}", f"to {restored}")


@dataclass(frozen=True, slots=True)
class UndoReport:
    """``created`` has the objects that the action created and that exist, each with any reason to keep it."""

    undo: Undo
    created: Mapping[ObjectKey, str]
    kubectl: KubectlCommand

    def lines(self, cluster: str, render: Render, *, is_plan: bool) -> Iterator[tuple[str, str]]:
        if is_plan:
            yield from self._scope_lines(render)
        if kept := self.kept():
            yield "keep", f"the action created {pluralize(len(kept), 'object')} that may be in use"
            yield from (("", line) for line in truncate_list([f"{one.object}: {one.why}" for one in kept]))
        if commands := self.delete_commands():
            count = pluralize(len(self.created) - len(kept), "object")
            yield "not deleted", f"to delete {count} that the action created in {cluster}:"
            yield from (("", ShellLine(command)) for command in commands)

    def further_lines(self, render: Render) -> Iterator[tuple[str, str]]:
        for further in self.further_undos(render):
            names = join_names(further.objects, MAX_LISTED)
            yield "not reverted", f"{names}: {further.why}:"
            yield "", ShellLine(further.undo)

    def _scope_lines(self, render: Render) -> Iterator[tuple[str, str]]:
        if self.undo.unclassified:
            yield "unclassified", f"a person or a controller wrote {_names(self.undo.unclassified)}"
            yield "", "if it was a controller, the undo will revert the object, but not its external effects"
        for number, left in enumerate(self.left_writes()):
            names = "" if left.why is LeftBecause.ROUTINE else f": {join_names(left.objects, MAX_LISTED)}"
            why = "to temporary objects" if left.why is LeftBecause.TEMPORARY else left.why
            yield "" if number else "not undone", f"{pluralize(left.writes, 'write')} {why}{names}"
        for neighbour in self.undo.neighbours:
            yield "related", f"revisions {neighbour.revisions} also wrote {neighbour.subject}; to undo both:"
            yield "", ShellLine(render(_suggest_undo(neighbour.joint)))
            if neighbour.created:
                yield "", f"that range includes the creation of {_names(neighbour.created)}"
                yield "", "those objects will not be reverted or recovered, but the undo may suggest deleting them"
            if neighbour.between:
                yield "", f"that range also includes changes by others to {_names(neighbour.between)}"
        if unknown := [edit.key for edit in self.undo.pruning.unknown]:
            yield "not checked", f"the CRD may have pruned fields of {_names(unknown)}"
            yield "", "their earlier values are unknown; --snapshot BACKUP may have them"

    def further_undos(self, render: Render) -> Iterator[FurtherUndo]:
        def further(revisions: RevisionRange, keys: Iterable[ObjectKey], why: str, step: NextStep) -> FurtherUndo:
            objects = tuple(map(kubectl_name, keys))
            return FurtherUndo(revisions=str(revisions), why=why, objects=objects, undo=render(step))

        for part in self.undo.other_parts:
            verb = "deleted" if part.is_deletion else "written"
            why = f"{verb} at the same moment, perhaps by the same command; to undo that too"
            yield further(part.revisions, part.keys, why, _suggest_undo(part.revisions))
        for cause in self.undo.pruning.causes:
            why = f"the CRD prunes {join_names(cause.paths, MAX_LISTED)}; undo its change, then repeat this undo"
            yield further(cause.revisions, cause.keys, why, _suggest_crd_undo(cause))
        for effect in reversed(self.undo.pruning.effects):
            why = (
                f"the CRD pruned {join_names(effect.paths, MAX_LISTED)} in a later write; "
                "once the CRD is reverted, undo that write, even if you have done so before"
            )
            yield further(effect.revisions, effect.keys, why, _suggest_objects_undo(effect))

    def unfinished_error(self) -> HaltedError | None:
        """Return an error if the whole plan was applied, but something that the action destroyed is still missing."""
        effects = self.undo.pruning.effects
        if not effects:
            return None
        return HaltedError(
            "the CRD was reverted, but the fields that it pruned are still missing", _suggest_objects_undo(effects[-1])
        )

    def next_step(self, plan: RecoveryPlan) -> NextStep | None:
        """Suggest a look at the first conflict. `--replace` would lose that change, so it is not suggested."""
        if self.undo.pruning.causes:
            return _suggest_crd_undo(self.undo.pruning.causes[0])
        for item in plan.items:
            key = item.key
            if item.obstacle == "doubt":
                return _suggest_undo(self.undo.doubtful[key])
            if item.obstacle == "later-change":
                name = f"{kubectl_resource(key)}/{key.name}"
                return suggest_variant("changes", name, namespace=key.namespace, diff=True)
        unnamed = [f"{kubectl_resource(item.key)}/{item.key.name}" for item in plan.items if item.obstacle == "unnamed"]
        return suggest_variant("recover", *unnamed) if unnamed else None

    def kept(self) -> tuple[KeptObject, ...]:
        return tuple(KeptObject(object=kubectl_name(key), why=why) for key, why in self.created.items() if why)

    def left_writes(self) -> tuple[LeftWrites, ...]:
        left = self.undo.left
        return tuple(
            LeftWrites(why=why, writes=left[why].total(), objects=tuple(map(kubectl_name, left[why])))
            for why in LeftBecause
            if left.get(why)
        )

    def neighbours(self, render: Render) -> tuple[NeighbourEntry, ...]:
        return tuple(
            NeighbourEntry(
                revisions=str(one.revisions),
                subject=one.subject,
                undo=render(_suggest_undo(one.joint)),
                between=tuple(map(kubectl_name, one.between)),
                created=tuple(map(kubectl_name, one.created)),
            )
            for one in self.undo.neighbours
        )

    def delete_commands(self) -> tuple[str, ...]:
        """Return a command for each namespace. Cluster-wide objects come last, because they may contain the others."""
        by_namespace: dict[str, list[str]] = {}
        for key in sorted(self.created, key=lambda key: not key.namespace):
            if not self.created[key]:
                by_namespace.setdefault(key.namespace, []).append(f"{kubectl_resource(key)}/{key.name}")
        return tuple(
            self.kubectl.line("delete", *(("-n", namespace) if namespace else ()), *names)
            for namespace, names in by_namespace.items()
        )


def refuse_half_command(undo: Undo) -> None:
    """Raise RefusedError if the state before the range is the middle of a command."""
    for neighbour in undo.neighbours:
        if neighbour.is_needed:
            raise RefusedError(
                f"these revisions complete a change to {neighbour.subject} that "
                f"began in revisions {neighbour.revisions}; "
                "undo them together",
                _suggest_undo(neighbour.joint),
            )


def _suggest_undo(revisions: RevisionRange) -> NextStep:
    """Suggest an undo that needs a new confirmation, because a different range has a different plan."""
    return suggest_retry(undo=str(revisions), confirm=None, replace=False)


def _suggest_crd_undo(cause: Loss) -> NextStep:
    """Drop the selection of the objects, which would leave out their CRD."""
    return suggest_variant("recover", undo=str(cause.revisions), namespace=None, selector=None, replace=False)


def _suggest_objects_undo(effect: Loss) -> NextStep:
    resource = kubectl_resource(effect.keys[0])
    return suggest_variant("recover", resource, undo=str(effect.revisions), selector=None, replace=False)


def _names(keys: Iterable[ObjectKey]) -> str:
    return join_names([kubectl_name(key) for key in keys], MAX_LISTED)
