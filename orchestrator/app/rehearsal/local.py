"""The `rehearse` command: restore a snapshot into a temporary etcd on the laptop, and verify what it serves.

Optionally, a temporary API server lists every object, which shows that the objects can be decrypted and decoded.
"""

import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from urllib.parse import quote

from orchestrator.adapters.rehearsal.api_server import ApiServerBinary, TemporaryApiServer, find_api_server
from orchestrator.adapters.rehearsal.etcd import EtcdBinaries, TemporaryEtcd, find_etcd_binaries
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool, private_spool
from orchestrator.app.rehearsal.binaries import RehearsalBinaries
from orchestrator.app.session.local_snapshot import ReadableSnapshot, reading_progress
from orchestrator.core.rehearsal.api import (
    API_READY_TIMEOUT_S,
    API_SERVER_BINARY,
    LIST_PAGE_SIZE,
    METADATA_ONLY_MEDIA_TYPE,
    ApiRehearsal,
    ResourceListing,
    evaluate_listings,
    group_versions,
    listable_resources,
    refuse_encrypted,
)
from orchestrator.core.rehearsal.result import WAL_RESERVE_BYTES, Rehearsal, restore_timeout_s
from orchestrator.core.text import format_size
from orchestrator.errors import OrchestratorError, UsageError, suggest_external
from orchestrator.etcd.legacy import needs_snapshot_for_hash
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import Contents, ContentsReader
from orchestrator.ports import Reporter

_POLL_S = 0.05


def rehearse_with_binaries(
    source: ReadableSnapshot, programs: RehearsalBinaries, keys: Path | None, reporter: Reporter, *, skips_api: bool
) -> Rehearsal:
    """Rehearse on the laptop with the chosen binaries. ``keys`` is the path of an encryption configuration."""
    with programs.extract_images(reporter) as unpacked:
        api = None if skips_api else find_api_server(unpacked.api_server, keys, required=unpacked.needs_api)
        return rehearse(source, unpacked.etcd, reporter, api)


def rehearse(
    source: ReadableSnapshot, etcd: Path | None, reporter: Reporter, api: ApiServerBinary | None = None
) -> Rehearsal:
    """Restore a snapshot, start etcd on it, and compare etcd's HashKV with the file's.

    ``etcd`` is the directory with etcd's binaries, or None to search the PATH. With ``api``, an API server then lists
    all objects. No files or processes are left behind.

    Raises UsageError if etcd is not found or the disk is too full. Raises SnapshotError if the file is damaged, and
    OrchestratorError if etcd rejects the snapshot.
    """
    binaries = find_etcd_binaries(etcd)
    if needs_snapshot_for_hash(binaries.version):
        raise UsageError(
            f"etcd {binaries.version} is too old to rehearse: pass the directory of 3.4.4 or newer with --etcd"
        )
    reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    with reading_progress(source.path, reporter) as progress:
        facts = open_snapshot(source.path, *((reader,) if api else ()), allow_unhashed=True, progress=progress).facts
    contents = reader.result()
    if api and not api.encryption:
        refuse_encrypted(contents)
    with private_spool() as spool:
        _require_disk_space(spool, facts)
        with TemporaryEtcd(binaries, source.path, spool.path / "data", is_hashed=facts.hashed) as member:
            rehearsal = _restore_and_serve(member, binaries, facts, reporter)
            return replace(rehearsal, api=_list_all_resources(member, api, contents, reporter)) if api else rehearsal


def _restore_and_serve(
    member: TemporaryEtcd, binaries: EtcdBinaries, facts: SnapshotFacts, reporter: Reporter
) -> Rehearsal:
    limit_s = restore_timeout_s(facts.size_bytes)
    reporter.note(f"restoring the snapshot with etcd {binaries.version}")
    started_s = time.monotonic()
    _wait_for(lambda: member.is_restored or None, member, limit_s)
    restored_s = time.monotonic()
    reporter.note("starting etcd")
    hash_kv = _wait_for(lambda: _hash_kv(member), member, limit_s)
    return Rehearsal(facts, hash_kv, binaries.version, restored_s - started_s, time.monotonic() - restored_s)


def _list_all_resources(
    member: TemporaryEtcd, binary: ApiServerBinary, contents: Contents, reporter: Reporter
) -> ApiRehearsal:
    """Start an API server, and list every resource. Raises OrchestratorError if it does not become ready."""
    reporter.note(f"starting an API server {binary.version}")
    started_s = time.monotonic()
    api = TemporaryApiServer(binary, member, contents.prefix)
    _wait_for(lambda: api.is_ready or None, member, API_READY_TIMEOUT_S, API_SERVER_BINARY)
    ready_s = time.monotonic() - started_s
    reporter.note("listing all objects")
    paths: dict[str, str] = {}
    for version in group_versions(api.get("/apis")):
        paths = dict(listable_resources(version, api.get(version))) | paths  # all versions read the same objects
    listings = [_list_resource(api, resource, path) for resource, path in paths.items()]
    return evaluate_listings(contents, listings, binary.version, ready_s)


def _list_resource(api: TemporaryApiServer, resource: str, path: str) -> ResourceListing:
    """List a resource page by page, which makes the API server decrypt and decode each object."""
    count, token = 0, ""
    while True:
        response = api.get(f"{path}?limit={LIST_PAGE_SIZE}&continue={quote(token)}", METADATA_ONLY_MEDIA_TYPE)
        if not response.is_success:
            return ResourceListing(resource, count, response.message)
        count += len(response.body.get("items") or ())
        token = response.body.get("metadata", {}).get("continue", "")
        if not token:
            return ResourceListing(resource, count)


def _hash_kv(member: TemporaryEtcd) -> HashKv | None:
    """Return the member's HashKV, or None if it does not respond yet.

    The hash is taken at the current revision. That is still the snapshot's revision, because nothing writes to this
    member.
    """
    try:
        return parse_hash_kv(member.query_peer("/members/hashkv", '{"revision": 0}'))
    except ResponseError:
        return None


def _wait_for[T](poll: Callable[[], T | None], member: TemporaryEtcd, timeout_s: float, client: str = "") -> T:
    """Call ``poll`` until it returns a value, and return that value.

    ``client`` names the awaited process, unless that process is etcd itself. Raises OrchestratorError if the process
    exits or the timeout expires. The error includes the last line of the process's output.
    """
    name, last_output = client or "etcd", partial(member.last_log_line, client)
    deadline_s = time.monotonic() + timeout_s
    while (result := poll()) is None:
        if member.has_exited(client):
            raise OrchestratorError(f"{name} rejected the snapshot: {last_output()}")
        if time.monotonic() > deadline_s:
            raise OrchestratorError(f"{name} did not serve the snapshot within {timeout_s:.0f} s: {last_output()}")
        time.sleep(_POLL_S)
    return result


def _require_disk_space(spool: Spool, facts: SnapshotFacts) -> None:
    needed, free = facts.size_bytes + WAL_RESERVE_BYTES, spool.free_bytes()
    if free < needed:
        raise UsageError(
            f"{spool.path} has {format_size(free)} free, and a rehearsal needs {format_size(needed)}; "
            "set TMPDIR to another disk",
            suggest_external("ls", "-ld", str(spool.path)),
        )
