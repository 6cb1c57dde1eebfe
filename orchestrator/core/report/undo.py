"""What an undo adds to the report of a recovery: its fields, and all that it leaves as it is."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.core.changes.undo import RevisionRange, Undo
from orchestrator.core.changes.undo_scope import LeftBecause
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.objects.recovery import RecoveryItem, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_name, kubectl_resource
from orchestrator.core.report.action_lines import contrast_values
from orchestrator.core.text import pluralize, truncate_list
from orchestrator.errors import NextStep, RefusedError, Render, suggest_command, suggest_retry, suggest_variant
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import ObjectKey

_HIDDEN = "(hidden)"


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
    """The writes that an undo leaves for one reason."""

    why: LeftBecause
    writes: int
    objects: tuple[str, ...]


class NeighbourEntry(Frozen):
    """An adjacent action, what it shares with the undone one, and the command that undoes both.

    That command also undoes what others did to the objects in ``between``.
    """

    revisions: str
    subject: str
    undo: str
    between: tuple[str, ...]


def reverted_fields(item: RecoveryItem) -> tuple[RevertedField, ...]:
    def shown(value: Any) -> Any:
        return _HIDDEN if item.key.resource == "secrets" and value is not None else value

    return tuple(
        RevertedField(path=one.path, live=shown(one.live), restored=shown(one.restored), is_conflict=one.is_conflict)
        for one in (item.reversal.fields if item.reversal else ())
    )


def field_lines(item: RecoveryItem) -> Iterator[str]:
    """Yield the object, and each field with its live and its restored value."""
    yield f"{kubectl_name(item.key)}: {item.reason}" if item.reason else kubectl_name(item.key)
    remark = " (overwrites a later change)" if item.reversal and item.reversal.overwrites else " (conflict: stays)"
    for one in reverted_fields(item):
        live, restored = contrast_values(one.live, one.restored)
        yield f"~ {one.path}: {live} -> {restored}{remark if one.is_conflict else ''}"


@dataclass(frozen=True, slots=True)
class KubectlCommand:
    """How the operator runs kubectl on this cluster, whatever their current context is. ``route`` leads to a master."""

    options: tuple[str, ...]
    route: SshRoute | None = None

    def line(self, *words: str) -> str:
        command = shlex.join(("kubectl", *self.options, *words))
        if self.route is None:
            return command
        return shlex.join((*self.route.argv("-t"), command if self.route.user == "root" else f"sudo {command}"))


@dataclass(frozen=True, slots=True)
class UndoReport:
    """``created`` has the objects that the action created and that exist, each with any reason to keep it."""

    undo: Undo
    created: Mapping[ObjectKey, str]
    kubectl: KubectlCommand

    def lines(self, cluster: str, render: Render, *, is_plan: bool) -> Iterator[tuple[str, str]]:
        for number, left in enumerate(self._left_writes() if is_plan else ()):
            names = "" if left.why is LeftBecause.ROUTINE else f": {', '.join(truncate_list(left.objects))}"
            yield "" if number else "not undone", f"{pluralize(left.writes, 'write')} {left.why}{names}"
        for neighbour in self._neighbours(render) if is_plan else ():
            yield "related", f"revisions {neighbour.revisions} also changed {neighbour.subject}; to undo both:"
            yield "", neighbour.undo
            if neighbour.between:
                yield "", f"that range also has others' changes to {', '.join(truncate_list(neighbour.between))}"
        if kept := self._kept():
            yield "keep", f"the action created {pluralize(len(kept), 'object')} that may be in use"
            yield from (("", line) for line in truncate_list([f"{one.object}: {one.why}" for one in kept]))
        if commands := self._delete_commands():
            count = pluralize(len(self.created) - len(kept), "object")
            yield "not deleted", f"to delete {count} that the action created in {cluster}:"
            yield from (("", command) for command in commands)

    def document_parts(self, render: Render) -> dict[str, object]:
        return {
            "delete_commands": self._delete_commands(),
            "kept": self._kept(),
            "left_writes": self._left_writes(),
            "neighbours": self._neighbours(render),
        }

    def next_step(self, plan: RecoveryPlan) -> NextStep | None:
        """Suggest a look at the first conflict. `--replace` would lose that change, so it is not suggested."""
        for item in plan.items:
            key = item.key
            if item.obstacle == "doubt":
                return _suggest_undo(self.undo.doubtful[key])
            if item.obstacle == "later-change":
                name = f"{kubectl_resource(key)}/{key.name}"
                return suggest_command("changes", name, namespace=key.namespace, diff=True)
        unnamed = [f"{kubectl_resource(item.key)}/{item.key.name}" for item in plan.items if item.obstacle == "unnamed"]
        return suggest_variant("recover", *unnamed) if unnamed else None

    def _kept(self) -> tuple[KeptObject, ...]:
        return tuple(KeptObject(object=kubectl_name(key), why=why) for key, why in self.created.items() if why)

    def _left_writes(self) -> tuple[LeftWrites, ...]:
        return tuple(
            LeftWrites(why=why, writes=counts.total(), objects=tuple(map(kubectl_name, counts)))
            for why in LeftBecause
            if (counts := self.undo.left.get(why))
        )

    def _neighbours(self, render: Render) -> tuple[NeighbourEntry, ...]:
        return tuple(
            NeighbourEntry(
                revisions=str(one.revisions),
                subject=one.subject,
                undo=render(_suggest_undo(one.joint)),
                between=tuple(map(kubectl_name, one.between)),
            )
            for one in self.undo.neighbours
        )

    def _delete_commands(self) -> tuple[str, ...]:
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
                f"these revisions only complete what revisions {neighbour.revisions} began with {neighbour.subject}; "
                "undo them together",
                _suggest_undo(neighbour.joint),
            )


def _suggest_undo(revisions: RevisionRange) -> NextStep:
    """Another range has another plan, which the operator has not confirmed."""
    return suggest_retry(undo=str(revisions), confirm=None, replace=False)
