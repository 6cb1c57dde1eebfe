"""The `backup` command: take a snapshot of the member with the highest revision.

The snapshot is verified on the laptop. There it waits in a spool, which is a private directory for temporary files,
until it is stored.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.stores.codec import CodecOptions, compress_and_encrypt
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.backups.secrets import store_secrets_archive
from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from orchestrator.app.session import refusals
from orchestrator.app.session.checking import find_lasting_blockers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import LAPTOP
from orchestrator.app.session.refusals import enforce_guard
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.app.sources.catalog import foresee_refusal
from orchestrator.app.sources.locations import open_backup_store
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, take_snapshot
from orchestrator.core.backups.archive_choice import needed_archives, parse_archive_names
from orchestrator.core.backups.catalog import (
    SECRETS_SUFFIX,
    BackupMetadata,
    NameTakenError,
    StoredBackup,
    backup_candidates,
    describe_backup,
    make_backup_name,
)
from orchestrator.core.backups.consistency import (
    ConsistencyResult,
    SnapshotDigest,
    compare_snapshots,
    find_comparison_point,
)
from orchestrator.core.backups.locations import Destination, LocalLocation
from orchestrator.core.backups.plaintext import (
    ENCRYPTION_ADVICE,
    Plaintext,
    exposure_refusal,
    exposure_report,
    refuse_after_encrypted,
)
from orchestrator.core.backups.retention import backups_to_remove, replaced_backup
from orchestrator.core.checks.split import guard_backup
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.report.backups.results import BackupResult
from orchestrator.core.settings.since_snapshot import kubernetes_versions
from orchestrator.core.text import format_utc, group_reasons, pluralize
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.core.times import parse_timestamp
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError, RefusedError, suggest_command
from orchestrator.etcd import keyspace
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import BackupStore


@dataclass(frozen=True, slots=True)
class _SpooledSnapshot:
    """A verified snapshot of one master, stored in the spool's temporary file ``part``."""

    host_facts: HostFacts
    part: str
    snapshot: SnapshotFacts
    kubernetes_versions: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class BackupRequest:
    """With the ``turn`` (i, n), the backup takes the i-th of every n seconds, because n clusters have its name.

    They could not agree on a second through a bucket: it may be write-only, and a large upload is not conditional.
    """

    destination: Destination
    packing: CodecOptions
    all_masters: bool = False
    keep_count: int | None = None
    keep_days: float | None = None
    with_secrets: bool = False
    turn: tuple[int, int] = (0, 1)
    plaintext: Plaintext = Plaintext.REFUSED
    encryption_advice: str = ENCRYPTION_ADVICE

    @property
    def exposes_secrets(self) -> bool:
        """Whether the backup would leave this machine unencrypted, although the operator has not asked for that."""
        is_remote = not isinstance(self.destination, LocalLocation)
        return is_remote and not self.packing.recipients and self.plaintext is not Plaintext.ACCEPTED


async def take_backup(request: BackupRequest, session: Session) -> BackupResult:
    if request.exposes_secrets and request.plaintext is Plaintext.REFUSED:
        raise exposure_refusal(request.destination, request.encryption_advice)
    async with open_backup_store(request.destination, private=bool(request.packing.recipients)) as (store, spool):
        cluster = await session.cluster(needs=())
        run = new_run_id(cluster.clock)
        if isinstance(store, BackupDirectory):
            store.spool.discard_stale(cluster.inventory.cluster)
            session.cleanup.enter_context(store.spool.cleaning_up(f"{cluster.inventory.cluster}-{run}"))
        result = await back_up(cluster, store, spool, run, request)
    if isinstance(request.destination, LocalLocation):
        return replace(result, writer_warning=await foresee_refusal(LocalLocation(result.path), None))
    if request.exposes_secrets:
        return replace(result, exposure_error=exposure_report(result.path, request.encryption_advice))
    return result


async def _list_if_allowed(store: BackupStore, cluster: str) -> Sequence[StoredBackup]:
    try:
        return await store.list_backups(cluster)
    except OrchestratorError:  # a store may allow writing, but not listing
        return ()


async def back_up(cluster: Cluster, store: BackupStore, spool: Spool, run: str, request: BackupRequest) -> BackupResult:
    """Take and store a backup of the reachable member with the highest revision, even if there is no quorum.

    With ``all_masters``, take a snapshot on every master, compare the snapshots, and store one of those that agree.
    ``keep_count`` and ``keep_days`` decide which old backups are deleted afterwards. ``packing`` says how to compress
    and encrypt the snapshot. With ``with_secrets``, the masters' configuration, certificates and keys are stored next
    to the backup. If the files of any master are missing, no old backup is deleted.

    Raises RefusedError if no member responds, and OrchestratorError if none provides an intact snapshot.
    """
    if request.all_masters or request.with_secrets:
        await cluster.wait_for_silent(host.name for host in cluster.inventory.hosts_to_stop)
    observation = await _observe_masters(cluster, cluster.inventory.hosts_to_stop)
    at_utc = cluster.clock.now_utc()
    prefix = f"{cluster.inventory.cluster}-{run}"  # another backup of this name may be using the directory
    parts = {host.name: f"{prefix}-{host.name}" for host in cluster.inventory.masters}
    try:
        snapshots, failed = await _take_snapshots(cluster, observation, spool, parts, run, every=request.all_masters)
        comparison = _compare_snapshots(cluster, spool, snapshots) if request.all_masters else None
        best = next(spooled for spooled in snapshots if not comparison or spooled.host_facts.host in comparison.equal)
        metadata = describe_backup(
            cluster.inventory.cluster,
            at_utc,
            best.host_facts,
            best.snapshot,
            kubernetes_versions=best.kubernetes_versions,
        )
        if request.exposes_secrets:  # only the snapshot tells this cluster from another with its name
            earlier = await _list_if_allowed(store, metadata.cluster)
            refuse_after_encrypted(request.destination, earlier, metadata, request.encryption_advice)
        if request.packing != CodecOptions():
            cluster.reporter.note("compressing or encrypting the snapshot")
            metadata = replace(metadata, packed=compress_and_encrypt(spool.part_path(best.part), request.packing))
        path, metadata = await _store_snapshot(cluster, store, spool.part_path(best.part), metadata, request.turn)
    finally:
        for part in parts.values():
            spool.discard(part)
    secrets = None
    if request.with_secrets:
        secrets = await store_secrets_archive(
            cluster,
            store,
            spool,
            observation.facts_by_host,
            (make_backup_name(metadata.cluster, metadata.taken_at_utc), metadata.taken_at_utc),
            request.packing.recipients,
            prefix,
        )
    deletes = (request.keep_count, request.keep_days) != (None, None) and not (secrets and secrets.failed)
    retention_error = None
    try:
        backups = await store.list_backups(cluster.inventory.cluster)
    except OrchestratorError as error:  # a store may allow writing, but not listing
        backups, retention_error = (), error if deletes else None
        cluster.reporter.note(f"not compared with the earlier backups: {error.message}")
    removed: Sequence[str] = ()
    if deletes and backups:
        removed, retention_error = await _delete_old_backups(
            cluster, store, backups, request.keep_count, request.keep_days
        )
    replaced = replaced_backup(backups, metadata)
    return BackupResult(
        path,
        metadata,
        removed,
        failed,
        comparison,
        secrets,
        replaced.file if replaced else "",
        is_write_only=store.is_write_only,
        keeps_versions=store.keeps_versions,
        retention_error=retention_error,
        restore_blockers=find_lasting_blockers(cluster, observation, best.snapshot),
        is_in_sudo_log="output" in (best.host_facts.machine.sudo_logs or ()),
    )


async def _store_snapshot(
    cluster: Cluster, store: BackupStore, part: Path, metadata: BackupMetadata, turn: tuple[int, int]
) -> tuple[str, BackupMetadata]:
    """Store it under the first second that no other backup of this name has. Return its address and metadata."""
    if store.progress_label:
        cluster.reporter.note(f"copying the snapshot to {store.progress_label}, and verifying the copy")
    total = metadata.file.size_bytes

    def show_progress(done: int) -> None:
        cluster.reporter.transfer_progress(LAPTOP, done, total)

    began_s = int(parse_timestamp(metadata.taken_at_utc) or 0)
    index, count = turn
    for delay_s in range((index - began_s) % count, MAX_CLOCK_AHEAD_S + count, count):
        dated = replace(metadata, taken_at_utc=format_utc(began_s + delay_s))
        name = make_backup_name(dated.cluster, dated.taken_at_utc)
        with suppress(NameTakenError):
            return await store.store(name, part, dated, show_progress), dated
    raise NameTakenError(name)


async def _take_snapshots(
    cluster: Cluster, observation: Observation, spool: Spool, parts: Mapping[str, str], run: str, *, every: bool
) -> tuple[list[_SpooledSnapshot], dict[str, str]]:
    """Try the masters one at a time until one provides an intact snapshot. With ``every``, try all masters.

    ``parts`` has the name of each master's temporary file in the spool. Return the snapshots, and for each master that
    failed the reason. Raises OrchestratorError if there is no snapshot.
    """
    snapshots: list[_SpooledSnapshot] = []
    facts_by_host = observation.facts_by_host
    membership = Membership(cluster.inventory, facts_by_host)
    candidates = backup_candidates(membership)
    outsiders = [facts for side in membership.sides for facts in side.serving.values() if facts not in candidates]
    failed = {host: f"no response: {reason}" for host, reason in observation.reasons.items() if host in parts}
    for facts in (*candidates, *outsiders):
        if facts in outsiders and not snapshots:  # their snapshots are only used in the comparison
            break
        remark = "" if facts.member.has_quorum else " (there is no quorum: this is the member's local state)"
        cluster.reporter.note(f"taking a snapshot on {facts.host}{remark}")
        part = parts[facts.host]
        settings = SettingsReader()
        try:
            snapshot = await take_snapshot(cluster, facts, spool, part, run, settings)
        except SnapshotJobError as error:
            failed[facts.host] = str(error)
            cluster.reporter.note(f"{facts.host}: {error}")
        else:
            # Units have no mirror pods, and encrypted ones cannot be read.
            versions = settings.result().kubernetes_versions or kubernetes_versions(facts_by_host.values())
            snapshots.append(_SpooledSnapshot(facts, part, snapshot, versions))
            if not every:
                break
    if every:
        tried = {facts.host for facts in (*candidates, *outsiders)}
        failed |= {host: "no response, or no quorum" for host in parts if host not in tried and host not in failed}
    if snapshots:
        return snapshots, failed
    reasons = group_reasons(failed)
    if candidates:
        raise OrchestratorError(f"backup failed: {'; '.join(reasons)}")  # `check` would suggest a backup
    raise RefusedError(f"backup failed: {'; '.join(('no member responds', *reasons))}", suggest_command("check"))


def _compare_snapshots(cluster: Cluster, spool: Spool, snapshots: list[_SpooledSnapshot]) -> ConsistencyResult:
    """Compare the snapshots by their HashKV at a revision that all of them contain. This reads each file again."""
    common = find_comparison_point([spooled.snapshot for spooled in snapshots])
    contents = []
    for spooled in snapshots:
        facts, hash_kv = spooled.host_facts, None
        if common:
            cluster.reporter.note(f"computing the HashKV of the snapshot of {facts.host} at revision {common.revision}")
            database = open_snapshot(spool.part_path(spooled.part)).database
            hash_kv = keyspace.hash_kv_at(database, common.revision, common.compacted_revision)
        contents.append(SnapshotDigest(facts.host, facts.member.cluster_id, hash_kv))
    return compare_snapshots(contents, common, [host.name for host in cluster.inventory.masters])


async def _observe_masters(cluster: Cluster, hosts: Iterable[Host]) -> Observation:
    """Gather facts from the masters. An unreachable master does not prevent a backup.

    Raises LockedError if an unfinished run, such as a restore, has locked a master, and RefusedError if it is
    unclear which cluster is meant.
    """
    masters = {host.name for host in hosts}
    connected = masters & cluster.remotes.keys()
    cluster.reporter.note(f"checking {len(connected)} of {pluralize(len(masters), 'master')}")
    observation = await cluster.observe_until_quorum(masters)
    refusals.refuse_locked(observation)
    refusals.refuse_ambiguous_etcd(observation)
    membership = Membership(cluster.inventory, observation.facts_by_host)
    for finding in enforce_guard(guard_backup(membership, await confirm_split_brain(cluster, membership))):
        cluster.reporter.note(f"warning: {finding.what}; {finding.remedy}")
    for fault in (
        fault
        for facts in observation.facts_by_host.values()
        for fault in facts.faults
        if fault.name == Check.SECOND_ETCD
    ):
        cluster.reporter.note(f"{fault.host}: {fault.what}")
    return observation


async def _delete_old_backups(
    cluster: Cluster,
    store: BackupStore,
    backups: Sequence[StoredBackup],
    keep_count: int | None,
    keep_days: float | None,
) -> tuple[Sequence[str], OrchestratorError | None]:
    """Delete the expired backups, oldest first, until one fails. Return the deleted names, and that failure."""
    expired = backups_to_remove(backups, max_count=keep_count, max_age_days=keep_days, now_s=cluster.clock.time())
    removed = set[str]()
    try:
        archives = parse_archive_names((file.name for file in await store.list_files()), cluster.inventory.cluster)
        needed = needed_archives(archives, backups, expired)
        for backup in backups:
            if backup.name in expired:
                await store.remove(backup.file, with_archive=backup.name + SECRETS_SUFFIX not in needed)
                removed.add(backup.name)
    except OrchestratorError as error:
        return tuple(name for name in expired if name in removed), error
    return expired, None
