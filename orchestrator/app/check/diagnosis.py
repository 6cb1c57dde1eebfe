"""Gather the clues from which every command draws its diagnosis. This changes nothing on the hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.catalog import list_scheduled_backups
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.checks import check_all
from orchestrator.core.diagnosis import inquiry
from orchestrator.core.diagnosis.advice import Diagnosis, diagnose
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.defects import MEANINGS
from orchestrator.core.diagnosis.findings import verdict_findings
from orchestrator.core.hosts.earlier_data import read_earlier_data
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.symptoms import read_symptoms
from orchestrator.core.hosts.vitals import read_vitals
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding
from orchestrator.core.settings.upgrade import Versions
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError, UsageError

_Key = TypeVar("_Key", bound=str | tuple[str, str])
_Answer = TypeVar("_Answer")

_LOCAL_BACKUP_DIRECTORIES = (Path(), Path("backups"))
"""Where `check` and the documentation tell the operator to store backups."""


def first_clues(
    cluster: Cluster, observation: Observation, snapshot: str = "", versions: Versions | None = None
) -> Clues:
    return Clues(
        cluster.inventory,
        observation.facts_by_host,
        observation.unreachable,
        snapshot=snapshot,
        snapshot_versions=versions or Versions(),
        can_restore_settings=not cluster.distro.settings_instructions,
        is_aided=cluster.distro.etcd.aided,
        now_s=cluster.clock.time(),
    )


async def investigate(cluster: Cluster, clues: Clues, *, tests_api: bool = True) -> Clues:
    """Test what works. Then read the logs of what does not, and look for data if that may be needed."""
    if clues.open_run:  # a run stops services on purpose
        return clues
    vitals, symptoms, earlier = await asyncio.gather(
        _ask(cluster, inquiry.vitals_queries(clues, tests_api=tests_api), read_vitals),
        _ask(cluster, inquiry.member_queries(clues), read_symptoms),
        _ask(cluster, inquiry.earlier_data_queries(clues), read_earlier_data),
    )
    clues = replace(clues.with_vitals(vitals), symptoms=symptoms, earlier=earlier)
    state = assemble_state(clues)
    symptoms |= await _ask(cluster, inquiry.service_queries(clues, state), read_symptoms)
    backups = await _find_backups(cluster) if inquiry.may_need_backup(clues, state) else {}
    return replace(clues, symptoms=symptoms, backups=backups)


async def diagnose_control_plane(cluster: Cluster) -> Diagnosis:
    """Diagnose without comparing the members' data, which would pause their writes."""
    observation = await cluster.observe_until_quorum([host.name for host in cluster.inventory.hosts_to_stop])
    clues = await investigate(cluster, first_clues(cluster, observation))
    # What would block a restore depends on options that only `check` and `plan` have.
    findings = check_all(cluster.inventory, None, clues.facts, frozenset())
    return diagnose(clues, [finding for finding in findings if finding.name in MEANINGS])


async def add_remedy(
    cluster: Cluster, observation: Observation, findings: Sequence[Finding], snapshot: str, versions: Versions
) -> tuple[Finding, ...]:
    """Add to a plan's findings about an outage what `check` would say."""
    # An API server without its etcd takes seconds to say so, which would lengthen the outage.
    clues = await investigate(cluster, first_clues(cluster, observation, snapshot, versions), tests_api=False)
    return (*findings, *verdict_findings(diagnose(clues, findings)))


async def _ask(
    cluster: Cluster, queries: Mapping[_Key, Script], read: Callable[[Mapping[str, str]], _Answer]
) -> dict[_Key, _Answer]:
    """Run each query on the host that its key starts with. What a failed one would have shown stays unknown."""
    hosts = [key if isinstance(key, str) else key[0] for key in queries]
    outputs = await asyncio.gather(*map(cluster.query, hosts, queries.values()))
    answers = {}
    for key, host, output in zip(queries, hosts, outputs, strict=True):
        if output.exit_code == 0:
            answers[key] = read(parse_facts(output.text))
        else:
            cluster.reporter.note(f"{host} is not fully examined: {output.detail or f'exit {output.exit_code}'}")
    return answers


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
