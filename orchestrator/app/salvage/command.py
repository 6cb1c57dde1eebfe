"""The `salvage` command: build a snapshot from the best surviving data when there is no quorum.

`surviving_data` lists the masters' data, `bases` fetches each database or backup that may help,
`search` checks it against the WALs and rolls it forward, and `core.replay.salvage_choice` chooses.
"""

from dataclasses import replace

from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.app.diagnosis.gather import find_backups
from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.salvage.bases import Bases
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.salvage.search import Salvaged, Search
from orchestrator.app.salvage.surviving_data import SurvivingData, find_surviving_data
from orchestrator.app.session import refusals
from orchestrator.app.session.authorities import find_foreign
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
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.check_name import Check
from orchestrator.core.replay.salvage_choice import Standing
from orchestrator.core.replay.sources import in_order_of_preference, is_within
from orchestrator.core.report.backups.results import SalvageResult
from orchestrator.core.text import format_utc, group_reasons, printable
from orchestrator.engine.observe import Observation
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, suggest_command, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts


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
            await _refuse_if_newer_data_is_in_doubt(search, surviving_data, cluster)
        if (best := search.best) is None:
            raise _nothing_salvaged_error(search, surviving_data, request, observation)
        if not request.directory:
            await _refuse_if_started_empty(search, best, request, observation)
        part = best.path
        if part.parent != directory.spool.path:  # it may be the operator's own file
            part = directory.spool.part_path(request.path.stem)
            save_snapshot(ReadableSnapshot(best.path, best.reach.base), part)
        settings = SettingsReader()
        root_ca = RootCaReader()
        snapshot = verify_download(part, settings, root_ca)
        facts = surviving_data.masters.get(best.base.host) or next(iter(surviving_data.masters.values()))
        if not request.directory:
            await _refuse_other_installation(search, root_ca.bundle, facts, cluster)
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
        _suggest_plan(str(request.path), snapshot, observation),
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


async def _refuse_if_started_empty(
    search: Search, best: Salvaged, request: SalvageRequest, observation: Observation
) -> None:
    """Raise RefusedError if the members' data is that of a new cluster, and there is more data from before it."""
    others = [other for other in _other_choices(search, observation) if not other.base.is_replaced]
    old = max(others, key=lambda other: other.revision, default=None)
    own_wal = next(iter(in_order_of_preference(search.wanted_wals)), None)
    if old and old.revision > best.revision and own_wal and await search.read_founding(own_wal):
        raise RefusedError(
            f"the members' data is from a cluster that started empty, and has revision {best.revision}; "
            f"{old.base.selector or old.reach.base} has other data, up to revision {old.revision}; "
            f"to keep the members' data, use --from {own_wal}",
            _suggest_other(old, request, observation),
        )


async def _refuse_if_newer_data_is_in_doubt(search: Search, surviving_data: SurvivingData, cluster: Cluster) -> None:
    """Raise RefusedError if older data, or none, would take the place of data that another user could have written."""
    best = search.best
    if search.is_complete or (best and best.base.is_wanted):
        return
    backups, doubts = await find_backups(cluster)
    dates = {address: backup.taken_at_s for address, backup in backups.items() if address in doubts}
    dates |= surviving_data.in_doubt
    reached_s = max(best.reach.time_s, best.base.written_s) if best else 0
    newest = max(dates, key=dates.__getitem__, default=None)
    if newest and dates[newest] > reached_s:
        raise RefusedError(
            f"the newest data is {printable(newest)}, from {format_utc(dates[newest])}, but another user could have "
            "written it: specify the data to use with --from or --snapshot",
            suggest_command("check"),
        )


async def _refuse_other_installation(search: Search, ca_bundle: bytes, facts: HostFacts, cluster: Cluster) -> None:
    """Raise RefusedError if the search has found data that only the operator can know to be this cluster's."""
    best = search.best
    if best is None or not best.base.selector or best.reach.standing is Standing.WANTED:
        return
    uid = best.reach.snapshot.facts.kube_system_uid
    backed_up = {other.reach.snapshot.facts.kube_system_uid for other in search.other_histories if other.base.is_backup}
    if uid and backed_up - {None, ""} and uid not in backed_up:
        sign = "another kube-system UID than the backups"
    elif ca_bundle and await find_foreign(cluster, {"found": ca_bundle}, facts):
        sign = "another CA than the masters"
    else:
        return
    raise RefusedError(
        f"the best data, {printable(best.base.selector)}, has {sign}, and may be an earlier "
        "installation's: specify it with --from if it is the right one, or else restore a backup",
        suggest_retry(from_=best.base.selector),
    )


def _other_choices(search: Search, observation: Observation) -> list[Salvaged]:
    """Return the states of other histories that a command can take, and that `plan` accepts for these masters."""
    configs = [facts.member.config for facts in observation.facts_by_host.values() if facts.member.config]
    names = {name for etcd in configs for name in (etcd.member, *etcd.initial_cluster)}
    return [
        other
        for other in search.other_histories
        if (other.base.selector or other.base.is_backup)
        and any(member.name in names for member in other.reach.snapshot.facts.members)
    ]


def _suggest_other(other: Salvaged, request: SalvageRequest, observation: Observation) -> NextStep:
    if other.base.selector:
        return suggest_retry(from_=other.base.selector)
    overrides = [Check.UNHASHED] if request.allow_unhashed else []
    return _suggest_plan(other.reach.base, other.reach.snapshot.facts, observation, *overrides)


def _nothing_salvaged_error(
    search: Search, surviving_data: SurvivingData, request: SalvageRequest, observation: Observation
) -> OrchestratorError:
    reasons = {**surviving_data.failed, **search.unused, **observation.reasons}
    text = "; ".join(group_reasons(reasons))
    message = f"nothing salvaged: {printable(text) or 'no database and no WAL was found'}"
    tried = f"{request.only_host}:{request.directory}"
    others = [other for other in _other_choices(search, observation) if other.base.selector != tried]
    if newest := max(others, key=lambda other: other.reach.time_s, default=None):
        return OrchestratorError(message, _suggest_other(newest, request, observation))
    if observation.reasons or request.only_host:
        return OrchestratorError(f"{message}; the masters that were not read may have usable data")
    return OrchestratorError(
        f"{message}; no other remedy is known, unless you have a copy to pass with --snapshot or --from HOST:DIR"
    )


def _suggest_plan(address: str, snapshot: SnapshotFacts, observation: Observation, *overridden: str) -> NextStep:
    """Return the `plan` command, with the options without which it would be refused."""
    overrides = list(overridden)
    live_uids = {facts.member.live.kube_system_uid for facts in observation.facts_by_host.values() if facts.member.live}
    if snapshot.kube_system_uid and live_uids - {None, "", snapshot.kube_system_uid}:
        overrides.append(Check.OTHER_CLUSTER)
    if any(facts.member.has_quorum for facts in observation.facts_by_host.values()):
        overrides.append(Check.QUORUM_HEALTHY)
    return suggest_command("plan", snapshot=address, without=list(observation.reasons), override=overrides)
