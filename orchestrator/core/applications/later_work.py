"""Jobs that finish, CronJobs that run and PVs that are created after the plan, or that a saved plan has deferred.

Each master records them just before its member stops (`templates/host/down/replaced.sh`). They are the live objects of
a second forecast, whose writes are made before the controllers start.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from copy import replace
from typing import NamedTuple

from orchestrator.core.applications.cron_jobs import cron_job_harms, last_run_s, run_names
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.gaps import describe_damaged, lacking_keys
from orchestrator.core.applications.job_roles import writable_resources
from orchestrator.core.applications.jobs import cron_job_of, job_harms
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.pod_groups import PodGroups, Workload
from orchestrator.core.applications.reverted_work import later_work_at_stake, rewriting_verbs
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.applications.volumes import VOLUME, keep_volume, pvc_name
from orchestrator.core.applications.writes import can_write, lacks_key, new_values
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, RestoredObjects, WriteKind
from orchestrator.core.model.job_work import RunOutcome
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import format_utc, join_names
from orchestrator.core.times import to_unix_time
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, is_terminating
from orchestrator.kubernetes.registry import ObjectKey, parse_key

_MAX_RANGES = 128
"""etcd's default limit for the operations of one transaction."""


class LaterWork(Frozen):
    """The writes that the run has made, and what it could not protect, in sentences.

    ``lacking_keys`` is as in `Applications`.
    """

    writes: tuple[ProtectiveWrite, ...] = ()
    gaps: tuple[str, ...] = ()
    lacking_keys: tuple[str, ...] = ()


class _Run(NamedTuple):
    job: str
    cron_job: str
    due_s: int


def with_later_work(
    parking: Parking, forecast: ApplicationForecast, scope: CopyScope, snapshot_revision: int
) -> Parking:
    """Say what the masters must record. Nothing changes without a quorum."""
    restored = forecast.applications.restored
    if restored and parking.had_quorum:
        parking = replace(parking, volumes_since=parking.revision)
        if scope.protections and (restored.jobs or restored.cron_jobs):
            resources = _recorded_resources(restored, forecast)
            parking = replace(parking, jobs_since=parking.revision, writable_resources=resources)
    if forecast.deferred:
        # The revisions of two histories cannot be compared.
        is_after_restore = forecast.placement is not None and forecast.placement.is_after_restore
        since = 0 if is_after_restore else min(snapshot_revision, parking.revision)
        parking = replace(parking, volumes_since=since)
    return parking


def _recorded_resources(restored: RestoredObjects, forecast: ApplicationForecast) -> tuple[str, ...]:
    if forecast.placed is None:
        return ()
    resources = writable_resources(restored.job_roles, forecast.placed)
    built_in_first = sorted(resources, key=lambda resource: ("." in resource, resource))
    return tuple(built_in_first[:_MAX_RANGES])


def changed_work(
    planned: RestoredObjects, recorded: OutlineStore, present_jobs: Collection[str]
) -> dict[tuple[str, str], bytes | None]:
    """Return the live value of each restored Job and CronJob that has changed, by its kind and name."""
    changes: dict[tuple[str, str], bytes | None] = {}
    for name in planned.jobs:
        if name in recorded.names("Job") or name not in present_jobs:
            changes["Job", name] = recorded.value("Job", name) or None
    for name in planned.cron_jobs:
        if name in recorded.names("CronJob"):
            changes["CronJob", name] = recorded.value("CronJob", name)
    for name in set(recorded.names("Job")).difference(planned.suspended_jobs):
        if ("CronJob", name.rpartition("-")[0]) in changes:  # it shows how that CronJob's run has ended
            changes["Job", name] = recorded.value("Job", name)
    for run in _released_runs(planned, recorded):
        changes["Job", run.job] = recorded.value("Job", run.job)
    unread = set(present_jobs).difference(planned.jobs, planned.suspended_jobs)
    for name, cron_job in recorded.items("CronJob"):
        for job in unread.intersection(run_names(name, last_run_s(cron_job))):
            changes.setdefault(("Job", job), b"")  # it has not changed, and must not count as deleted
    return changes


def _released_runs(planned: RestoredObjects, objects: OutlineStore) -> Iterator[_Run]:
    """Return the runs that the restored data lacks, and does not count as done, as when they had no pod at the plan."""
    known = {*planned.jobs, *planned.suspended_jobs}
    for name, job in objects.items("Job"):
        cron_job, _, slot = name.rpartition("-")
        if name in known or cron_job not in planned.cron_jobs or cron_job_of(name, job) != cron_job:
            continue
        due_s = _slot_s(slot, planned)
        if due_s > planned.cron_jobs[cron_job]:
            yield _Run(name, cron_job, due_s)


def _slot_s(suffix: str, planned: RestoredObjects) -> int:
    """Return the time in a run's name, or 0 if a person has named it."""
    if re.fullmatch("[0-9]{8}", suffix):
        return 60 * int(suffix)
    if re.fullmatch("[0-9]{10}", suffix) and planned.has_old_job_controllers:
        return int(suffix)
    return 0


def later_jobs(
    plan: Plan,
    restored: OutlineStore,
    changes: Mapping[tuple[str, str], bytes | None],
    now_s: float,
    written: Collection[bytes] | None = None,
) -> LaterWork:
    """``restored`` has the changed objects, the Jobs' pods, and the Jobs' CronJobs.

    ``written`` has the keys that Jobs could have written after the plan, if the masters have recorded them.
    """
    assert plan.applications is not None
    assert plan.applications.restored is not None
    is_after_restore = plan.is_undo or (plan.placement is not None and plan.placement.is_after_restore)
    live = _with_released_runs(plan.applications.restored, _presumed_live_objects(restored, changes, now_s), now_s)
    writes = list(_reopened_runs(plan, restored, changes))
    forecast_input = ForecastInput(
        restored.with_changes(new_values(writes, restored, None)),
        now_s,
        LiveEvidence(may_be_restored=is_after_restore).current(live),
        scope=CopyScope(protections=True),
        restores_volumes=plan.inventory.policies.volumes is not Volumes.NONE,
        has_old_job_controllers=plan.applications.restored.has_old_job_controllers,
    )
    keys = None if written is None else _declared_writes(written, restored, live, changes)
    work = later_work_at_stake(plan.applications.restored, keys)
    harms = [*job_harms(forecast_input, PodGroups(forecast_input), work), *cron_job_harms(forecast_input, work)]
    if is_after_restore:
        # A Job that the earlier restore's snapshot lacked was already missing when the plan examined it.
        missing = {f"Job {name}" for (_, name), value in changes.items() if value is None}
        harms = [harm for harm in harms if harm.subject not in missing]
    planned = {effect.subject for effect in plan.applications.effects if effect.kind is EffectKind.RUNS_AGAIN}
    gaps = []
    for harm in harms:
        if harm.writes and can_write(harm.writes, restored, None):
            writes += harm.writes
        elif harm.kind is EffectKind.RUNS_AGAIN and harm.subject not in planned:
            gaps.append(f"{harm.subject} (changed after the plan): {harm.what}")
    locked = [f"Job {name}" for kind, name in changes if kind == "Job" and restored.is_locked(kind, name)]
    gaps += [f"{subject} (changed after the plan) may run again: its encryption key is missing" for subject in locked]
    lacking = (*lacking_keys(forecast_input, harms), *locked)
    return LaterWork(writes=tuple(dict.fromkeys(writes)), gaps=tuple(gaps), lacking_keys=lacking)


def _declared_writes(
    written: Collection[bytes], restored: OutlineStore, live: OutlineStore, changed: Collection[tuple[str, str]]
) -> list[ObjectKey]:
    """Leave out the CronJobs that have only a new status. Each run writes that of its own, and `edit` names them."""
    keys = []
    for etcd_key in written:
        key = parse_key(restored.prefix, etcd_key)
        is_recorded = key.resource == "cronjobs" and ("CronJob", key.full_name) in changed
        if not is_recorded or rewriting_verbs(restored, live, "CronJob", key.full_name):
            keys.append(key)
    return keys


def _reopened_runs(
    plan: Plan, restored: OutlineStore, changed: Collection[tuple[str, str]]
) -> Iterator[ProtectiveWrite]:
    """Take back the plan's edit for a run that was going on. It may have ended since, and even renewed a Secret."""
    for write in plan.protective_writes:
        if write.kind is not WriteKind.SKIP_RUNS or write.run is None or write.run.withdrawal:
            continue
        if write.run.outcome is RunOutcome.INTERRUPTED and ("CronJob", write.name) in changed:
            earlier_utc = format_utc(to_unix_time(write.argument) - 1)
            reopening = ProtectiveWrite(kind=WriteKind.RECORD_RUN, name=write.name, argument=earlier_utc)
            if can_write([reopening], restored, None):
                yield reopening


def _presumed_live_objects(
    restored: OutlineStore, changes: Mapping[tuple[str, str], bytes | None], now_s: float
) -> OutlineStore:
    """Add the pods and Nodes, which the records lack. An active Job may still be working in its restored pods."""
    live = restored.with_changes({restored.etcd_key(*place): value for place, value in changes.items()})
    for _, pod in restored.items("Pod"):
        live.put("Node", pod.spec.nodeName, b"{}")
    groups = PodGroups(ForecastInput(restored, now_s)).by_workload
    ended_pods = []
    for name, job in restored.items("Job"):
        pods = groups[Workload("Job", name)].stored
        if _have_pods_ended(job, live.get("Job", name), len(pods)):
            ended_pods += pods
    return live.with_changes({live.etcd_key("Pod", name): None for name in ended_pods})


def _with_released_runs(planned: RestoredObjects, live: OutlineStore, now_s: float) -> OutlineStore:
    """Let each CronJob show its last run. The records lack the CronJob if only that run's Job has changed."""
    writes = {}
    for run in sorted(_released_runs(planned, live), key=lambda run: run.due_s):
        cron_job = live.get("CronJob", run.cron_job)
        write = ProtectiveWrite(kind=WriteKind.RECORD_RUN, name=run.cron_job, argument=format_utc(run.due_s))
        if cron_job and last_run_s(cron_job) < run.due_s <= now_s and can_write([write], live, None):
            writes[run.cron_job] = write
    return live.with_changes(new_values(list(writes.values()), live, None))


def _have_pods_ended(job: Outline, live_job: Outline | None, pod_count: int) -> bool:
    if live_job is None or live_job.metadata.uid != job.metadata.uid or live_job.spec.suspend:
        return True
    # Of several parallel pods, a slow one may outlast any number of successes.
    return pod_count == 1 and live_job.status.succeeded > job.status.succeeded


def later_volumes(plan: Plan, restored: OutlineStore, recorded: OutlineStore) -> LaterWork:
    """Keep the PVs that the restored data lacks."""
    writes = []
    gaps = []
    rebound = _rebound_pvcs(restored, recorded)
    lacking = [f"PV {name}" for name in recorded.names(VOLUME) if recorded.is_locked(VOLUME, name)]
    for name, volume in recorded.items(VOLUME):
        pvc = pvc_name(volume)
        is_newer = volume.metadata.creationTimestamp.seconds >= _oldest_newer_volume_s(plan)
        if is_newer and name not in restored.names(VOLUME):
            write = keep_volume(name, volume, is_released=_is_released(volume), has_older_volume=pvc in rebound)
            if write and lacks_key([write], restored, recorded):
                gaps.append(f"PV {name} of PVC {pvc} was not kept, because its encryption key is missing")
                lacking.append(f"PV {name}")
            elif write and can_write([write], restored, recorded):
                writes.append(write)
    gaps += _unreadable_volumes(recorded)
    gaps += describe_damaged(recorded)
    return LaterWork(writes=tuple(writes), gaps=tuple(gaps), lacking_keys=tuple(lacking))


def later_bindings(restored: OutlineStore, recorded: OutlineStore) -> LaterWork:
    """Reserve the PVs that are free in the restored data, and have been bound since. No controller may have started."""
    rebound = _rebound_pvcs(restored, recorded)
    writes = []
    gaps = []
    lacking = []
    for name, volume in recorded.items(VOLUME):
        stored = restored.get(VOLUME, name)
        if stored is None or pvc_name(stored) or not pvc_name(volume):
            continue
        has_older_volume = pvc_name(volume) in rebound
        write = keep_volume(name, volume, is_released=_is_released(volume), has_older_volume=has_older_volume)
        if write and can_write([write], restored, recorded):
            writes.append(write)
            continue
        gaps.append(describe_unreserved(name, recorded))
        if write and lacks_key([write], restored, recorded):
            lacking.append(f"PV {name}")
    return LaterWork(writes=tuple(writes), gaps=tuple(gaps), lacking_keys=tuple(lacking))


def _rebound_pvcs(restored: OutlineStore, recorded: OutlineStore) -> set[str]:
    """Return the PVCs that get their older PVs back. The records have such a PV, because it has been released."""
    pvcs = set()
    for name, volume in recorded.items(VOLUME):
        stored = restored.get(VOLUME, name)
        if stored is None or _is_released(stored) or stored.metadata.uid != volume.metadata.uid:
            continue
        if pvc_name(volume) in ("", pvc_name(stored)) and not is_terminating(volume):
            pvcs.add(pvc_name(stored))
    return pvcs


def _is_released(volume: Outline) -> bool:
    return volume.status.phase in ("Released", "Failed")


def describe_unreserved(name: str, recorded: OutlineStore) -> str:
    volume = recorded.get(VOLUME, name)
    assert volume is not None
    return f"PV {name} was bound to PVC {pvc_name(volume)} after the plan, and is now available with its data"


def _oldest_newer_volume_s(plan: Plan) -> float:
    """Exclude the PVs that were deleted before this snapshot, and that an earlier restore has recreated."""
    if plan.placement and plan.placement.is_after_restore and plan.cost and plan.cost.snapshot_clock_utc:
        return to_unix_time(plan.cost.snapshot_clock_utc)
    return 0


def _unreadable_volumes(recorded: OutlineStore) -> Iterator[str]:
    for name in sorted(recorded.unreadable.get(VOLUME, ())):
        yield f"PV {name} has changed after the plan, and cannot be read"


def describe_unknown_work(plan: Plan, reason: str) -> str:
    what = "a Job that finished after the plan may run again, and a PV that was created then may be missing"
    if plan.protection and plan.protection.deferred:
        what += f", like {join_names([write.name for write in plan.protection.deferred])}"
    return f"{what}: {reason}"
