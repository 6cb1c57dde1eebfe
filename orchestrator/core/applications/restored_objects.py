"""Record how a run restores Jobs, CronJobs and PVs. Its late writes and its rollback compare with that."""

from collections.abc import Sequence

from orchestrator.core.applications.cron_jobs import last_run_s
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.reverted_work import WorkAtStake
from orchestrator.core.applications.volumes import VOLUME, pvc_name
from orchestrator.core.applications.writes import new_values
from orchestrator.core.model.applications import JOB_WRITES, ProtectiveWrite, RestoredObjects, WriteKind
from orchestrator.kubernetes.outlines import has_finished, is_terminating


def restored_objects(
    forecast_input: ForecastInput, writes: Sequence[ProtectiveWrite], work: WorkAtStake
) -> RestoredObjects:
    snapshot = forecast_input.snapshot
    job_writes = [write for write in writes if write.kind in JOB_WRITES]
    copy = snapshot.with_changes(new_values(job_writes, snapshot, None)) if job_writes else snapshot
    jobs = []
    suspended_jobs = []
    for name, job in copy.items("Job"):
        if has_finished(job) or is_terminating(job):
            continue
        if job.spec.suspend:
            suspended_jobs.append(name)
        else:
            jobs.append(name)
    cron_jobs = {name: last_run_s(cron_job) for name, cron_job in copy.items("CronJob") if not cron_job.spec.suspend}
    retained = {write.name for write in writes if write.kind in (WriteKind.RETAIN_VOLUME, WriteKind.RESERVE_VOLUME)}
    reserved = {write.name for write in writes if write.is_from_live}
    free = {name for name, volume in snapshot.items(VOLUME) if not pvc_name(volume)}
    return RestoredObjects(
        jobs=tuple(sorted(jobs)),
        suspended_jobs=tuple(sorted(suspended_jobs)),
        cron_jobs=cron_jobs,
        secret_writers=work.secret_writers,
        job_roles=work.roles,
        reverted_work=None if work.reverted is None else dict(work.reverted),
        has_old_job_controllers=forecast_input.has_old_job_controllers,
        retained_volumes=tuple(sorted(retained)),
        free_volumes=tuple(sorted(free - reserved)),
    )
