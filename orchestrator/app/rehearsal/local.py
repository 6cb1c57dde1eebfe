"""The `rehearse` command: restore a snapshot into a temporary etcd on the laptop, and verify what it serves.

Optionally, a temporary API server lists every object to show that it can be decrypted and decoded.
"""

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
    """Rehearse on the laptop with the binaries that the operator chose. ``keys`` is an encryption configuration."""
    with programs.unpacked(reporter) as unpacked:
        api = find_api_server(unpacked.api_server, keys, is_needed=unpacked.needs_api)
        return rehearse(source, unpacked.etcd, reporter, api)


def rehearse(source: Located, etcd: Path | None, reporter: Reporter, api: ApiProgram | None = None) -> Rehearsal:
    """Restore a snapshot, start etcd on it, and compare etcd's HashKV with the file's.

    With ``api``, an API server then lists all objects. No files or processes are left behind.

    Raises UsageError if etcd or disk space is lacking, SnapshotError if the file is damaged, and OrchestratorError if
    etcd rejects the snapshot.
    """
    binaries = find_programs(etcd)
    reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    with reading(source.path, reporter) as progress:
        facts = open_snapshot(source.path, *((reader,) if api else ()), allow_unhashed=True, progress=progress).facts
    contents = reader.result()
    if api and not api.encryption:
        refuse_encrypted(contents)
    with private_spool() as spool:
        _require_disk_space(spool, facts)
        with ThrowawayEtcd(binaries, source.path, spool.path / "data", is_hashed=facts.hashed) as member:
            rehearsal = _restore_and_serve(member, binaries, facts, reporter)
            return replace(rehearsal, api=_list_all_resources(member, api, contents, reporter)) if api else rehearsal


def _restore_and_serve(
    member: ThrowawayEtcd, binaries: Programs, facts: SnapshotFacts, reporter: Reporter
) -> Rehearsal:
    limit_s = within_s(facts.size_bytes)
    reporter.note(f"restoring the snapshot with etcd {binaries.version}")
    started_s = time.monotonic()
    _wait_for(lambda: member.is_restored or None, member, limit_s)
    restored_s = time.monotonic()
    reporter.note("starting etcd")
    hash_kv = _wait_for(lambda: _hash_kv(member), member, limit_s)
    return Rehearsal(facts, hash_kv, binaries.version, restored_s - started_s, time.monotonic() - restored_s)


def _list_all_resources(
    member: ThrowawayEtcd, binary: ApiProgram, contents: Contents, reporter: Reporter
) -> ApiRehearsal:
    """Start an API server, and list every resource. Raises OrchestratorError if it does not become ready."""
    reporter.note(f"starting an API server {binary.version}")
    started_s = time.monotonic()
    api = ThrowawayApi(binary, member, contents.prefix)
    _wait_for(lambda: api.is_ready or None, member, READY_S, API_SERVER)
    ready_s = time.monotonic() - started_s
    reporter.note("listing all objects")
    paths: dict[str, str] = {}
    for version in group_versions(api.ask("/apis")):
        paths = dict(lists_of(version, api.ask(version))) | paths  # all versions read the same objects
    listings = [_list_resource(api, resource, path) for resource, path in paths.items()]
    return judge(contents, listings, binary.version, ready_s)


def _list_resource(api: ThrowawayApi, resource: str, path: str) -> Listed:
    """List a resource page by page, which makes the API server decrypt and decode each object."""
    count, token = 0, ""
    while True:
        response = api.ask(f"{path}?limit={PAGE}&continue={quote(token)}", NAMES_ONLY)
        if not response.is_good:
            return Listed(resource, count, response.message)
        count += len(response.body.get("items") or ())
        token = response.body.get("metadata", {}).get("continue", "")
        if not token:
            return Listed(resource, count)


def _hash_kv(member: ThrowawayEtcd) -> HashKv | None:
    """Return the member's HashKV, or None if it does not respond yet.

    The current revision is the snapshot's, because nothing writes to this member.
    """
    try:
        return parse_hash_kv(member.ask("/members/hashkv", '{"revision": 0}'))
    except AnswerError:
        return None


def _wait_for(poll: Callable[[], T | None], member: ThrowawayEtcd, timeout_s: float, client: str = "") -> T:
    """Call ``poll`` until it returns a value, and return that value.

    ``client`` names the process to wait for if that is not etcd itself. Raises OrchestratorError with the process's
    last output if it exits or the timeout expires.
    """
    name, last_output = client or "etcd", partial(member.last_words, client)
    deadline_s = time.monotonic() + timeout_s
    while (result := poll()) is None:
        if member.has_ended(client):
            raise OrchestratorError(f"{name} rejected the snapshot: {last_output()}")
        if time.monotonic() > deadline_s:
            raise OrchestratorError(f"{name} did not serve the snapshot within {timeout_s:.0f} s: {last_output()}")
        time.sleep(_POLL_S)
    return result


def _require_disk_space(spool: Spool, facts: SnapshotFacts) -> None:
    needed, free = facts.size_bytes + LOG_BYTES, spool.free_bytes()
    if free < needed:
        raise UsageError(
            f"{spool.path} has {format_size(free)} free, and a rehearsal needs {format_size(needed)}; "
            "set TMPDIR to another disk",
            suggest_external("ls", "-ld", str(spool.path)),
        )
