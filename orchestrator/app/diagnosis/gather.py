"""Gather the observations for a diagnosis. This does not change anything on the hosts."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.health import compare_members
from orchestrator.app.session.old_workers import compare_with_nodes
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.rollbacks import find_rollbacks
from orchestrator.app.sources.catalog import (
    Schedules,
    find_local_backups,
    find_local_doubts,
    good_backups,
    list_scheduled_backups,
    query_schedules,
)
from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, outrun_backups
from orchestrator.core.backups.rollbacks import without_rolled_back
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.cost.live_keys import KEYS_PER_PAGE, key_page_query, newest_serving_member, read_key_page
from orchestrator.core.diagnosis import queries
from orchestrator.core.diagnosis.advice import Diagnosis, diagnose
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.defects import MEANINGS
from orchestrator.core.diagnosis.file_faults import hosts_to_examine, lacks_admin_login
from orchestrator.core.diagnosis.foreign_search import files_to_read, needs_foreign_backups
from orchestrator.core.diagnosis.lost_data import find_emptied_members
from orchestrator.core.diagnosis.observations.earlier_data import read_earlier_data
from orchestrator.core.diagnosis.observations.file_states import file_states_query, read_file_states
from orchestrator.core.diagnosis.observations.host_health import read_host_health
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import ClusterState
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding
from orchestrator.core.runs.past import RunHistory
from orchestrator.core.settings.upgrade import Versions
from orchestrator.core.timeouts import COMPARE_FILES_S, FIRST_FILE_S, MAX_CLOCK_AHEAD_S, QUERY_S
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.members import ResponseError
lazy from orchestrator.app.diagnosis.cron_backups import list_cron_files, read_cron_backups
lazy from orchestrator.app.diagnosis.member_files import read_member_files  # a healthy cluster needs no reader of WALs
lazy from orchestrator.app.sources.newest_archives import find_archive_places

_USUAL_UNLISTED_NODES = 500

ListStore = Callable[[], Awaitable[Mapping[str, StoredBackup]]]
"""Lists a further place with backups, by address. It is called only if the diagnosis may need one."""
ReadHistory = Callable[[Cluster], Awaitable[RunHistory]]


def first_observations(
    cluster: Cluster, observation: Observation, snapshot: str = "", versions: Versions | None = None
) -> Observations:
    return Observations(
        cluster.inventory,
        observation.facts_by_host,
        observation.unreachable,
        snapshot=snapshot,
        snapshot_versions=versions or Versions(),
        can_restore_settings=not cluster.distro.settings_instructions,
        is_aided=cluster.distro.etcd.aided,
        now_s=cluster.clock.time(),
    )


async def with_runs(cluster: Cluster, observations: Observations, read_history: ReadHistory) -> Observations:
    """Read the records of past runs if a master or kube-system is missing. A restore may explain either."""
    serving = observations.membership.serving
    views = [facts.member.live for facts in serving.values() if facts.member.live]
    has_lost_data = find_emptied_members(serving) or any(live.lacks_kube_system for live in views)
    is_complete = len(serving) == len(observations.master_hosts) and not has_lost_data
    has_runs = any(facts.markers.attempts for facts in observations.masters.values())
    if is_complete or observations.open_run or not has_runs:
        return observations
    history = await optional(read_history(cluster), QUERY_S)
    if isinstance(history, Unavailable):
        cluster.reporter.note(f"the records of past runs were not read: {history.reason}")
        return observations
    return replace(observations, runs=history.runs)


async def examine(cluster: Cluster, observations: Observations, *, tests_api: bool = True) -> Observations:
    """Test what works, and read the logs of the unhealthy members."""
    if observations.open_run:  # a run stops services on purpose
        return observations
    host_health, symptoms, earlier, stray_data = await asyncio.gather(
        ask(cluster, queries.host_health_queries(observations, tests_api=tests_api), read_host_health),
        ask(cluster, queries.member_queries(observations), read_symptoms),
        ask(cluster, queries.earlier_data_queries(observations, is_brief=not tests_api), read_earlier_data),
        ask(cluster, queries.stray_data_queries(observations), lambda facts: facts.get("members", "").splitlines()),
    )
    return replace(
        observations.with_host_health(host_health), symptoms=symptoms, earlier=earlier, stray_data=stray_data
    )


async def examine_and_compare(cluster: Cluster, observations: Observations, *, even_if_large: bool) -> Observations:
    comparing = compare_members(cluster, observations.membership.serving, even_if_large=even_if_large)
    if even_if_large:  # hashing a large database pauses its member, which would then look broken
        examined = await examine(cluster, observations)
        comparison = await comparing
    else:
        examined, comparison = await asyncio.gather(examine(cluster, observations), comparing)
    return replace(examined, comparison=comparison)


async def investigate(
    cluster: Cluster,
    observations: Observations,
    *,
    reads_files: bool = True,
    backups_s: float = FIRST_FILE_S,
    list_store: ListStore | None = None,
) -> Observations:
    """Follow up on ``examine``: read the files and logs of what does not work, and look for data if it is needed."""
    if observations.open_run:
        return observations
    if reads_files:
        idle = await ask(cluster, queries.idle_member_queries(observations), read_symptoms)
        observations = replace(observations, symptoms={**observations.symptoms, **idle})
        for host in queries.members_to_read(observations, assemble_state(observations)):
            observations = await _with_files_read(cluster, observations, host)
    state = assemble_state(observations)
    symptoms = {
        **observations.symptoms,
        **await ask(cluster, queries.service_queries(observations, state), read_symptoms),
    }
    observations = replace(observations, symptoms=symptoms)
    if reads_files:
        observations = await _with_file_states(cluster, observations, state)
    is_etcd_healthy = len(state.serving) == len(observations.master_hosts)
    has_fault = any(service.fault for service in state.services)
    if reads_files and is_etcd_healthy and has_fault:
        earlier = await ask(cluster, queries.earlier_data_queries(observations, has_fault=True), read_earlier_data)
        observations = replace(observations, earlier={**observations.earlier, **earlier})
        state = assemble_state(observations)
    is_for_plan = observations.snapshot and not (reads_files or state.has_quorum)
    if queries.may_need_backup(observations, state) and not is_for_plan:
        observations = await _with_own_backups(cluster, observations, await list_store() if list_store else {})
        if reads_files:
            observations = await with_cron_backups(cluster, observations, backups_s)
    if reads_files and not observations.files and any(map(lacks_admin_login, observations.facts.values())):
        observations = await _with_schedules(cluster, observations)  # they may show that the kubeconfig is lost
        observations = await _with_file_states(cluster, observations, state)
    return observations


async def _with_schedules(cluster: Cluster, observations: Observations) -> Observations:
    if observations.schedules is not None:
        return observations
    schedules, _ = await query_schedules(cluster)
    return replace(observations, schedules=schedules)


async def _with_file_states(cluster: Cluster, observations: Observations, state: ClusterState) -> Observations:
    hosts = hosts_to_examine(observations, state)
    scripts = {name: file_states_query(cluster.inventory.host(name), observations.facts[name]) for name in hosts}
    return replace(observations, files=await ask(cluster, scripts, read_file_states))


async def with_archives(cluster: Cluster, observations: Observations, findings: Sequence[Finding]) -> Observations:
    """Look for secrets archives if files may be the fault."""
    if observations.open_run or not (observations.files or assemble_state(observations, findings).file_faults):
        return observations
    observations = await _with_schedules(cluster, observations)
    archives = await find_archive_places(cluster, observations.schedules or {}, observations.snapshot)
    return replace(observations, archives=archives)


async def _with_own_backups(
    cluster: Cluster, observations: Observations, stored: Mapping[str, StoredBackup]
) -> Observations:
    schedules, unread = await query_schedules(cluster)
    for api_host in cluster.inventory.api_hosts:  # they do not take backups
        schedules.pop(api_host.name, None)
    to_list = {}
    for host, schedule in schedules.items():
        is_scheduled = bool(schedule.directory)  # that directory may be outside the usual places
        if is_scheduled or observations.may_have_backups(host):
            to_list[host] = schedule
    backups, doubts = await find_backups(cluster, (to_list, unread), stored)
    rollbacks = await find_rollbacks(cluster, observations.masters)
    backups = without_rolled_back(backups, rollbacks)
    return replace(observations, schedules=schedules, backups=backups, backup_doubts=doubts, rollbacks=rollbacks)


async def with_cron_backups(cluster: Cluster, observations: Observations, limit_s: float) -> Observations:
    draft = diagnose(observations)
    if not needs_foreign_backups(draft, observations):
        return observations
    if draft.state.named or not draft.verdict.chooses_data:  # there is usable data already
        limit_s = COMPARE_FILES_S
    files = files_to_read(await list_cron_files(cluster, observations), draft, observations.now_s)
    found = await read_cron_backups(cluster, observations, files, limit_s)
    doubts = {**observations.backup_doubts, **find_local_doubts(found)}
    backups = without_rolled_back({**observations.backups, **found}, observations.rollbacks)
    return replace(observations, backups=backups, backup_doubts=doubts)


async def diagnose_control_plane(cluster: Cluster, read_history: ReadHistory | None = None) -> Diagnosis:
    """Diagnose without comparing the members' data, which would pause their writes."""
    observation = await cluster.observe_until_quorum([host.name for host in cluster.inventory.hosts_to_stop])
    observations = await examine(cluster, first_observations(cluster, observation))
    if read_history:
        observations = await with_runs(cluster, observations, read_history)
    observations = await investigate(cluster, observations, backups_s=COMPARE_FILES_S)
    # What would block a restore depends on options that only `check` and `plan` have.
    findings = check_all(cluster.inventory, None, observations.facts, frozenset())
    findings = tuple(finding for finding in findings if finding.name in MEANINGS)
    return diagnose(await with_archives(cluster, observations, findings), findings)


async def diagnose_for_plan(
    cluster: Cluster, observations: Observations, findings: Sequence[Finding], *, seeks_cause: bool = True
) -> Diagnosis:
    """Return what `check` would say about an outage. Without ``seeks_cause``, only search for data."""
    # Waiting for an API server without its etcd, or for a download, would lengthen the outage.
    if seeks_cause:
        examined = await investigate(cluster, await examine(cluster, observations, tests_api=False), reads_files=False)
        return diagnose(examined, findings)
    earlier = await ask(cluster, queries.earlier_data_queries(observations, is_brief=True), read_earlier_data)
    return diagnose(replace(observations, earlier=earlier), findings)


async def _with_files_read(cluster: Cluster, observations: Observations, host: str) -> Observations:
    key = (host, ControlPlaneComponent.ETCD)
    symptoms = observations.symptoms[key]
    etcd = observations.facts[host].member.config
    if etcd is None or symptoms.wal is None:
        return observations
    reading = await read_member_files(cluster, host, etcd, symptoms.wal)
    return replace(observations, symptoms={**observations.symptoms, key: replace(symptoms, reading=reading)})


async def ask[Key: str | tuple[str, str], Answer](
    cluster: Cluster, queries: Mapping[Key, Script], read: Callable[[Mapping[str, str]], Answer]
) -> dict[Key, Answer]:
    """Run each query on the host that its key starts with. A failed query does not produce a result."""
    hosts = [key if isinstance(key, str) else key[0] for key in queries]
    outputs = await asyncio.gather(*map(cluster.query, hosts, queries.values(), strict=True))
    answers = {}
    for key, host, output in zip(queries, hosts, outputs, strict=True):
        if output.exit_code == 0:
            answers[key] = read(parse_facts(output.text))
        else:
            cluster.reporter.note(f"{host} was not fully examined: {output.reason}")
    return answers


async def find_backups(
    cluster: Cluster, known: Schedules | None = None, stored: Mapping[str, StoredBackup] | None = None
) -> tuple[dict[str, StoredBackup], dict[str, str]]:
    """Return the cluster's good backups on the masters and in the working directory, and the doubts, by address."""
    found = {str(path): backup for path, backup in find_local_backups(cluster.inventory.cluster).items()}
    found |= stored or {}
    doubts = find_local_doubts(found)
    try:
        scheduled, doubts_on_masters = await good_backups(await list_scheduled_backups(cluster, known), cluster)
        found = {str(location): backup for location, backup in scheduled.items()} | found
        doubts |= doubts_on_masters
    except OrchestratorError as error:
        cluster.reporter.note(f"cannot list the masters' backups: {error.message}")
    latest_s = cluster.clock.time() + MAX_CLOCK_AHEAD_S
    good = {address: backup for address, backup in found.items() if backup.good and backup.taken_at_s <= latest_s}
    outrun = outrun_backups(backup for address, backup in good.items() if address not in doubts)
    return {address: backup for address, backup in good.items() if backup not in outrun}, doubts


async def find_unlisted_nodes(cluster: Cluster, observations: Observations) -> tuple[Finding, ...]:
    """Compare the inventory with the Nodes of the data that the cluster would continue with."""
    if observations.open_run:
        return ()
    verdict = diagnose(observations).verdict
    final = verdict.if_lost or verdict
    restore = final.restore or final.stale
    backup = observations.backups.get(restore.source.address) if restore else None
    snapshot = observations.snapshot_facts
    if snapshot is None and backup and isinstance(backup.metadata, BackupMetadata):
        snapshot = backup.metadata.snapshot
    member = next(iter(observations.membership.serving.values()), None) or newest_serving_member(observations.facts)
    nodes: Sequence[str] | None = None
    if member and not (snapshot and is_of_other_cluster(member, snapshot)):  # a restore keeps the live Nodes
        nodes = await _read_node_names(cluster, observations, member)
    address = ""
    if snapshot and not nodes:
        nodes = snapshot.nodes
        address = observations.snapshot or (restore.source.address if restore else "")
    return compare_with_nodes(cluster, nodes, observations.facts, address)


async def _read_node_names(cluster: Cluster, observations: Observations, member: HostFacts) -> list[str] | None:
    prefix = f"{observations.etcd_prefix.rstrip('/')}/minions/".encode()
    # The query also returns the keys after the Nodes, so ask for few at first. Kubernetes supports 5,000 Nodes.
    for limit in (len(cluster.inventory.hosts) + _USUAL_UNLISTED_NODES, KEYS_PER_PAGE):
        query = key_page_query(member, prefix, 0, limit=limit)
        try:
            page = read_key_page((await cluster.query(member.host, query)).stdout)
        except ResponseError as error:
            cluster.reporter.note(f"the inventory was not compared with the Nodes: {error}")
            return None
        if not (page.next_key and page.next_key.startswith(prefix)):
            break
    return [key.removeprefix(prefix).decode(errors="replace") for key, _ in page.keys if key.startswith(prefix)]
