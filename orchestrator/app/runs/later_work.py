"""Keep the PVs and the Jobs' work that the copy lacks: see `core.applications.later_work`."""

import asyncio
from collections.abc import Collection, Mapping

from orchestrator.app.runs.later_writes import empty_store, push_run_file, restored_member, write_values
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import list_live_directory, read_live_values
from orchestrator.core.applications.jobs import cron_job_of
from orchestrator.core.applications.later_work import (
    LaterWork,
    changed_work,
    describe_unreserved,
    later_bindings,
    later_jobs,
    later_volumes,
)
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.applications.writes import new_values, written_kind
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.replaced_pods import newest_record, written_keys
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import join_names
from orchestrator.engine.pod_steps import read_stop_records
from orchestrator.etcd.members import ResponseError
from orchestrator.frozen import canonical_json
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.registry import parse_key
from orchestrator.ports import Remote

_OUTCOME_FILE = "later-work"


async def keep_later_work(cluster: Cluster, plan: Plan, attempt: str, late: Collection[str]) -> LaterWork:
    """Return what this attempt or an earlier one has written. Raises ResponseError if the changes are unknown."""
    parking = plan.parking
    if parking is None or plan.cost is None or (parking.volumes_since is None and parking.jobs_since is None):
        return LaterWork()
    remotes = {host: cluster.remotes[host] for host in plan.masters if host not in late}
    recorded, present_jobs = await _read_records(cluster, plan, remotes)
    changes: Mapping[tuple[str, str], bytes | None] = {}
    if parking.jobs_since is not None and plan.applications and plan.applications.restored:
        changes = changed_work(plan.applications.restored, recorded, present_jobs)
    if not (changes or recorded.names(VOLUME)):
        return LaterWork()
    # Once the controllers have run, etcd no longer shows what an earlier attempt has written.
    for saved in filter(None, await read_stop_records(plan, remotes, cluster.deadline, _OUTCOME_FILE)):
        return LaterWork.model_validate_json(saved, extra="ignore")
    member = await restored_member(cluster, next(iter(remotes)))
    written = await _read_written(cluster, plan, remotes)
    outcome = await _write(cluster, plan, attempt, member, recorded, changes, written)
    text = canonical_json(outcome).encode()
    await asyncio.gather(*(push_run_file(cluster, plan, attempt, host, _OUTCOME_FILE, text) for host in remotes))
    return outcome


async def _read_records(cluster: Cluster, plan: Plan, remotes: Mapping[str, Remote]) -> tuple[OutlineStore, set[str]]:
    """Return the objects that have changed, and the names of all Jobs."""
    assert plan.parking is not None
    names = []
    if plan.parking.volumes_since is not None:
        names.append("volumes")
    if plan.parking.jobs_since is not None:
        names += ["jobs", "cron-jobs", "job-names"]
    files = await asyncio.gather(*(read_stop_records(plan, remotes, cluster.deadline, name) for name in names))
    empty = await empty_store(cluster, plan)
    values: dict[bytes, bytes] = {}
    present_jobs = set()
    for name, record in zip(names, map(newest_record, files), strict=True):
        if record is None:
            raise ResponseError("no master has recorded them")
        if name == "job-names":
            present_jobs = {parse_key(empty.prefix, pair.key).full_name for pair in record.kvs}
        else:
            values |= {pair.key: pair.value for pair in record.kvs}
    return empty.with_changes(values), present_jobs


async def _read_written(cluster: Cluster, plan: Plan, remotes: Mapping[str, Remote]) -> set[bytes] | None:
    assert plan.parking is not None
    if not plan.parking.writable_resources:
        return None
    return written_keys(await read_stop_records(plan, remotes, cluster.deadline, "written"))


async def _write(
    cluster: Cluster,
    plan: Plan,
    attempt: str,
    member: HostFacts,
    recorded: OutlineStore,
    changes: Mapping[tuple[str, str], bytes | None],
    written: Collection[bytes] | None,
) -> LaterWork:
    restored = await _read_restored(cluster, member, await empty_store(cluster, plan), recorded, changes)
    volumes = later_volumes(plan, restored, recorded)
    writes: list[ProtectiveWrite] = []
    gaps = list(volumes.gaps)
    bindings = later_bindings(restored, recorded)
    gaps += bindings.gaps
    if await write_values(cluster, plan, attempt, member, new_values(bindings.writes, restored, recorded)):
        writes += bindings.writes
    else:
        gaps += [describe_unreserved(write.name, recorded) for write in bindings.writes]
    # A PV that the data lacks can be added at any time.
    values = new_values(volumes.writes, restored, recorded)
    if await write_values(cluster, plan, attempt, member, values, is_guarded=False):
        writes += volumes.writes
    else:
        gaps.append(f"these newer PVs could not be kept: {join_names([write.name for write in volumes.writes])}")
    jobs = later_jobs(plan, restored, changes, cluster.clock.time(), written) if changes else LaterWork()
    gaps += jobs.gaps
    if await write_values(cluster, plan, attempt, member, new_values(jobs.writes, restored, None)):
        writes += jobs.writes
    else:
        subjects = [f"{written_kind(one)} {one.name}" for one in jobs.writes if one.kind is not WriteKind.REMOVE_POD]
        gaps.append(f"{join_names(subjects)} may repeat work from after the plan: the controllers had already started")
    lacking = (*bindings.lacking_keys, *volumes.lacking_keys, *jobs.lacking_keys)
    return LaterWork(writes=tuple(writes), gaps=tuple(gaps), lacking_keys=lacking)


async def _read_restored(
    cluster: Cluster,
    member: HostFacts,
    empty: OutlineStore,
    recorded: OutlineStore,
    changes: Collection[tuple[str, str]],
) -> OutlineStore:
    places = [*changes, *((VOLUME, name) for name in recorded.names(VOLUME))]
    restored = empty.with_changes(await read_live_values(cluster, member, [empty.etcd_key(*one) for one in places]))
    cron_jobs = {cron_job_of(name, job) for name, job in restored.items("Job")}
    cron_jobs |= {cron_job_of(name, job) for name, job in recorded.items("Job") if ("Job", name) in changes}
    keys = [empty.etcd_key("CronJob", name) for name in cron_jobs if name]
    for namespace in {name.partition("/")[0] for name in restored.names("Job")}:
        pods = await list_live_directory(cluster, member, empty.etcd_key("Pod", f"{namespace}/"))
        # A pod's name begins with its Job's, unless that is very long.
        starts = tuple(empty.etcd_key("Pod", name[: len(namespace) + 48]) for name in restored.names("Job"))
        keys += [key for key in pods if key.startswith(starts)]
    return restored.with_changes(await read_live_values(cluster, member, sorted(keys)))
