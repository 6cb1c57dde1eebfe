"""Build the documents that commands print with `--json`. Their types are in `documents` and `backup_documents`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.backups.consistency import SameContent
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.host_files import Archived
from orchestrator.core.backups.salvage import Candidate, may_be_missing
from orchestrator.core.backups.schedule_status import BackupStatus
from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.proof.served import Served
from orchestrator.core.report.backup_documents import (
    BackupDocument,
    BackupListDocument,
    BackupStatusDocument,
    Comparison,
    ListedBackup,
    LogOf,
    PutBackDocument,
    SalvageDocument,
    ScheduleDocument,
)
from orchestrator.core.report.backups import checked_words
from orchestrator.core.report.documents import (
    CheckDocument,
    ErrorDocument,
    Expected,
    PhaseStatus,
    PlanDocument,
    ResultDocument,
    StatusDocument,
    WayOn,
)
from orchestrator.core.report.down import down_json
from orchestrator.core.report.outlook import Outlook
from orchestrator.core.report.plan import kept_paths, restarted_workers
from orchestrator.core.report.result import hosts_file_kept
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.runs.result import Result
from orchestrator.core.runs.status import PhaseState, State, phase_states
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
        old_data=kept_paths(plan),
        lost=plan.lost,
        cost=plan.cost and plan.cost.model_copy(update={"resources": tuple(rows)}),
        expected=_expected_state(plan),
        plan=plan,
    )


def result_json(
    plan: Plan,
    result: Result,
    total_s: float,
    evidence: Evidence | None = None,
    served: Served | None = None,
    page: str = "",
) -> ResultDocument:
    """Build the document for the result of a run. ``report_path`` is the path of the run's HTML report."""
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
        old_data=kept_paths(plan),
        hosts_file_kept=tuple(hosts_file_kept(plan)),
        report=page,
        down=down_json(result.down),
    )


def check_json(
    findings: Sequence[Finding], hosts: Sequence[str] = (), diagnosis: str = "", following: str = ""
) -> CheckDocument:
    """Build the document for the findings of a check on these hosts."""
    is_ok = all(finding.severity is not Severity.BLOCK for finding in findings)
    return CheckDocument(ok=is_ok, hosts=tuple(hosts), findings=tuple(findings), diagnosis=diagnosis, next=following)


def status_json(
    plan: Plan,
    records: Records,
    claims: Mapping[str, Claim],
    summary: Outlook,
    history: Iterable[Mapping[str, Any]] = (),
    undone_by: str = "",
    silent: Sequence[str] = (),
) -> StatusDocument:
    """Build the document for the status of a run. ``history`` is this laptop's journal."""
    return StatusDocument(
        cluster=plan.inventory.cluster,
        run=plan.run,
        plan_sha256=plan.sha256,
        is_open=summary.is_open,
        sentence=summary.sentence,
        ways=tuple(WayOn(command=choice.command.words[0], meaning=choice.meaning) for choice in summary.ways),
        undone_by=undone_by,
        silent=tuple(silent),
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
        done=phase_state.hosts[State.DONE],
        running=phase_state.hosts[State.RUNNING],
        in_doubt=phase_state.hosts[State.DOUBT],
        left=phase_state.hosts[State.LEFT],
        reasons=dict(phase_state.reasons),
    )


def salvage_json(
    path: str,
    metadata: BackupMetadata,
    candidates: Sequence[Candidate],
    failed: Mapping[str, str],
    silent: Mapping[str, str],
) -> SalvageDocument:
    """Build the document for a salvaged snapshot."""
    positions = tuple(
        LogOf(host=candidate.host, term=candidate.end.term, index=candidate.end.index, written_s=candidate.written_s)
        for candidate in candidates
    )
    missing = may_be_missing(metadata) if metadata.host in failed else ""
    return SalvageDocument(
        may_be_missing=missing,
        path=path,
        facts=metadata,
        failed=dict(failed),
        candidates=positions,
        silent=dict(silent),
    )


def backup_json(
    path: str,
    metadata: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: SameContent | None = None,
    secrets: Archived | None = None,
) -> BackupDocument:
    """Build the document for a new backup."""
    comparison = compared and Comparison(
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


def backup_list_json(location: str, backups: Iterable[StoredBackup]) -> BackupListDocument:
    """Build the document that lists the backups in a location, newest first."""
    newest_first = sorted(backups, key=lambda backup: backup.taken_at_s, reverse=True)
    return BackupListDocument(place=location, backups=tuple(_backup_entry(backup) for backup in newest_first))


def _backup_entry(backup: StoredBackup) -> ListedBackup:
    snapshot = backup.facts.snapshot if isinstance(backup.facts, BackupMetadata) else None
    return ListedBackup(
        name=backup.name,
        file=backup.file,
        taken_at_utc=format_utc(int(backup.taken_at_s)) if backup.taken_at_s else None,
        cluster=backup.facts.cluster if backup.facts else None,
        revision=snapshot.revision if snapshot else None,
        keys=snapshot.live_keys if snapshot else None,
        hash_kv=snapshot.hash_kv if snapshot else None,
        size_bytes=backup.size_bytes,
        good=backup.good,
        checked=checked_words(backup),
    )


def schedule_json(changes: Sequence[str]) -> ScheduleDocument:
    """Build the document for the changes that `backup schedule` would make."""
    return ScheduleDocument(changes=tuple(changes))


def put_back_json(states: Mapping[str, Mapping[str, FileState]], not_archived: Sequence[str]) -> PutBackDocument:
    """Build the document for the changes that `put-back` would make."""
    masters = {host: dict(host_states) for host, host_states in states.items()}
    return PutBackDocument(masters=masters, without=tuple(not_archived))


def backup_status_json(master_statuses: Iterable[BackupStatus], silent: Mapping[str, str]) -> BackupStatusDocument:
    """Build the document for the status of each master's scheduled backups."""
    return BackupStatusDocument(masters=tuple(master_statuses), silent=dict(silent))


def error_json(error: OrchestratorError, following: str = "", log: str = "") -> ErrorDocument:
    """Build the document for a failure. ``log`` is the path of the debug log."""
    return ErrorDocument(
        error=error.message,
        details=error.details,
        next=following,
        log=log,
        exit_code=error.exit_code,
        down=down_json(error.down),
    )


def _expected_state(plan: Plan) -> Expected | None:
    if plan.restored is None:
        return None
    ids = plan.predicted_ids
    return Expected(
        revision=plan.restored.revision,
        hash_kv=plan.restored.hash_kv,
        cluster_id=ids.cluster,
        member_ids=dict(ids.members),
    )
