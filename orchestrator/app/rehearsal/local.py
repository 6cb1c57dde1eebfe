"""`rehearse`: restores a snapshot into an etcd on this laptop, and asks it. An API server lists what is in it."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote

from orchestrator.adapters.rehearsal.api_server import ApiProgram, ThrowawayApi, find_api_server
from orchestrator.adapters.rehearsal.etcd import Programs, ThrowawayEtcd, find_programs
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.rehearsal.binaries import RehearsalPrograms
from orchestrator.app.session.local_snapshot import Located, reading
from orchestrator.app.sources.locations import private_spool
from orchestrator.core.rehearsal.api import (
    API_SERVER,
    NAMES_ONLY,
    PAGE,
    READY_S,
    ApiRehearsal,
    Listed,
    group_versions,
    judge,
    lists_of,
    refuse_encrypted,
)
from orchestrator.core.rehearsal.result import LOG_BYTES, Rehearsal, within_s
from orchestrator.core.text import format_size
from orchestrator.errors import OrchestratorError, UsageError, suggest_external
from orchestrator.etcd.members import AnswerError, HashKv, parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.ports import Reporter

T = TypeVar("T")

_POLL_S = 0.05


def rehearse_with(source: Located, programs: RehearsalPrograms, keys: Path | None, reporter: Reporter) -> Rehearsal:
    """Rehearse on this laptop with the binaries that the operator chose. ``keys`` is an encryption configuration."""
    with programs.unpacked(reporter) as unpacked:
        api = find_api_server(unpacked.api_server, keys, is_needed=unpacked.needs_api)
        return rehearse(source, unpacked.etcd, reporter, api)


def rehearse(source: Located, etcd: Path | None, reporter: Reporter, api: ApiProgram | None = None) -> Rehearsal:
    """Restore the file, start etcd on it, and compare; then have an API server list all objects. Leaves nothing.

    Raises UsageError without etcd or without room, SnapshotError if the file is not whole, OrchestratorError if etcd
    refuses it.
    """
    programs = find_programs(etcd)
    reporter.note(f"reading {source.address}")
    contents = ContentsReader()
    with reading(source.path, reporter) as progress:
        facts = open_snapshot(source.path, *((contents,) if api else ()), allow_unhashed=True, progress=progress).facts
    found = contents.result()
    if api and not api.encryption:
        refuse_encrypted(found)
    with private_spool() as spool:
        _refuse_small_disk(spool, facts)
        with ThrowawayEtcd(programs, source.path, spool.path / "data", is_hashed=facts.hashed) as member:
            served = _serve(member, programs, facts, reporter)
            return replace(served, api=_list_all(member, api, found, reporter)) if api else served


def _serve(member: ThrowawayEtcd, programs: Programs, facts: SnapshotFacts, reporter: Reporter) -> Rehearsal:
    limit_s = within_s(facts.size_bytes)
    reporter.note(f"restoring it with etcd {programs.version}")
    began_s = time.monotonic()
    _wait(lambda: member.is_restored or None, member, limit_s)
    restored_s = time.monotonic()
    reporter.note("starting etcd")
    answer = _wait(lambda: _hash_kv(member), member, limit_s)
    return Rehearsal(facts, answer, programs.version, restored_s - began_s, time.monotonic() - restored_s)


def _list_all(member: ThrowawayEtcd, program: ApiProgram, contents: Contents, reporter: Reporter) -> ApiRehearsal:
    """Start an API server, and list every resource. Raises OrchestratorError if it does not become ready."""
    reporter.note(f"starting an API server {program.version}")
    began_s = time.monotonic()
    api = ThrowawayApi(program, member, contents.prefix)
    _wait(lambda: api.is_ready or None, member, READY_S, API_SERVER)
    ready_s = time.monotonic() - began_s
    reporter.note("listing all objects")
    paths: dict[str, str] = {}
    for version in group_versions(api.ask("/apis")):
        paths = dict(lists_of(version, api.ask(version))) | paths  # all versions read the same objects
    listed = [_list(api, resource, path) for resource, path in paths.items()]
    return judge(contents, listed, program.version, ready_s)


def _list(api: ThrowawayApi, resource: str, path: str) -> Listed:
    """List a resource in pages: the API server decodes and decrypts each object."""
    number, following = 0, ""
    while True:
        answer = api.ask(f"{path}?limit={PAGE}&continue={quote(following)}", NAMES_ONLY)
        if not answer.is_good:
            return Listed(resource, number, answer.message)
        number += len(answer.body.get("items") or ())
        following = answer.body.get("metadata", {}).get("continue", "")
        if not following:
            return Listed(resource, number)


def _hash_kv(member: ThrowawayEtcd) -> HashKv | None:
    """Its HashKV at the current revision: nobody writes to it."""
    try:
        return parse_hash_kv(member.ask("/members/hashkv", '{"revision": 0}'))
    except AnswerError:
        return None


def _wait(ask: Callable[[], T | None], member: ThrowawayEtcd, within_s: float, client: str = "") -> T:
    """Return the first answer. Raises OrchestratorError with the last words of etcd, or of its client, if that ends or
    takes too long."""
    name, said = client or "etcd", partial(member.last_words, client)
    until_s = time.monotonic() + within_s
    while (answer := ask()) is None:
        if member.has_ended(client):
            raise OrchestratorError(f"{name} does not take the snapshot: {said()}")
        if time.monotonic() > until_s:
            raise OrchestratorError(f"{name} did not serve the snapshot within {within_s:.0f} s: {said()}")
        time.sleep(_POLL_S)
    return answer


def _refuse_small_disk(spool: Spool, facts: SnapshotFacts) -> None:
    needed, free = facts.size_bytes + LOG_BYTES, spool.free_bytes()
    if free < needed:
        what = f"{spool.path} has {format_size(free)} free, and a rehearsal needs {format_size(needed)}; set TMPDIR to another disk"
        raise UsageError(what, suggest_external("ls", "-ld", str(spool.path)))
