"""Build the documents that commands print with `--json`.

The modules `documents` and `backup_documents` define the types and describe their fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.backups.consistency import ConsistencyResult
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.host_files import StoredArchive
from orchestrator.core.backups.salvage import SalvageCandidate, describe_missing_writes
from orchestrator.core.backups.schedule_status import BackupStatus
from orchestrator.core.backups.wal_archive import WalCoverage
from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.proof.api_check import ApiCheckResult
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.report.backup_documents import (
    BackupDocument,
    BackupListDocument,
    BackupStatusDocument,
    ListedBackup,
    PutBackDocument,
    SalvageDocument,
    ScheduleDocument,
    SnapshotComparison,
    WalPosition,
)
from orchestrator.core.report.backups import describe_backup_checks
from orchestrator.core.report.documents import (
    CheckDocument,
    ErrorDocument,
    ExpectedState,
    PhaseStatus,
    PlanDocument,
    ResultDocument,
    StatusDocument,
    SuggestedCommand,
)
from orchestrator.core.report.down import down_json
from orchestrator.core.report.plan import old_data_paths, restarted_workers
from orchestrator.core.report.result import masters_keeping_hosts_entries
from orchestrator.core.report.run_status import StatusSummary
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.status import PhaseState, ProgressState, phase_states
from orchestrator.core.text import format_utc
from orchestrator.errors import OrchestratorError


def plan_json(plan: Plan, rows: Sequence[ResourceCost] = ()) -> PlanDocument:
    """Build the document for a plan. ``rows`` are the changes since the snapshot, by resource and namespace."""
    no_return = point_of_no_return(plan)
    return PlanDocument(
        sha256=plan.sha256,
        cluster=plan.inventory.cluster,
        run=plan.run,
        members=len(plan.masters) if plan.snapshot else 0,
        workers_to_restart=len(restarted_workers(plan)),
        point_of_no_return=no_return and no_return.name,
        old_data=old_data_paths(plan),
        lost=plan.lost,
        cost=plan.cost and plan.cost.model_copy(update={"resources": tuple(rows)}),
        expected=_expected_state(plan),
        plan=plan,
    )


def result_json(
    plan: Plan,
    result: RunResult,
    total_s: float,
    evidence: Evidence | None = None,
    served: ApiCheckResult | None = None,
    report_path: str = "",
) -> ResultDocument:
    """Build the document for the result of a run (the execution of a plan).

    ``total_s`` is the duration of the whole command. ``evidence`` describes what the restored cluster contains, and
    ``served`` is the result of checking its API servers. ``report_path`` is the path of the run's HTML report.
    """
    return ResultDocument(
        cluster=plan.inventory.cluster,
        run=plan.run,
        plan_sha256=plan.sha256,
        outage_s=result.outage_s,
        paused_s=result.paused_s,
        etcd_outage_s=result.etcd_outage_s,
        dwell_s=result.dwell_s,
        total_s=total_s,
        members={master.host: master.member for master in plan.facts},
        left_out=tuple(host.name for host in plan.inventory.left_out),
        expected=_expected_state(plan),
        proof=result.proof.as_texts() if result.proof else {},
        evidence=evidence,
        api=served,
        old_pods=dict(result.old_pods),
        failed_workers=result.failed_workers,
        old_data=old_data_paths(plan),
        hosts_file_kept=tuple(masters_keeping_hosts_entries(plan)),
        report=report_path,
        down=down_json(result.down),
    )


def check_json(
    findings: Sequence[Finding], hosts: Sequence[str] = (), diagnosis: str = "", next_command: str = ""
) -> CheckDocument:
    """Build the document for the findings of a check on these hosts."""
    is_ok = all(finding.severity is not Severity.BLOCK for finding in findings)
    return CheckDocument(ok=is_ok, hosts=tuple(hosts), findings=tuple(findings), diagnosis=diagnosis, next=next_command)


def status_json(
    plan: Plan,
    records: RecordsByHost,
    claims: Mapping[str, Claim],
    summary: StatusSummary,
    history: Iterable[Mapping[str, Any]] = (),
    undone_by: str = "",
    unreachable: Sequence[str] = (),
) -> StatusDocument:
    """Build the document for the status of a run.

    ``records`` are the steps that each host has recorded. ``claims`` says, by host, which run has reserved that host.
    ``history`` holds the events in this laptop's journal, and ``undone_by`` is the run that has undone this one.
    """
    return StatusDocument(
        cluster=plan.inventory.cluster,
        run=plan.run,
        plan_sha256=plan.sha256,
        is_open=summary.is_open,
        sentence=summary.sentence,
        ways=tuple(
            SuggestedCommand(command=choice.command.words[0], meaning=choice.meaning) for choice in summary.choices
        ),
        undone_by=undone_by,
        silent=tuple(unreachable),
        holders=dict(claims),
        phases=tuple(_phase_status(phase_state) for phase_state in phase_states(plan, records)),
        history=tuple(dict(event) for event in history),
        down=down_json(summary.down),
    )


def _phase_status(phase_state: PhaseState) -> PhaseStatus:
    return PhaseStatus(
        phase=phase_state.phase.name,
        state=phase_state.state,
        stand=phase_state.state,
        done=phase_state.hosts[ProgressState.DONE],
        running=phase_state.hosts[ProgressState.RUNNING],
        in_doubt=phase_state.hosts[ProgressState.DOUBT],
        left=phase_state.hosts[ProgressState.LEFT],
        reasons=dict(phase_state.reasons),
    )


def salvage_json(
    path: str,
    metadata: BackupMetadata,
    candidates: Sequence[SalvageCandidate],
    failed: Mapping[str, str],
    unreachable: Mapping[str, str],
    replay: ReplayFacts | None = None,
) -> SalvageDocument:
    """Build the document for a snapshot that was salvaged from a master's data directory."""
    positions = tuple(
        WalPosition(
            host=candidate.host, term=candidate.end.term, index=candidate.end.index, written_s=candidate.written_s
        )
        for candidate in candidates
    )
    missing = describe_missing_writes(metadata) if metadata.host in failed and not replay else ""
    return SalvageDocument(
        replay=replay,
        may_be_missing=missing,
        path=path,
        facts=metadata,
        failed=dict(failed),
        candidates=positions,
        silent=dict(unreachable),
    )


def backup_json(
    path: str,
    metadata: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: ConsistencyResult | None = None,
    secrets: StoredArchive | None = None,
) -> BackupDocument:
    """Build the document for a new backup."""
    comparison = compared and SnapshotComparison(
        revision=compared.revision,
        equal=compared.equal,
        differing=dict(compared.differing),
        missing=compared.missing,
    )
    return BackupDocument(
        path=path,
        facts=metadata,
        removed=tuple(removed),
        failed=dict(failed),
        compared=comparison,
        secrets=secrets,
    )


def backup_list_json(
    location: str, backups: Iterable[StoredBackup], coverages: Mapping[str, WalCoverage] | None = None
) -> BackupListDocument:
    """Build the document that lists the backups in a location, newest first."""
    newest_first = sorted(backups, key=lambda backup: backup.taken_at_s, reverse=True)
    entries = tuple(_backup_entry(backup, (coverages or {}).get(backup.file)) for backup in newest_first)
    return BackupListDocument(place=location, backups=entries)


def _backup_entry(backup: StoredBackup, coverage: WalCoverage | None) -> ListedBackup:
    snapshot = backup.metadata.snapshot if isinstance(backup.metadata, BackupMetadata) else None
    return ListedBackup(
        name=backup.name,
        file=backup.file,
        taken_at_utc=format_utc(int(backup.taken_at_s)) if backup.taken_at_s else None,
        cluster=backup.metadata.cluster if backup.metadata else None,
        revision=snapshot.revision if snapshot else None,
        keys=snapshot.live_keys if snapshot else None,
        hash_kv=snapshot.hash_kv if snapshot else None,
        size_bytes=backup.size_bytes,
        good=backup.good,
        checked=describe_backup_checks(backup),
        wal=coverage,
    )


def schedule_json(changes: Sequence[str]) -> ScheduleDocument:
    """Build the document for the changes that `backup schedule` would make."""
    return ScheduleDocument(changes=tuple(changes))


def put_back_json(states: Mapping[str, Mapping[str, FileState]], not_archived: Sequence[str]) -> PutBackDocument:
    """Build the document for the changes that `put-back` would make.

    ``states`` says for each master whether each archived path is missing, different or the same there.
    """
    masters = {host: dict(host_states) for host, host_states in states.items()}
    return PutBackDocument(masters=masters, without=tuple(not_archived))


def backup_status_json(master_statuses: Iterable[BackupStatus], unreachable: Mapping[str, str]) -> BackupStatusDocument:
    """Build the document for the status of each master's scheduled backups."""
    return BackupStatusDocument(masters=tuple(master_statuses), silent=dict(unreachable))


def error_json(error: OrchestratorError, next_command: str = "", log: str = "") -> ErrorDocument:
    """Build the document for a failure. ``log`` is the path of the debug log."""
    return ErrorDocument(
        error=error.message,
        details=error.details,
        next=next_command,
        log=log,
        exit_code=error.exit_code,
        down=down_json(error.down),
    )


def _expected_state(plan: Plan) -> ExpectedState | None:
    if plan.restored is None:
        return None
    ids = plan.predicted_ids
    return ExpectedState(
        revision=plan.restored.revision,
        hash_kv=plan.restored.hash_kv,
        cluster_id=ids.cluster,
        member_ids=dict(ids.members),
    )
