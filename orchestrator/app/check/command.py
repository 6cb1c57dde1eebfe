"""The `check` command: run the preflight checks, look for the cause of an outage, and diagnose the cluster."""

import asyncio
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.diagnosis.gather import (
    ListStore,
    examine_and_compare,
    find_unlisted_nodes,
    first_observations,
    investigate,
    with_archives,
    with_runs,
)
from orchestrator.app.runs.listing import read_history
from orchestrator.app.session import checking
from orchestrator.app.session.authorities import compare_ca, compare_live_ca, read_authorities, remember_authorities
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.health import report_full_database
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.refusals import refuse_locked
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_checks import check_objects
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import list_directories, query_schedules_if_possible
from orchestrator.core.backups.cluster_schedule import find_missing_schedule
from orchestrator.core.checks.agreement import check_agreement, check_configured_version
from orchestrator.core.checks.origin import is_of_these_masters
from orchestrator.core.checks.snapshot import check_replay_is_confirmed
from orchestrator.core.diagnosis.advice import Diagnosis, diagnose
from orchestrator.core.diagnosis.dead_addresses import check_master_leases
from orchestrator.core.diagnosis.findings import cause_findings
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.verdict import FollowUp, is_healthy
from orchestrator.core.diagnosis.wal_archives import check_wal_archives, find_archivers
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, sort_findings
from orchestrator.core.model.outcome import Failure
from orchestrator.core.report.check.result import CheckResult, blocker_error, health_error
from orchestrator.core.timeouts import reading_s
from orchestrator.engine.observe import Observation, suggest_new_host_key
from orchestrator.errors import OrchestratorError
lazy from orchestrator.app.check.candidates import read_candidates
lazy from orchestrator.app.check.evidence import gather_evidence
lazy from orchestrator.app.check.wal_trial import with_copy_offer, with_wal_trial
lazy from orchestrator.app.rebuild.trial import try_rebuild


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """With ``compare_data``, the members' data is compared even if the databases are large."""

    snapshot: SnapshotRequest | None = None
    overrides: frozenset[str] = frozenset()
    take_over: str = ""
    compare_data: bool = False
    require_healthy: bool = False
    identity: Path | None = None
    list_store: ListStore | None = None


async def check_cluster(request: CheckRequest, session: Session) -> CheckResult:
    """Check the cluster, and the snapshot if there is one. An unreachable master is a finding."""
    source = await load_snapshot(request.snapshot, session) if request.snapshot else None
    cluster = await session.cluster(needs=())
    scan = await scan_snapshot(cluster, source.path, request.overrides) if source else None
    if scan:
        remember_authorities(cluster, scan.outlines)
    preflight = await checking.run_preflight(
        cluster,
        scan.facts if scan else None,
        request.overrides,
        checking.restore_method(checking.resolve_strategy(cluster, ""), None, request.take_over),
        backup_metadata=source.metadata if source else b"",
        nodes=scan.nodes if scan else None,
        settings=scan.settings if scan else None,
        all_must_answer=False,
    )
    observation = preflight.observation
    if source and scan:
        objects = await check_objects(cluster, scan, observation.facts_by_host)
        objects += check_replay_is_confirmed(scan.parsed)
        preflight = preflight.with_findings(objects, request.overrides)
        observations = first_observations(cluster, observation, source.address, scan.versions(source.metadata))
        observations = replace(observations, snapshot_facts=scan.facts)
    else:
        observations = first_observations(cluster, observation)
    observations = await examine_and_compare(cluster, observations, even_if_large=request.compare_data)
    findings = (*preflight.findings, *(observations.comparison or ()))
    findings += tuple(check_master_leases(observations))
    findings += await report_full_database(cluster, observations.membership.serving)
    if archivers := find_archivers(cluster.inventory, observations.facts):
        directories = {host: archiver.directory for host, archiver in archivers.items() if archiver.directory}
        listings, _ = await list_directories(cluster, directories)
        findings += tuple(check_wal_archives(cluster.inventory, observations.facts, listings))
    configured = max((host_health.configured_version for host_health in observations.host_health.values()), default="")
    findings += (
        *check_agreement(cluster.inventory, observations.facts),
        *check_configured_version(configured, observations.facts),
    )
    observations = await with_runs(cluster, observations, read_history)
    observations = await investigate(cluster, observations, list_store=request.list_store)
    other_ca, unlisted = await asyncio.gather(
        _compare_ca(cluster, observations, scan), find_unlisted_nodes(cluster, observations)
    )
    findings += other_ca + unlisted
    if source and scan:
        masters = list(observations.masters.values())
        has_their_ca = bool(read_authorities(scan.outlines)) and not other_ca
        is_ours = is_of_these_masters(scan.facts, masters, source.metadata, has_their_ca=has_their_ca)
        observations = replace(observations, is_snapshot_ours=is_ours)
    observations = await with_archives(cluster, observations, findings)
    observations = await _prepare_advice(observations, diagnose(observations, findings), request, source, session)
    diagnosis = diagnose(observations, findings)
    if diagnosis.backup_to_roll_forward:
        observations = await with_wal_trial(observations, diagnosis, request.identity, source, session)
        diagnosis = diagnose(observations, findings)
    if source and diagnosis.named_lacks_later_writes:
        observations = await with_copy_offer(observations, source, request.identity, session)
        diagnosis = diagnose(observations, findings)
    restore = diagnosis.verdict.restore
    if restore and restore.with_secrets:
        wanted = request.snapshot or SnapshotRequest.parse(restore.source.address, request.identity)
        findings, choices = await try_rebuild(wanted, source, request.overrides, session)
        diagnosis = diagnose(observations, findings)
        diagnosis = replace(diagnosis, choices=(*choices, *diagnosis.choices))
    elif not is_healthy(diagnosis.state):
        gathering = gather_evidence(session, observations, diagnosis, scan.settings if scan else None)
        evidence = await optional(gathering, reading_s(observations.membership.database_bytes))
        if isinstance(evidence, Unavailable):
            session.reporter.note(f"no evidence was gathered: {evidence.reason}")
        else:
            diagnosis = replace(diagnosis, evidence=evidence)
    diagnosis = replace(diagnosis, next_step=diagnosis.next_step or suggest_new_host_key(observation.unreachable))
    diagnosis, schedule_findings = await _advise_on_schedule(cluster, observations, diagnosis)
    findings += schedule_findings
    return CheckResult(
        (*cause_findings(diagnosis.state), *sort_findings(findings)),
        (*observation.facts_by_host, *observation.unreachable),
        diagnosis,
        _failure(cluster.inventory, observation, request, diagnosis),
    )


async def _compare_ca(cluster: Cluster, observations: Observations, scan: SnapshotScan | None) -> tuple[Finding, ...]:
    if scan:
        return await compare_ca(cluster, scan.outlines, observations.facts)
    member = next(iter(observations.membership.serving.values()), None)
    return await compare_live_ca(cluster, member, observations.facts) if member else ()


async def _prepare_advice(
    observations: Observations,
    draft: Diagnosis,
    request: CheckRequest,
    named: ReadableSnapshot | None,
    session: Session,
) -> Observations:
    """Add the observations that only some verdicts need."""
    if draft.candidates:
        readings = await read_candidates(draft.candidates, observations, request.identity, named, session)
        return replace(observations, readings=readings)
    if draft.verdict.follow_up is FollowUp.BACK_UP and observations.schedules is None:
        answer = await query_schedules_if_possible(await session.cluster(needs=()))
        if answer is not None:
            schedules, _ = answer
            return replace(observations, schedules=schedules)
    return observations


def _failure(
    inventory: Inventory, observation: Observation, request: CheckRequest, diagnosis: Diagnosis
) -> OrchestratorError | None:
    # The error's own advice for an unreachable host, to restore without it, might contradict the verdict.
    is_silent = any(output.failure is Failure.UNREACHABLE for output in observation.unreachable.values())
    remedy = "" if is_silent and observation.facts_by_host else None
    try:
        refuse_locked(observation, request.take_over)
        observation.require_reachable(inventory, remedy)
    except OrchestratorError as error:
        return error
    if refusal := blocker_error(diagnosis):
        return refusal
    return health_error(diagnosis) if request.require_healthy else None


async def _advise_on_schedule(
    cluster: Cluster, observations: Observations, diagnosis: Diagnosis
) -> tuple[Diagnosis, tuple[Finding, ...]]:
    """Add the command that installs a missing schedule, once etcd needs no repair. Another fault keeps `next:`."""
    is_etcd_whole = len(diagnosis.state.serving) == len(cluster.inventory.masters)
    if not is_etcd_whole or diagnosis.verdict.chooses_data:
        return diagnosis, ()
    schedules = observations.schedules
    if schedules is None:
        answer = await query_schedules_if_possible(cluster)
        if answer is None:
            return diagnosis, ()
        schedules, _ = answer
    missing = find_missing_schedule(cluster.inventory, schedules)
    if missing is None:
        return diagnosis, ()
    if diagnosis.verdict.follow_up in (FollowUp.BACK_UP, FollowUp.SHOW_SCHEDULE):
        diagnosis = replace(diagnosis, next_step=missing.step)
    else:
        diagnosis = replace(diagnosis, choices=(*diagnosis.choices, ("to install the backup schedule", missing.step)))
    return diagnosis, (missing.finding,)
