"""The `check` command: run the preflight checks, look for the cause of an outage, and diagnose the cluster."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.diagnosis.clues import examine_and_compare, first_clues, investigate
from orchestrator.app.session import checking
from orchestrator.app.session.health import report_full_database
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.refusals import refuse_claimed
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import query_schedules, warn_of_unused_backups
from orchestrator.core.checks.agreement import check_agreement, check_configured_version
from orchestrator.core.diagnosis.advice import Diagnosis, diagnose
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.dead_addresses import check_master_leases
from orchestrator.core.diagnosis.findings import cause_findings
from orchestrator.core.diagnosis.verdict import FollowUp, Question, is_healthy
from orchestrator.core.diagnosis.wal_archives import check_wal_archives
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import sort_findings
from orchestrator.core.model.outcome import Failure
from orchestrator.core.report.check.result import CheckResult, blocker_error, health_error
from orchestrator.core.timeouts import reading_s
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """With ``compare_data``, the members' data is compared even if the databases are large."""

    snapshot: SnapshotRequest | None = None
    overrides: frozenset[str] = frozenset()
    take_over: str = ""
    compare_data: bool = False
    require_healthy: bool = False
    identity: Path | None = None


async def check_cluster(request: CheckRequest, session: Session) -> CheckResult:
    """Check the cluster, and the snapshot if there is one. An unreachable master is a finding."""
    source = await load_snapshot(request.snapshot, session) if request.snapshot else None
    cluster = await session.cluster(needs=())
    scan = await scan_snapshot(cluster, source.path, request.overrides) if source else None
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
        clues = first_clues(cluster, observation, source.address, scan.versions(source.metadata))
        clues = replace(clues, snapshot_facts=scan.facts)
    else:
        clues = first_clues(cluster, observation)
    clues = await examine_and_compare(cluster, clues, even_if_large=request.compare_data)
    findings = (*preflight.findings, *(clues.comparison or ()))
    findings += tuple(check_master_leases(clues))
    findings += await report_full_database(cluster, clues.roster.serving)
    if any(facts.wal_archivers.strip() for facts in clues.facts.values()):
        findings += tuple(check_wal_archives(cluster.inventory, clues.facts))
    configured = max((vitals.configured_version for vitals in clues.vitals.values()), default="")
    findings += (*check_agreement(cluster.inventory, clues.facts), *check_configured_version(configured, clues.facts))
    clues = await investigate(cluster, clues)
    clues = await _prepare_advice(clues, diagnose(clues, findings), request, session)
    diagnosis = diagnose(clues, findings)
    if (diagnosis.verdict.if_lost or diagnosis.verdict).step is Question.WHERE_IS_A_BACKUP:
        await warn_of_unused_backups(cluster, clues.schedules or {})
    restore = diagnosis.verdict.restore
    if restore and restore.with_secrets:
        from orchestrator.app.rebuild.trial import try_rebuild

        wanted = request.snapshot or SnapshotRequest.parse(restore.source.address, request.identity)
        findings = await try_rebuild(wanted, source, request.overrides, session)
        diagnosis = diagnose(clues, findings)
    elif not is_healthy(diagnosis.state):
        from orchestrator.app.check.evidence import gather_evidence

        gathering = gather_evidence(session, clues, diagnosis, scan.settings if scan else None)
        evidence = await optional(gathering, reading_s(clues.roster.database_bytes))
        if isinstance(evidence, Unavailable):
            session.reporter.note(f"no evidence was gathered: {evidence.reason}")
        else:
            diagnosis = replace(diagnosis, evidence=evidence)
    return CheckResult(
        (*cause_findings(diagnosis.state), *sort_findings(findings)),
        (*observation.facts_by_host, *observation.unreachable),
        diagnosis,
        _failure(cluster.inventory, observation, request, diagnosis),
    )


async def _prepare_advice(clues: Clues, draft: Diagnosis, request: CheckRequest, session: Session) -> Clues:
    """Add the clues that only some verdicts need."""
    if draft.candidates:
        from orchestrator.app.check.candidates import read_candidates

        return replace(clues, readings=await read_candidates(draft.candidates, clues, request.identity, session))
    if draft.verdict.follow_up is FollowUp.BACK_UP and clues.schedules is None:
        answer = await optional(query_schedules(await session.cluster(needs=())), reading_s(0))
        if isinstance(answer, Unavailable):
            session.reporter.note(f"the backup schedules were not read: {answer.reason}")
        else:
            schedules, _ = answer
            return replace(clues, schedules=schedules)
    return clues


def _failure(
    inventory: Inventory, observation: Observation, request: CheckRequest, diagnosis: Diagnosis
) -> OrchestratorError | None:
    # The error's own advice for a silent host, to restore without it, might contradict the verdict.
    is_silent = any(output.failure is Failure.UNREACHABLE for output in observation.unreachable.values())
    remedy = "" if is_silent and observation.facts_by_host else None
    try:
        refuse_claimed(observation, request.take_over)
        observation.require_reachable(inventory, remedy)
    except OrchestratorError as error:
        return error
    if refusal := blocker_error(diagnosis):
        return refusal
    return health_error(diagnosis) if request.require_healthy else None
