"""The `check` command: run the preflight checks, look for the cause of an outage, and diagnose the cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.app.restore.cost import scan_snapshot
from orchestrator.app.session import checking
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.health import examine_health
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import list_scheduled_backups
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.checks.backup_metadata import check_wal_archives
from orchestrator.core.checks.clues import Clues
from orchestrator.core.checks.diagnosis import Selection, diagnose, with_causes_first
from orchestrator.core.checks.health import serving_masters
from orchestrator.core.checks.lost_data import may_be_new
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.symptoms import earlier_data_query, read_earlier_data, read_symptoms, symptoms_query
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, sort_findings, unchecked
from orchestrator.core.model.outcome import Output
from orchestrator.core.report.findings import CheckResult
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.errors import OrchestratorError, RefusedError, UsageError

_LOCAL_BACKUP_DIRECTORIES = (Path(), Path("backups"))
"""Where `check` and the documentation tell the operator to store backups."""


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
    cluster, overrides = await session.cluster(), request.overrides
    snapshot, metadata, nodes = None, b"", None
    selection = Selection("", overrides)
    if source and request.snapshot:
        scan = scan_snapshot(cluster, source.path, overrides)
        snapshot, metadata, nodes = scan.facts, source.metadata, scan.nodes
        selection = Selection(source.address, overrides, bool(request.snapshot.identity))
    method = checking.restore_method(checking.resolve_strategy(cluster, ""), None, request.take_over)
    preflight = await checking.run_preflight(
        cluster, snapshot, overrides, method, backup_metadata=metadata, nodes=nodes, all_must_answer=False
    )
    facts_by_host = preflight.observation.facts_by_host
    findings = (*preflight.findings, *await examine_health(cluster, facts_by_host, compare_data=request.compare_data))
    if any(facts.wal_archivers.strip() for facts in facts_by_host.values()):
        findings += tuple(check_wal_archives(cluster.inventory, facts_by_host))
    clues, failures = await _gather_clues(cluster, facts_by_host, findings)
    findings = sort_findings((*findings, *failures))
    diagnosis = diagnose(cluster.inventory, facts_by_host, findings, selection, clues)
    result = CheckResult(
        with_causes_first(findings, diagnosis.causes),
        (*facts_by_host, *preflight.observation.unreachable),
        diagnosis.sentence,
        diagnosis.command,
    )
    try:
        preflight.require_passed(cluster.inventory, request.take_over)
    except RefusedError as error:  # the error is printed last, and a blocker is seldom the cause
        refusal = RefusedError(f"{error.message}\ndiagnosis: {diagnosis.sentence}", diagnosis.command)
        return replace(result, error=refusal)
    except OrchestratorError as error:
        return replace(result, error=error)
    return result


async def _gather_clues(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], findings: Sequence[Finding]
) -> tuple[Clues, list[Finding]]:
    """Return the clues, and a finding for each query that has failed."""
    if any(facts.markers.claim for facts in facts_by_host.values()):
        return Clues(), []  # a run stops services on purpose
    now_s = cluster.clock.time()
    hosts = [host for host in cluster.inventory.hosts_to_stop if host.name in facts_by_host]
    masters = {host.name: facts_by_host[host.name] for host in hosts if facts_by_host[host.name].member.config}
    symptom_outputs, earlier_outputs = await asyncio.gather(
        _ask(
            cluster, {host.name: query for host in hosts if (query := symptoms_query(host, facts_by_host[host.name]))}
        ),
        _ask(
            cluster,
            {
                name: earlier_data_query(facts)
                for name, facts in masters.items()
                if may_be_new(facts, now_s) or not (facts.member.live or facts.volume.members_on_disk)
            },
        ),
    )
    symptoms = {
        name: read_symptoms(parse_facts(output.text))
        for name, output in symptom_outputs.items()
        if output.exit_code == 0
    }
    earlier = {name: read_earlier_data(parse_facts(output.text)) for name, output in earlier_outputs.items()}
    failures = [
        unchecked("etcd-down", name, f"{subject}: {output.detail or 'the query has failed'}", "check again")
        for subject, outputs in (("its logs and API server", symptom_outputs), ("its earlier data", earlier_outputs))
        for name, output in outputs.items()
        if output.exit_code != 0
    ]
    differs = any(finding.name == "data-differs" and finding.checked for finding in findings)
    backups = await _find_backups(cluster) if earlier or differs or not serving_masters(masters) else {}
    return Clues(symptoms, earlier, backups, now_s), failures


async def _ask(cluster: Cluster, queries: Mapping[str, Script]) -> dict[str, Output]:
    outputs = await asyncio.gather(*(cluster.query(host, query) for host, query in queries.items()))
    return dict(zip(queries, outputs, strict=True))


async def _find_backups(cluster: Cluster) -> dict[str, StoredBackup]:
    """Return the cluster's good backups on the masters and in the working directory, by their address."""
    found: dict[str, StoredBackup] = {}
    try:
        for location, backups in (await list_scheduled_backups(cluster)).items():
            found |= {str(location.child(backup.file)): backup for backup in backups}
    except OrchestratorError as error:
        cluster.reporter.note(f"cannot list the masters' backups: {error.message}")
    for directory in _LOCAL_BACKUP_DIRECTORIES:
        with suppress(UsageError):
            local = list_local_backups(directory, cluster.inventory.cluster)
            found |= {str(directory / backup.file): backup for backup in local}
    latest_s = cluster.clock.time() + MAX_CLOCK_AHEAD_S
    return {address: backup for address, backup in found.items() if backup.good and backup.taken_at_s <= latest_s}
