"""A recovery of objects, as lines and as JSON. Pure. No value of an object is in either."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Literal

from orchestrator.core.model.document import Document
from orchestrator.core.snapshots.recovery import Fate, Item, Recovery
from orchestrator.core.text import count, few
from orchestrator.etcd.api_groups import served_as
from orchestrator.etcd.frozen import Frozen
from orchestrator.etcd.registry import ObjectKey


class RecoveredObject(Frozen):
    """An object and its fate. ``refused`` is why the API server would refuse it, ``failed`` why it did. It is written
    without its ``unknown_fields``."""

    resource: str
    namespace: str
    name: str
    fate: Fate
    why: str
    refused: str
    failed: str
    unknown_fields: tuple[str, ...]


class RecoveryDocument(Document):
    """A recovery of objects. ``written`` is null for a plan."""

    kind: Literal["recovery"] = "recovery"
    snapshot: str
    cluster: str
    written: int | None
    objects: tuple[RecoveredObject, ...]


_FATES = {
    Fate.CREATE: ("create", "{}, in this order"),
    Fate.RECONNECT: ("reconnect", "{}: existing volumes, for their new claims"),
    Fate.REPLACE: ("replace", "{}, different in the cluster and maybe newer"),
    Fate.DIFFERS: ("left alone", "{}, different in the cluster and maybe newer (see --replace)"),
    Fate.SAME: ("the same", "{}"),
    Fate.IN_THE_WAY: ("in the way", "{}, not recovered"),
    Fate.UNREADABLE: ("unreadable", "{}, not recovered"),
    Fate.ENDED: ("left out", "{}, finished: would run again"),
    Fate.MADE_AGAIN: ("left out", "{}, made again by the cluster"),
}
_SHORT = (Fate.SAME, Fate.MADE_AGAIN)
"""Fates of which the number is enough."""


def recovery_lines(snapshot: str, cluster: str, made: Recovery) -> Iterator[tuple[str, str]]:
    """The plan: what happens to which objects."""
    yield "from", snapshot
    yield "into", cluster
    for fate, (label, words) in _FATES.items():
        items = [it for it in made.items if it.fate is fate]
        if items:
            yield label, words.format(count(len(items), "object"))
            yield from (("", line) for line in ([] if fate in _SHORT else _names(items)))
    yield from _incomplete(made.unknown)
    if made.refused:
        yield "refused", f"the API server would refuse {count(len(made.refused), 'object')}"
        yield from (("", line) for line in few(tuple(_reasons(made.refused))))


def _incomplete(unknown: Mapping[ObjectKey, tuple[str, ...]]) -> Iterator[tuple[str, str]]:
    if unknown:
        yield "incomplete", f"{count(len(unknown), 'object')}, without fields that this program does not know"
        fields = {key: ", ".join(paths) for key, paths in unknown.items()}
        yield from (("", line) for line in few(tuple(_reasons(fields))))


def _names(items: Sequence[Item]) -> Iterator[str]:
    """A line for each resource, and one for each object with more to say."""
    for resource, group in groupby(items, key=lambda it: _kubectl_name(it.key)):
        found = tuple(group)
        if plain := [it.key.full_name for it in found if not it.why]:
            yield f"{resource} {', '.join(few(plain))}"
        yield from few([f"{resource} {it.key.full_name}: {it.why}" for it in found if it.why])


def _kubectl_name(key: ObjectKey) -> str:
    """The resource as kubectl names it."""
    return key.resource if "." in key.resource else served_as(key.resource).rpartition("/")[2] or key.resource


def _reasons(why: Mapping[ObjectKey, str]) -> Iterator[str]:
    yield from (f"{_kubectl_name(key)} {key.full_name}: {reason}" for key, reason in why.items())


def result_lines(made: Recovery, failed: Mapping[ObjectKey, str]) -> Iterator[tuple[str, str]]:
    """How it ended."""
    done = len(made.written) - len(failed)
    yield "recovered", f"{done:,} of {count(len(made.written), 'object')}"
    yield from _incomplete({key: paths for key, paths in made.unknown.items() if key not in failed})
    yield from (("failed", line) for line in few(tuple(_reasons(failed))))


def recovery_json(
    snapshot: str, cluster: str, made: Recovery, failed: Mapping[ObjectKey, str] | None = None
) -> RecoveryDocument:
    """Every object with its fate; a plan has no ``failed``."""
    rows = (
        RecoveredObject(
            resource=it.key.resource,
            namespace=it.key.namespace,
            name=it.key.name,
            fate=it.fate,
            why=it.why,
            refused=made.refused.get(it.key, ""),
            failed=(failed or {}).get(it.key, ""),
            unknown_fields=made.unknown.get(it.key, ()),
        )
        for it in made.items
    )
    written = None if failed is None else len(made.written) - len(failed)
    return RecoveryDocument(snapshot=snapshot, cluster=cluster, written=written, objects=tuple(rows))
