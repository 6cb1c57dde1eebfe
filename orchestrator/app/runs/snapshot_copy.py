"""Write the copy of a snapshot with a plan's writes and revision bump: to plan, and again to `apply` or `resume`."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.replay.files import write_parts
from orchestrator.adapters.stores.snapshot_file import map_file, open_snapshot, release_mapped_pages
from orchestrator.adapters.stores.spool import NoRoomError
from orchestrator.app.runs.live_objects import NoRoomForDatabaseError, read_from_disks
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.edit_keys import encrypts_workloads, unlock
from orchestrator.app.session.live_keys import read_live_values
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.core.applications.carried import MAX_CARRIED_BYTES, carried_keys, unpack_carried
from orchestrator.core.applications.writes import lacks_key, new_values
from orchestrator.core.cost.live_keys import is_only_behind, newest_serving_member
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.core.model.placement import CARRIED_FILE
from orchestrator.core.model.plan import Plan, describe_additions
from orchestrator.core.model.replay import CONFIRMED_TRANSACTION
from orchestrator.core.text import format_size
from orchestrator.core.timeouts import LIVE_OBJECTS_S
from orchestrator.engine.observe import read_bytes
from orchestrator.errors import HaltedError, UsageError, suggest_command
from orchestrator.etcd.amend import Amendment, amend
from orchestrator.etcd.keyspace import Keyspace
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts, body_bytes
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import EncryptionKeyError, OutlineStore
from orchestrator.ports import HostReadError


class StaleCopyError(HaltedError):
    """The live objects that a plan carries over have changed."""


@dataclass(frozen=True, slots=True)
class SentSnapshot:
    """The local file that the masters get: a snapshot, or its copy."""

    path: Path
    facts: SnapshotFacts
    keys: Keyspace
    contents: Contents


async def write_copy(
    session: Session, scan: SnapshotScan, writes: Sequence[ProtectiveWrite], live: OutlineStore | None, bump: int = 0
) -> SentSnapshot:
    """Return the copy, which lasts as long as the session. Raises UsageError or ObjectError."""
    additions = describe_additions(len(writes), has_bump=bool(bump))
    session.reporter.note(f"adding {additions} to a copy of the snapshot")
    values = new_values(writes, scan.outlines, live)
    amendment = amend(scan.parsed, values, bump)
    path, sha256 = await _write(session, amendment)
    release_mapped_pages()
    file = map_file(path)
    parsed = amendment.parse(file[: body_bytes(len(file))])
    plaintexts = {key: value and scan.outlines.decrypt(value, key) for key, value in values.items()}
    contents = scan.contents.with_changes(plaintexts, amendment.superseded.keys())
    facts = replace(parsed.facts, sha256=sha256, size_bytes=len(file), hashed=True, managed_by=scan.facts.managed_by)
    return SentSnapshot(path, contents.with_cluster_facts(facts), parsed.keys, contents)


async def repeat_copy(session: Session, plan: Plan, base: Path) -> Path:
    """Recreate the plan's copy, byte for byte. Plans do not store objects, so the live ones are read again."""
    assert plan.snapshot is not None
    problem = "an object that the plan carries over has changed since the plan, or cannot be read"
    stale = StaleCopyError(problem, suggest_command("abort", plan.run))
    try:
        amendment = await _repeat_amendment(await session.cluster(), plan, base)
    except NoRoomForDatabaseError as error:
        raise UsageError(f"the plan carries over live objects, but {error}") from error
    except EncryptionKeyError as error:
        problem = "the plan edits objects that are encrypted at rest, and their key cannot be read from the masters"
        raise StaleCopyError(problem, suggest_command("abort", plan.run)) from error
    except (ResponseError, ObjectError) as error:
        raise stale from error
    path, sha256 = await _write(session, amendment)
    if sha256 != plan.snapshot.sha256:
        raise stale
    return path


async def _repeat_amendment(cluster: Cluster, plan: Plan, base: Path) -> Amendment:
    bump = plan.bump.amount if plan.bump and plan.is_bump_in_copy else 0
    if not plan.writes:
        return amend(open_snapshot(base, allow_unhashed=True), {}, bump)
    scan = await scan_snapshot(cluster, base, frozenset(plan.overrides))
    live = await _read_carried(cluster, scan, plan)
    pinned = plan.protection.keys if plan.protection else {}
    # The plan also encrypts the first object of a kind, which would otherwise pass without a key.
    if encrypts_workloads(pinned) or lacks_key(plan.writes, scan.outlines, live):
        await unlock(cluster, scan.outlines, pinned)
    if live:
        live.decrypt = scan.outlines.decrypt
    return amend(scan.parsed, new_values(plan.writes, scan.outlines, live), bump)


async def _write(session: Session, amendment: Amendment) -> tuple[Path, str]:
    """Return the copy's path and its sha256."""
    size_bytes = amendment.base.facts.size_bytes
    problem = f"cannot write the copy of the snapshot ({format_size(size_bytes)})"
    remedy = "free some space there, or set TMPDIR to a directory on another disk"
    try:
        path = session.new_spool(size_bytes).part_path("copy")
    except NoRoomError as error:
        raise UsageError(f"{problem}: {error.message}; {remedy}") from error
    try:
        return path, await asyncio.to_thread(write_parts, path, amendment.file_parts(CONFIRMED_TRANSACTION))
    except OSError as error:
        raise UsageError(f"{problem} to {path}: {error.strerror}; {remedy}") from error


async def _read_carried(cluster: Cluster, scan: SnapshotScan, plan: Plan) -> OutlineStore | None:
    keys = carried_keys(plan.writes, scan.outlines)
    if not keys:
        return None
    for host in cluster.inventory.masters:
        if host.name in cluster.remotes:
            with suppress(HostReadError, ObjectError):  # the run has not begun
                path = f"{host.paths.state}/{plan.run}/{CARRIED_FILE}"
                text = await read_bytes(cluster.remotes[host.name], path, MAX_CARRIED_BYTES)
                return scan.outlines.with_changes(unpack_carried(text, keys))
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    own = {
        name: facts for name, facts in observation.facts_by_host.items() if not is_of_other_cluster(facts, scan.facts)
    }
    member = newest_serving_member(own)
    if member and not is_only_behind(member, scan.facts):
        values = await read_live_values(cluster, member, keys)
        if any(values.values()):  # a member that has started empty has none of them
            return scan.outlines.with_changes(values)
    live, _ = await read_from_disks(cluster, own.values(), scan.facts, LIVE_OBJECTS_S)
    return live
