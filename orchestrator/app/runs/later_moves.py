"""Correct the records of disks that moved after the plan: see `core.applications.later_moves`."""

from collections.abc import Collection

from orchestrator.app.runs.later_writes import empty_store, push_run_file, restored_member, write_values
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import list_live_directory, read_live_values
from orchestrator.app.session.optional import log_failure
from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.later_moves import (
    Values,
    forecast_later_moves,
    referenced_keys,
)
from orchestrator.core.applications.scope import CORRECTIONS, NO_EDITS
from orchestrator.core.applications.writes import new_values
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.replaced_pods import newest_record
from orchestrator.core.model.applications import Applications
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import pluralize
from orchestrator.engine.pod_steps import read_stop_records
from orchestrator.etcd.members import ResponseError
from orchestrator.frozen import canonical_json
from orchestrator.kubernetes.attachments import ATTACHMENT
from orchestrator.kubernetes.outline_store import OutlineStore

_OUTCOME_FILE = "moved-disks"


async def correct_later_moves(cluster: Cluster, plan: Plan, attempt: str, late: Collection[str]) -> Applications:
    """Return the disks that have moved. Raises ResponseError if that is unknown."""
    if plan.parking is None or plan.parking.attachments is None or plan.cost is None:
        return Applications()
    remotes = {host: cluster.remotes[host] for host in plan.masters if host not in late}
    record = newest_record(await read_stop_records(plan, remotes, cluster.deadline, "attachments"))
    if record is None:
        raise ResponseError("no master has recorded the VolumeAttachments")
    written = {pair.key: pair.value for pair in record.kvs if pair.mod_revision > plan.parking.revision}
    if not written and len(record.kvs) == plan.parking.attachments:
        return Applications()
    # Once the controllers have run, etcd no longer shows what an earlier attempt has corrected.
    for saved in filter(None, await read_stop_records(plan, remotes, cluster.deadline, _OUTCOME_FILE)):
        return Applications.model_validate_json(saved, extra="ignore")
    member = await restored_member(cluster, next(iter(remotes)))
    restored, changes = await _compare(cluster, plan, member, [pair.key for pair in record.kvs], written)
    outcome = await _correct(cluster, plan, attempt, member, restored, changes)
    for host in remotes:
        await push_run_file(cluster, plan, attempt, host, _OUTCOME_FILE, canonical_json(outcome).encode())
    return outcome


async def _compare(
    cluster: Cluster, plan: Plan, member: HostFacts, recorded: Collection[bytes], written: Values
) -> tuple[OutlineStore, Values]:
    """Return the restored objects that the changes concern, and the changes."""
    empty = await empty_store(cluster, plan)
    keys = await list_live_directory(cluster, member, empty.etcd_key(ATTACHMENT, ""))
    deleted = set(keys).difference(recorded)
    changes: Values = {**dict.fromkeys(sorted(deleted)), **written}
    restored = empty.with_changes(await read_live_values(cluster, member, list(changes)))
    referenced = {*referenced_keys(restored), *referenced_keys(empty.with_changes(changes))}
    return restored.with_changes(await read_live_values(cluster, member, sorted(referenced))), changes


async def _correct(
    cluster: Cluster, plan: Plan, attempt: str, member: HostFacts, restored: OutlineStore, changes: Values
) -> Applications:
    now_s = cluster.clock.time()
    failures = ForecastFailures()
    outcome, writes = forecast_later_moves(restored, changes, now_s, failures, CORRECTIONS)
    for error in failures.errors.values():
        log_failure(error)
    if not writes:
        return outcome
    cluster.reporter.note(f"recording {pluralize(len(outcome.moved_disks), 'disk')} that moved after the plan")
    if not await write_values(cluster, plan, attempt, member, new_values(writes, restored, None)):
        outcome, _ = forecast_later_moves(restored, changes, now_s, ForecastFailures(), NO_EDITS)
    return outcome
