"""Makes the documents that commands print with `--json`: see `documents` and `backup_documents`. Pure."""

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
    """A plan. ``rows`` are its changes by resource and namespace."""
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
        expected=_expected(plan),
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
    """The end of a run. ``page`` is the path of its report."""
    return ResultDocument(
        cluster=plan.inventory.cluster,
        run=plan.run,
        plan_sha256=plan.sha256,
        outage_s=result.outage_s,
        paused_s=result.paused_s,
        etcd_outage_s=result.etcd_outage_s,
        dwell_s=result.dwell_s,
        total_s=total_s,
        members={fact.host: fact.member for fact in plan.facts},
        left_out=tuple(host.name for host in plan.inventory.left_out),
        expected=_expected(plan),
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
    """The findings of a check of these hosts."""
    is_ok = all(finding.severity is not Severity.BLOCK for finding in findings)
    return CheckDocument(ok=is_ok, hosts=tuple(hosts), findings=tuple(findings), diagnosis=diagnosis, next=following)


def status_json(
    plan: Plan,
    records: Records,
    claims: Mapping[str, Claim],
    found: Outlook,
    history: Iterable[Mapping[str, Any]] = (),
    undone_by: str = "",
    silent: Sequence[str] = (),
) -> StatusDocument:
    """The status of a run, with this laptop's journal."""
    return StatusDocument(
        cluster=plan.inventory.cluster,
        run=plan.run,
        plan_sha256=plan.sha256,
        is_open=found.is_open,
        sentence=found.sentence,
        ways=tuple(WayOn(command=way.command.words[0], meaning=way.meaning) for way in found.ways),
        undone_by=undone_by,
        silent=tuple(silent),
        holders=dict(claims),
        phases=tuple(_phase(it) for it in phase_states(plan, records)),
        history=tuple(dict(event) for event in history),
        down=down_json(found.down),
    )


def _phase(it: PhaseState) -> PhaseStatus:
    return PhaseStatus(
        phase=it.phase.name,
        state=it.state,
        stand=it.state,
        done=it.hosts[State.DONE],
        running=it.hosts[State.RUNNING],
        in_doubt=it.hosts[State.DOUBT],
        left=it.hosts[State.LEFT],
        reasons=dict(it.reasons),
    )


def salvage_json(
    path: str,
    facts: BackupMetadata,
    candidates: Sequence[Candidate],
    failed: Mapping[str, str],
    silent: Mapping[str, str],
) -> SalvageDocument:
    """A salvaged snapshot."""
    ends = tuple(LogOf(host=it.host, term=it.end.term, index=it.end.index, written_s=it.written_s) for it in candidates)
    missing = may_be_missing(facts) if facts.host in failed else ""
    return SalvageDocument(
        may_be_missing=missing, path=path, facts=facts, failed=dict(failed), candidates=ends, silent=dict(silent)
    )


def backup_json(
    path: str,
    facts: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: SameContent | None = None,
    secrets: Archived | None = None,
) -> BackupDocument:
    """A backup that was taken."""
    comparison = compared and Comparison(
        revision=compared.revision,
        equal=compared.equal,
        differing=dict(compared.differing),
        missing=compared.missing,
    )
    return BackupDocument(
        path=path,
        facts=facts,
        removed=tuple(removed),
        failed=dict(failed),
        compared=comparison,
        secrets=secrets,
    )


def backup_list_json(place: str, found: Iterable[StoredBackup]) -> BackupListDocument:
    """The backups in a place, the newest first."""
    newest_first = sorted(found, key=lambda it: it.taken_at_s, reverse=True)
    return BackupListDocument(place=place, backups=tuple(_listed(it) for it in newest_first))


def _listed(it: StoredBackup) -> ListedBackup:
    snapshot = it.facts.snapshot if isinstance(it.facts, BackupMetadata) else None
    return ListedBackup(
        name=it.name,
        file=it.file,
        taken_at_utc=format_utc(int(it.taken_at_s)) if it.taken_at_s else None,
        cluster=it.facts.cluster if it.facts else None,
        revision=snapshot.revision if snapshot else None,
        keys=snapshot.live_keys if snapshot else None,
        hash_kv=snapshot.hash_kv if snapshot else None,
        size_bytes=it.size_bytes,
        good=it.good,
        checked=checked_words(it),
    )


def schedule_json(changes: Sequence[str]) -> ScheduleDocument:
    """What `backup schedule` would change."""
    return ScheduleDocument(changes=tuple(changes))


def put_back_json(states: Mapping[str, Mapping[str, FileState]], without: Sequence[str]) -> PutBackDocument:
    """What `put-back` would change."""
    masters = {host: dict(of_host) for host, of_host in states.items()}
    return PutBackDocument(masters=masters, without=tuple(without))


def backup_status_json(found: Iterable[BackupStatus], silent: Mapping[str, str]) -> BackupStatusDocument:
    """The scheduled backups of each master."""
    return BackupStatusDocument(masters=tuple(found), silent=dict(silent))


def error_json(error: OrchestratorError, following: str = "", log: str = "") -> ErrorDocument:
    """The lines of a failure. ``following`` is the next command."""
    return ErrorDocument(
        error=error.message,
        details=error.details,
        next=following,
        log=log,
        exit_code=error.exit_code,
        down=down_json(error.down),
    )


def _expected(plan: Plan) -> Expected | None:
    if plan.restored is None:
        return None
    ids = plan.predicted_ids
    return Expected(
        revision=plan.restored.revision,
        hash_kv=plan.restored.hash_kv,
        cluster_id=ids.cluster,
        member_ids=dict(ids.members),
    )
