"""The `check` command: run the preflight checks, look for the cause of an outage, and diagnose the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from orchestrator.app.check.diagnosis import first_clues, investigate
from orchestrator.app.session import checking
from orchestrator.app.session.health import compare_members, report_full_database
from orchestrator.app.session.refusals import refuse_claimed
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.checks import blockers
from orchestrator.core.checks.backup_metadata import check_wal_archives
from orchestrator.core.diagnosis.advice import Diagnosis, diagnose
from orchestrator.core.diagnosis.findings import cause_findings, with_remedy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, sort_findings
from orchestrator.core.report.check import CheckResult
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError, RefusedError


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """With ``compare_data``, the members' data is compared even if the databases are large."""

    snapshot: SnapshotRequest | None = None
    overrides: frozenset[str] = frozenset()
    take_over: str = ""
    compare_data: bool = False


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
    else:
        clues = first_clues(cluster, observation)
    serving = clues.roster.serving
    comparison = await compare_members(cluster, serving, even_if_large=request.compare_data)
    findings = (*preflight.findings, *comparison, *await report_full_database(cluster, serving))
    if any(facts.wal_archivers.strip() for facts in clues.facts.values()):
        findings += tuple(check_wal_archives(cluster.inventory, clues.facts))
    diagnosis = diagnose(await investigate(cluster, replace(clues, comparison=comparison)), findings)
    return CheckResult(
        (*cause_findings(diagnosis.state), *with_remedy(sort_findings(findings), diagnosis)),
        (*observation.facts_by_host, *observation.unreachable),
        diagnosis,
        _failure(cluster.inventory, observation, request.take_over, diagnosis) or _refusal(findings, diagnosis),
    )


def _failure(
    inventory: Inventory, observation: Observation, taken_over: str, diagnosis: Diagnosis
) -> OrchestratorError | None:
    has_advice = diagnosis.verdict.if_lost is not None and bool(observation.facts_by_host)
    try:
        refuse_claimed(observation, taken_over)
        observation.require_reachable(inventory, "" if has_advice else None)
    except OrchestratorError as error:
        return error
    return None


def _refusal(findings: Sequence[Finding], diagnosis: Diagnosis) -> RefusedError | None:
    """Name the blockers only, because the findings describe them."""
    names = dict.fromkeys(finding.name for finding in blockers(findings))
    return RefusedError(f"{', '.join(names)}: a restore is blocked", diagnosis.next_step) if names else None
