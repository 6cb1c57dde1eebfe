"""`backup`: takes a snapshot of the member with the highest revision; verifies it on its host and on this laptop."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from orchestrator.adapters.stores.packed import Packing, pack
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.backups.remote_snapshot import NoSnapshotError, made_on
from orchestrator.app.backups.secrets import keep_secrets
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run
from orchestrator.app.session.local_snapshot import LAPTOP
from orchestrator.core.backups.catalog import BackupMetadata, describe_backup, members_to_ask, name_of, to_remove
from orchestrator.core.backups.consistency import Content, SameContent, common_of, compare
from orchestrator.core.backups.host_files import Archived
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.plans.steps import script_of
from orchestrator.engine.observe import Seen
from orchestrator.errors import OrchestratorError, RefusedError, UnprovenError, suggest_command
from orchestrator.etcd import keyspace
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import BackupStore

TAKE = "backup.take"
"""The step that takes a snapshot on a host; it runs the script of its name."""


@dataclass(frozen=True, slots=True)
class Backup:
    """The result of a backup. ``failed`` has the masters without a snapshot, with the reason. ``removed`` are the old
    backups that were deleted. ``compared`` is the comparison of all masters' snapshots, if all were asked. ``secrets``
    is the archive of the masters' files, if one was wanted."""

    path: str
    facts: BackupMetadata
    failed: dict[str, str]
    removed: tuple[str, ...]
    compared: SameContent | None = None
    secrets: Archived | None = None

    def require_proven(self) -> None:
        """Raise UnprovenError if the masters' snapshots are not known to agree, or if the archive lacks a master."""
        if self.compared and not self.compared.is_proven:
            text = f"the masters' backups differ, or could not be compared: {self.compared.words}"
            raise UnprovenError(text, suggest_command("check"))
        if self.secrets and self.secrets.failed:
            raise UnprovenError(f"{self.secrets.path} lacks {', '.join(self.secrets.failed)}", suggest_command("check"))


@dataclass(frozen=True, slots=True)
class _Taken:
    """An intact snapshot in the spool, under the name ``part``."""

    view: HostFacts
    part: str
    snapshot: SnapshotFacts


async def back_up(
    cluster: Cluster,
    store: BackupStore,
    spool: Spool,
    *,
    every: bool,
    most: int | None,
    days: float | None,
    packing: Packing,
    with_secrets: bool = False,
) -> Backup:
    """Take a backup of the member with the highest revision. With ``every``, take one of each master, compare them, and
    keep one of those that agree.

    Without a quorum it is of the member that has the highest revision of those that answer. With ``with_secrets`` the
    masters' files are stored beside it; if some are missing, no old backup is deleted. Raises RefusedError if no member
    answers, OrchestratorError if none gives an intact snapshot.
    """
    hosts = cluster.inventory.stopped if with_secrets else cluster.inventory.masters
    seen, at_utc = await _look(cluster, hosts), cluster.clock.now_utc()
    name = name_of(cluster.inventory.cluster, at_utc)
    parts = {host.name: f"{name}-{host.name}" for host in cluster.inventory.masters}
    try:
        taken, failed = await _ask_in_turn(cluster, seen, spool, parts, every=every)
        compared = _compare(cluster, spool, taken) if every else None
        best = next(it for it in taken if not compared or it.view.host in compared.equal)
        facts = describe_backup(cluster.inventory.cluster, at_utc, best.view, best.snapshot)
        if packing != Packing():
            cluster.reporter.note("packing the snapshot")
            facts = facts.model_copy(update={"packed": pack(spool.part(best.part), packing)})
        path = await _keep(cluster, store, name, spool, best.part, facts)
    finally:
        for part in parts.values():
            spool.discard(part)
    secrets = None
    if with_secrets:
        secrets = await keep_secrets(cluster, store, spool, seen.views, (name, at_utc), packing.recipients)
    removed = () if secrets and secrets.failed else await _retire(cluster, store, most, days)
    return Backup(path, facts, failed, removed, compared, secrets)


async def _keep(cluster: Cluster, store: BackupStore, name: str, spool: Spool, part: str, facts: BackupMetadata) -> str:
    if store.progress_label:
        cluster.reporter.note(f"copying it to {store.progress_label}, and verifying the copy")
    total = facts.file.size_bytes
    return await store.store(
        name, spool.part(part), facts, lambda done: cluster.reporter.transfer_progress(LAPTOP, done, total)
    )


async def _ask_in_turn(
    cluster: Cluster, seen: Seen, spool: Spool, parts: Mapping[str, str], *, every: bool
) -> tuple[list[_Taken], dict[str, str]]:
    """The intact snapshots (the first one, or all), and the masters that failed, with the reason. Raises
    OrchestratorError."""
    run, taken, views = new_run(cluster.clock), list[_Taken](), seen.views
    failed = {host: f"no answer: {why}" for host, why in seen.reasons.items() if host in parts}
    for view in members_to_ask(views):
        alone = "" if view.member.has_quorum else " (there is no quorum: its own state)"
        cluster.reporter.note(f"taking a snapshot on {view.host}{alone}")
        part = parts[view.host]
        try:
            taken.append(_Taken(view, part, await _take(cluster, view, spool, part, run)))
        except NoSnapshotError as error:
            failed[view.host] = str(error)
            cluster.reporter.note(f"{view.host}: {error}")
        else:
            if not every:
                break
    if every:
        asked = {view.host for view in members_to_ask(views)}
        failed |= {host: "no answer, or no quorum" for host in parts if host not in asked and host not in failed}
    if taken:
        return taken, failed
    reasons = [f"{host}: {reason}" for host, reason in failed.items()]
    why = "; ".join(reasons if members_to_ask(views) else ("no member answers", *reasons))
    kind = OrchestratorError if members_to_ask(views) else RefusedError
    raise kind(f"backup failed: {why}", suggest_command("check"))


def _compare(cluster: Cluster, spool: Spool, taken: list[_Taken]) -> SameContent:
    """Compare the files: reads each once more, at the revision that all have."""
    common = common_of([it.snapshot for it in taken])
    contents = []
    for it in taken:
        found = None
        if common:
            cluster.reporter.note(
                f"computing the HashKV of the snapshot of {it.view.host} at revision {common.revision}"
            )
            database = open_snapshot(spool.part(it.part)).database
            found = keyspace.hash_kv_at(database, common.revision, common.compacted_revision)
        contents.append(Content(it.view.host, it.view.member.cluster_id, found))
    return compare(contents, common, [host.name for host in cluster.inventory.masters])


async def _look(cluster: Cluster, hosts: Iterable[Host]) -> Seen:
    """What the masters say; a silent one does not prevent a backup. Raises LockedError during a run."""
    masters = {host.name for host in hosts}
    answering = masters & cluster.remotes.keys()
    cluster.reporter.note(f"checking {len(answering)} of {len(masters)} masters")
    seen = await cluster.observe(masters, all_must_answer=False)
    refusals.refuse_claimed(seen)
    refusals.refuse_ambiguous(seen)
    for fault in (fault for view in seen.views.values() for fault in view.faults if fault.name == "second-etcd"):
        cluster.reporter.note(f"{fault.host}: {fault.what}")
    return seen


async def _take(cluster: Cluster, view: HostFacts, spool: Spool, name: str, run: str) -> SnapshotFacts:
    """Take one snapshot into the spool's part, and return its facts. Raises NoSnapshotError."""
    take = cluster.distro.take_snapshot(cluster.inventory.host(view.host), view)
    async with made_on(cluster, view, run) as making:
        await making.act(TAKE, take.model_copy(update={"file": script_of(TAKE)}))
        return await making.bring(spool, name)


async def _retire(cluster: Cluster, store: BackupStore, most: int | None, days: float | None) -> tuple[str, ...]:
    if most is None and days is None:
        return ()
    found = await store.list_backups(cluster.inventory.cluster)
    gone = to_remove(found, most=most, days=days, now_s=cluster.clock.time())
    for it in found:
        if it.name in gone:
            await store.remove(it.file)
    return gone
