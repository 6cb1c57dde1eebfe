"""The `snapshot ls` and `snapshot get` commands."""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.config.yaml_writer import write_yaml
from orchestrator.adapters.screen.layout import print_pairs
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.app.objects import reading
from orchestrator.app.objects.reading import SnapshotObject
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.objects.export_gaps import absent_claims, lost_references
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.option_values import OUTPUT_FORMATS
from orchestrator.core.report.objects.contents import ObjectCounts, ObjectList, unknown_field_comments
from orchestrator.core.report.output import Export
from orchestrator.core.report.replay import replay_lines
from orchestrator.core.text import join_names, one_per_line, pluralize, truncate_list
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.store import ObjectStore, StoredObject


@dataclass(frozen=True, slots=True)
class ListRequest:
    """Objects in a snapshot. ``what`` is `KIND` or `KIND/NAME`; an empty value matches everything."""

    snapshot: SnapshotRequest
    what: str
    namespace: str


@dataclass(frozen=True, slots=True)
class GetRequest(ListRequest):
    output_format: str = "yaml"
    for_apply: bool = False
    show_secrets: bool = False
    encryption_config: str | None = None

    def __post_init__(self) -> None:
        if self.output_format not in OUTPUT_FORMATS:
            raise UsageError(f"unknown format {self.output_format!r} (expected one of {', '.join(OUTPUT_FORMATS)})")
        if not (self.what or self.namespace):
            next_step = suggest_command("snapshot ls", self.snapshot.typed)
            raise UsageError("specify an object, a kind, or a namespace with -n", next_step)


async def list_objects(request: ListRequest, session: Session) -> ObjectCounts | ObjectList:
    path = await _load(request.snapshot, session)
    with interruptible():
        store = reading.open_object_store(path, session.reporter)
        queries = reading.build_queries(store, request.what, [request.namespace])
        if request.what:
            return ObjectList(reading.find_objects(store, queries))
        return ObjectCounts(store.counts, request.namespace)


async def get_objects(request: GetRequest, session: Session) -> Export:
    keys = await KeySource.open(request.encryption_config, session)
    path = await _load(request.snapshot, session, keys)
    damage = None
    with interruptible():
        if request.for_apply:
            store, damage = reading.open_checked_store(path, session.reporter)
        else:
            store = reading.open_object_store(path, session.reporter)
        queries = reading.build_queries(store, request.what, [request.namespace], keys.known)
        stored = reading.find_objects(store, queries)
    if request.output_format == "raw":
        return Export(_raw_value(stored, show_secrets=request.show_secrets))
    if request.for_apply and not request.what:
        stored = reading.with_namespace_object(store, stored, request.namespace)
    if request.for_apply and not request.show_secrets:
        stored = _without_secrets(stored, session)
    if any(encryption_key_name(entry.value) for entry in stored):
        await keys.fetch()
    with interruptible():
        decoded = reading.decode_objects(stored, keys.known, secrets=request.show_secrets)
        if not request.for_apply:
            return _export(decoded, Gaps(), request.output_format, session)
        objects = list(decoded)
        gaps = _find_gaps(objects, store, damage, session.warn)
        prepared = reading.prepare_for_apply(objects, store, keys.known, is_named=bool(queries[0].name))
        return _export(list(prepared), gaps, request.output_format, session)


async def _load(request: SnapshotRequest, session: Session, keys: KeySource | None = None) -> Path:
    source = await load_snapshot(request, session, keys)
    show_replay(source, session)
    return source.path


def show_replay(snapshot: ReadableSnapshot, session: Session) -> None:
    """Show on standard error how a snapshot was replayed, if it was."""
    if snapshot.replay:
        with session.reporter.suspended():
            print_pairs(stderr_console(), replay_lines(snapshot.replay))


def _raw_value(stored: list[StoredObject], *, show_secrets: bool) -> bytes:
    if not show_secrets and any(entry.key.resource == "secrets" for entry in stored):
        raise UsageError("this is a Secret: add --show-secrets")
    if len(stored) != 1:
        raise UsageError(f"{len(stored)} objects match, but `-o raw` needs exactly one: specify KIND/NAME")
    return stored[0].value


def _without_secrets(stored: list[StoredObject], session: Session) -> list[StoredObject]:
    others = [entry for entry in stored if entry.key.resource != "secrets"]
    if secret_count := len(stored) - len(others):
        session.warn(f"{pluralize(secret_count, 'Secret')} omitted: add --show-secrets")
    return others


def _export(objects: Iterable[SnapshotObject], gaps: Gaps, output_format: str, session: Session) -> Export:
    """Keep only the text of each object. A decoded object takes several times as much memory."""
    texts = []
    faults = []
    for entry in objects:
        name = f"{entry.key.resource} {entry.key.full_name}"
        if entry.fault:
            faults.append(f"{name}: {entry.fault}")
        elif entry.key not in gaps.held_back:
            texts.append(_object_text(entry, output_format))
            if paths := ", ".join(field.path for field in entry.unknown):
                session.warn(f"{name}: unknown fields appear only as YAML comments: {paths}")
    text = "---\n".join(texts) if output_format == "yaml" else _json_list(texts)
    if gaps.problems:
        problems = (*truncate_list(gaps.problems), *truncate_list(faults))
        return Export(text, RefusedError(one_per_line("the export is incomplete", problems)))
    message = one_per_line(f"cannot read {pluralize(len(faults), 'object')}", truncate_list(faults))
    return Export(text, RefusedError(message) if faults else None)


def _object_text(entry: SnapshotObject, output_format: str) -> str:
    if output_format == "yaml":
        return unknown_field_comments(entry.unknown) + write_yaml(entry.value)
    return json.dumps(entry.value, indent=2, sort_keys=True, ensure_ascii=False)


def _json_list(texts: list[str]) -> str:
    """Return the only object, or else a List, as kubectl does."""
    if len(texts) == 1:
        return f"{texts[0]}\n"
    items = "[]"
    if texts:
        indented = ",\n".join(texts).replace("\n", "\n    ")  # JSON has no line break inside a string
        items = f"[\n    {indented}\n  ]"
    return f'{{\n  "apiVersion": "v1",\n  "items": {items},\n  "kind": "List"\n}}\n'


@dataclass(frozen=True, slots=True)
class Gaps:
    """The objects that are unsafe to apply, and the lines of the error.

    They are left out, because a pipe into `kubectl` ignores the exit code.
    """

    held_back: frozenset[ObjectKey] = frozenset()
    problems: tuple[str, ...] = ()


def _find_gaps(
    objects: Sequence[SnapshotObject], store: ObjectStore, damage: str | None, warn: Callable[[str], None]
) -> Gaps:
    """Hold back a StatefulSet whose PVC cannot be read, or may have been on a damaged page.

    A PVC that the operator has not selected may well exist in the cluster, so that is only a warning.
    """
    values = {entry.key: entry.value for entry in objects if not entry.fault}
    unreadable = {entry.key for entry in objects if entry.fault}
    absent = absent_claims(values, values)
    if not (absent or damage):
        return Gaps()
    stored = store.object_keys()
    problems = []
    if damage:
        problems.append(f"the file is damaged, so objects may be missing, outdated or altered: {damage}")
    held_back = set()
    for key, claims in absent.items():
        may_be_lost = unreadable | (set(claims) - stored) if damage else unreadable
        lost = [claim.name for claim in claims if claim in may_be_lost]
        unselected = [claim.name for claim in claims if claim in stored]
        if lost:
            held_back.add(key)
            reason = f"without the PVC {join_names(lost)}, it would start on an empty volume"
            problems.append(f"{kubectl_name(key)} was left out: {reason}")
        elif unselected:
            warn(f"{kubectl_name(key)} will start on an empty volume, unless the PVC {join_names(unselected)} exists")
    if damage:
        problems += [f"{kubectl_name(key)} is referenced, but missing" for key in lost_references(values, stored)]
    return Gaps(frozenset(held_back), tuple(problems))
