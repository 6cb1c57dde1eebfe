"""A recovery of objects, as lines and as JSON. Pure. No value of an object is in either."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Literal

from orchestrator.core.model.document import Document
from orchestrator.core.objects.names import kubectl_name, kubectl_resource
from orchestrator.core.objects.recovery import NAMESPACES, Item, Outcome, Recovery, RecoveryAction
from orchestrator.core.text import pluralize, truncate_list
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import ObjectKey


class RecoveredObject(Frozen):
    """An object and its fate. ``refused`` is why the API server would refuse it, ``failed`` why it did. It is written
    without its ``unknown_fields``, and its ``changed_fields`` differ from the snapshot's."""

    resource: str
    namespace: str
    name: str
    fate: RecoveryAction
    why: str
    refused: str
    failed: str
    unknown_fields: tuple[str, ...]
    changed_fields: tuple[str, ...]


class MissingObject(Frozen):
    """A cluster-wide object that is in the snapshot, not in the cluster, and ``needed_by`` a chosen object."""

    resource: str
    name: str
    needed_by: str


class RecoveryDocument(Document):
    """A recovery of objects. ``written`` is null for a plan. ``cluster_check`` is empty if the snapshot is known to be
    of this cluster."""

    kind: Literal["recovery"] = "recovery"
    snapshot: str
    cluster: str
    written: int | None
    objects: tuple[RecoveredObject, ...]
    cluster_check: str
    missing: tuple[MissingObject, ...]


_FATES = {
    RecoveryAction.CREATE: ("create", "{}, in this order"),
    RecoveryAction.RECONNECT: ("reconnect", "{}: existing ones, to their claims or owners"),
    RecoveryAction.REPLACE: ("replace", "{}, different in the cluster and maybe newer"),
    RecoveryAction.DIFFERS: ("left alone", "{}, different in the cluster and maybe newer (see --replace)"),
    RecoveryAction.SAME: ("the same", "{}"),
    RecoveryAction.IN_THE_WAY: ("in the way", "{}, not recovered"),
    RecoveryAction.UNREADABLE: ("unreadable", "{}, not recovered"),
    RecoveryAction.ENDED: ("left out", "{}, finished: would run again"),
    RecoveryAction.EXCLUDED: ("left out", "{}, of kinds that are recovered only by name"),
    RecoveryAction.MADE_AGAIN: ("left out", "{}, recreated by the cluster"),
}


def recovery_lines(snapshot: str, cluster: str, made: Recovery) -> Iterator[tuple[str, str]]:
    """The plan: what happens to which objects."""
    yield "from", snapshot
    yield "into", cluster
    if made.cluster_check:
        yield "", made.cluster_check
    for fate, (label, words) in _FATES.items():
        items = [it for it in made.items if it.fate is fate]
        if items:
            yield label, words.format(pluralize(len(items), "object"))
            yield from (
                ("", line) for line in _names([it for it in items if it.why or fate is not RecoveryAction.SAME])
            )
    yield from _changes([it for it in made.items if it.fate is RecoveryAction.CREATE])
    if made.missing:
        yield "missing", f"{pluralize(len(made.missing), 'cluster-wide object')}, not recovered by this command"
        needed = {key: f"for {kubectl_name(user)}" for key, user in made.missing.items()}
        yield from (("", line) for line in truncate_list(tuple(_reasons(needed))))
    yield from _incomplete(made.unknown)
    if made.refused:
        yield "refused", f"the API server would refuse {pluralize(len(made.refused), 'object')}"
        yield from (("", line) for line in truncate_list(tuple(_reasons(made.refused))))


def _changes(created: Sequence[Item]) -> Iterator[tuple[str, str]]:
    """How created objects differ from their originals, by resource."""
    if created:
        yield "changes", "created objects get a new UID, creation time and status"
    for resource, group in groupby(created, key=lambda it: kubectl_resource(it.key)):
        if paths := sorted({path for it in group for path in it.changed}):
            yield "", f"{resource}: {', '.join(paths)}"


def following_words(made: Recovery) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield what else the operator may want to recover, and the arguments of the command that does it."""
    if made.missing:
        yield "what is missing", tuple(f"{key.resource}/{key.name}" for key in made.missing)
    for resource in made.instances:
        yield f"the objects of {resource}", (resource,)
    if all(it.key.resource == NAMESPACES for it in made.items):
        yield "what is in the namespace", tuple(word for it in made.items for word in ("-n", it.key.name))


def _incomplete(unknown: Mapping[ObjectKey, tuple[str, ...]]) -> Iterator[tuple[str, str]]:
    if unknown:
        yield "incomplete", f"{pluralize(len(unknown), 'object')}, without fields that this program does not know"
        fields = {key: ", ".join(paths) for key, paths in unknown.items()}
        yield from (("", line) for line in truncate_list(tuple(_reasons(fields))))


def _names(items: Sequence[Item]) -> Iterator[str]:
    """A line for each resource, and one for each object with more to say."""
    for resource, group in groupby(items, key=lambda it: kubectl_resource(it.key)):
        found = tuple(group)
        if plain := [it.key.full_name for it in found if not it.why]:
            yield f"{resource} {', '.join(truncate_list(plain))}"
        yield from truncate_list([f"{resource} {it.key.full_name}: {it.why}" for it in found if it.why])


def _reasons(why: Mapping[ObjectKey, str]) -> Iterator[str]:
    yield from (f"{kubectl_name(key)}: {reason}" for key, reason in why.items())


def result_lines(made: Recovery, outcome: Outcome) -> Iterator[tuple[str, str]]:
    """How it ended."""
    failed = outcome.failed
    done = len(made.written) - len(failed)
    yield "recovered", f"{done:,} of {pluralize(len(made.written), 'object')}"
    yield from _incomplete({key: paths for key, paths in made.unknown.items() if key not in failed})
    yield from (("changed", line) for line in truncate_list(tuple(_reasons(outcome.remarks))))
    yield from (("failed", line) for line in truncate_list(tuple(_reasons(failed))))


def recovery_json(snapshot: str, cluster: str, made: Recovery, outcome: Outcome | None = None) -> RecoveryDocument:
    """Every object with its fate; a plan has no ``outcome``."""
    result = outcome or Outcome({})
    rows = (
        RecoveredObject(
            resource=it.key.resource,
            namespace=it.key.namespace,
            name=it.key.name,
            fate=it.fate,
            why=result.remarks.get(it.key, it.why),
            refused=made.refused.get(it.key, ""),
            failed=result.failed.get(it.key, ""),
            unknown_fields=made.unknown.get(it.key, ()),
            changed_fields=it.changed,
        )
        for it in made.items
    )
    return RecoveryDocument(
        snapshot=snapshot,
        cluster=cluster,
        written=None if outcome is None else len(made.written) - len(outcome.failed),
        objects=tuple(rows),
        cluster_check=made.cluster_check,
        missing=tuple(
            MissingObject(resource=key.resource, name=key.name, needed_by=kubectl_name(user))
            for key, user in made.missing.items()
        ),
    )
