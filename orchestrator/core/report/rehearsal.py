"""The result of a rehearsal, as lines and as JSON. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from orchestrator.core.model.document import Document
from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.text import format_duration, format_size, join_names, pluralize, truncate_list
from orchestrator.frozen import Frozen, HashNumber


class Content(Frozen):
    """What a store holds, in two numbers."""

    revision: int
    hash_kv: HashNumber


class RehearsalDocument(Document):
    """The verdict and the figures of a rehearsal; ``expected`` is what the file promises. ``api`` is null if no API
    server was asked; ``host`` is empty if it was on the laptop. The outages are estimates for a real restore."""

    kind: Literal["rehearsal"] = "rehearsal"
    path: str
    host: str
    is_good: bool
    etcd_version: str
    revision: int
    hash_kv: HashNumber
    expected: Content
    live_keys: int
    size_bytes: int
    restore_s: float
    start_s: float
    manual_outage_s: int
    aided_outage_s: int
    api: ApiRehearsal | None


def rehearsal_lines(found: Rehearsal) -> Iterator[tuple[str, str]]:
    """The verdict first, then the figures."""
    facts, answer = found.snapshot, found.answer
    if found.is_good:
        yield "result", "good: etcd has restored the file, and serves exactly what it has"
    elif found.is_served:
        yield "result", "NOT good: etcd serves the file, but the API server cannot read all of it"
    else:
        yield "result", "NOT good: etcd serves something else than the file has"
        yield "expected", f"revision {facts.revision}, HashKV {facts.hash_kv}"
    yield "etcd", f"{found.etcd_version}, on {found.host or 'this laptop'}"
    yield "revision", str(answer.revision)
    yield "HashKV", str(answer.hash_kv)
    yield "content", f"{pluralize(facts.live_keys, 'key')}, {format_size(facts.size_bytes)}"
    yield "time", f"{format_duration(found.restore_s)} to restore, {format_duration(found.start_s)} until etcd answered"
    if found.is_good:
        manual, aided = format_duration(found.manual_outage_s), format_duration(found.aided_outage_s)
        yield "outage", f"about {manual} in a real restore ({aided} if aided), on masters this fast"
    if found.api:
        yield from _api_lines(found.api)


def _api_lines(api: ApiRehearsal) -> Iterator[tuple[str, str]]:
    yield "API server", f"{api.version}, ready after {format_duration(api.ready_s)}"
    yield "listed", f"{pluralize(api.objects, 'object')} of {pluralize(api.resources, 'resource')}"
    for fault in truncate_list(api.faults):
        yield "fault", fault
    if api.unread:
        yield "not listed", f"{join_names(api.unread)}: only a webhook of the cluster can convert them"


def rehearsal_json(path: str, found: Rehearsal) -> RehearsalDocument:
    """The verdict and the figures."""
    facts, answer = found.snapshot, found.answer
    return RehearsalDocument(
        path=path,
        host=found.host,
        is_good=found.is_good,
        etcd_version=found.etcd_version,
        revision=answer.revision,
        hash_kv=answer.hash_kv,
        expected=Content(revision=facts.revision, hash_kv=facts.hash_kv),
        live_keys=facts.live_keys,
        size_bytes=facts.size_bytes,
        restore_s=round(found.restore_s, 1),
        start_s=round(found.start_s, 1),
        manual_outage_s=round(found.manual_outage_s),
        aided_outage_s=round(found.aided_outage_s),
        api=found.api,
    )
