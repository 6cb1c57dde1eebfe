"""The `salvage` command: build a snapshot from the best surviving data when there is no quorum.

`surviving_data` lists the masters' data, `bases` fetches each database or backup that may help,
`search` checks it against the WALs and rolls it forward, and `core.replay.salvage_choice` chooses.
"""

from dataclasses import replace

from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.salvage.advice import (
    nothing_salvaged_error,
    refuse_if_newer_data_is_in_doubt,
    refuse_if_started_empty,
    refuse_other_installation,
    suggest_plan,
)
from orchestrator.app.salvage.bases import Bases
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.salvage.search import Search
from orchestrator.app.salvage.surviving_data import find_surviving_data
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import enforce_guard
from orchestrator.app.session.root_ca import RootCaReader
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.app.snapshots import save_snapshot
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, verify_download
from orchestrator.core.backups.catalog import METADATA_SUFFIX, describe_backup
from orchestrator.core.checks.origin import is_data_of_master, without_origin
from orchestrator.core.checks.split import guard_salvage
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.replay.salvage_choice import Standing
from orchestrator.core.replay.sources import is_within
from orchestrator.core.report.backups.results import SalvageResult
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError


async def salvage(request: SalvageRequest, session: Session) -> SalvageResult:
    """Write a snapshot of the furthest state that can be verified.

    Raises RefusedError if the cluster has a quorum, or if it is unclear which cluster is meant. Raises
    OrchestratorError if no base is intact.
    """
    if request.only_host:
        session.inventory.master(request.only_host)  # rejects an unknown name before connecting
    cluster = await session.cluster()
    observation = await _observe_masters(cluster, request)
    named = observation.facts_by_host.get(request.only_host)
    if request.directory and named and named.member.config:
        request = replace(request, includes_member=is_within(named.member.config.member_path, request.directory))
    at_utc = cluster.clock.now_utc()
    directory = BackupDirectory(request.path.parent)
    surviving_data = await find_surviving_data(cluster, observation.facts_by_host, request)
    wal = WalAccess(
        surviving_data.wals, cluster.reporter, cluster, observation.facts_by_host, identity=request.identity
    )
    search = Search(wal, [source for source in surviving_data.wals if request.wants(source)], request.etcd)
    try:
        await Bases(request, session, cluster, surviving_data, search, directory.spool).try_all()
        if not (request.directory or request.backup):
            await refuse_if_newer_data_is_in_doubt(search, surviving_data, cluster)
        if (best := search.best) is None:
            raise nothing_salvaged_error(search, surviving_data, request, observation)
        if not request.directory:
            await refuse_if_started_empty(search, best, request, observation)
        part = best.path
        if part.parent != directory.spool.path:  # it may be the operator's own file
            part = directory.spool.part_path(request.path.stem)
            save_snapshot(ReadableSnapshot(best.path, best.reach.base), part)
        settings = SettingsReader()
        root_ca = RootCaReader()
        snapshot = verify_download(part, settings, root_ca)
        facts = surviving_data.masters.get(best.base.host) or next(iter(surviving_data.masters.values()))
        if not request.directory:
            await refuse_other_installation(search, root_ca.bundle, facts, cluster)
        cluster_id = next((source.owner.cluster_id for source in search.wanted_wals if source.owner), "")
        versions = settings.result().kubernetes_versions
        metadata = describe_backup(cluster.inventory.cluster, at_utc, facts, snapshot, cluster_id, versions)
        is_members_history = not request.directory and best.reach.standing is Standing.WANTED
        if not (is_members_history or is_data_of_master(snapshot, root_ca.sha256, facts)):
            metadata = without_origin(metadata, facts)
        request.path.with_suffix(METADATA_SUFFIX).unlink(missing_ok=True)  # of a deleted file with this name
        await directory.store(request.path.stem, part, metadata, lambda _: None)
    except SnapshotJobError as error:
        raise OrchestratorError(f"nothing salvaged: {error}") from error
    finally:
        for suffix in ("", *(f"-{host}" for host in surviving_data.masters)):
            directory.spool.discard(f"{request.path.stem}{suffix}")
    return SalvageResult(
        str(request.path),
        metadata,
        surviving_data.candidates,
        surviving_data.failed,
        observation.reasons,
        best.reach.base,
        search.measure_loss(),
        best.replay,
        search.unused,
        suggest_plan(str(request.path), snapshot, observation),
    )


async def _observe_masters(cluster: Cluster, request: SalvageRequest) -> Observation:
    """Gather facts from the masters, some of which may be unreachable.

    Raises LockedError if an unfinished run has locked a master, and RefusedError if the cluster has a quorum or
    a split brain, and no other data was specified.
    """
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_locked(observation)
    refusals.refuse_ambiguous_etcd(observation)
    if not request.directory:
        membership = Membership(cluster.inventory, observation.facts_by_host)
        enforce_guard(guard_salvage(membership, await confirm_split_brain(cluster, membership), request.only_host))
    return observation
