"""Run the jobs of a new schedule once, as their timers would."""

import asyncio
from collections.abc import Mapping, Sequence

from orchestrator.app.backups.status import observe_backups
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.catalog import query_schedules
from orchestrator.core.backups.first_jobs import JobResult, evaluate_job, newest_files
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import job_unit
from orchestrator.core.model.call import Script
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.runs.first_run import FirstRun
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.timeouts import SCHEDULED_BACKUP_S

_ACTIVITIES = {
    "backup": "taking a backup",
    "verify": "test-restoring the backup",
    "wal": "archiving the WAL",
    "secrets": "saving the certificates and keys",
    "upload": "uploading the newest files",
}


async def run_first_jobs(
    cluster: Cluster, installation: CompletedRun, jobs_by_host: Mapping[str, Sequence[str]], directory: str
) -> FirstRun:
    state = await observe_backups(cluster)
    ready = [host for host in jobs_by_host if _can_run(state, host)]
    results = await asyncio.gather(*(_run_on_host(cluster, host, jobs_by_host[host], directory) for host in ready))
    postponed = tuple(host for host in jobs_by_host if host not in ready)
    return FirstRun(installation, tuple(result for of_host in results for result in of_host), postponed)


def _can_run(state: BackupState, host: str) -> bool:
    if host in state.scheduled:
        return host in state.with_data
    return bool(state.with_data)


async def _run_on_host(cluster: Cluster, host: str, jobs: Sequence[str], directory: str) -> list[JobResult]:
    name = cluster.inventory.cluster
    results: list[JobResult] = []
    schedule = MasterSchedule(host, {})
    for job in jobs:
        unit = job_unit(job, name)
        script = query_script("backup/run_job.sh", {"unit": unit}, timeout_s=SCHEDULED_BACKUP_S)
        if job == "upload":
            names = newest_files(results, schedule)
            if not names:  # the job that was to make them has failed
                break
            script = _upload_script(unit, directory, f"{name}.{host}", names)
        cluster.reporter.note(f"{_ACTIVITIES[job]} on {host}")
        output = await cluster.query(host, script)
        schedules, unread = await query_schedules(cluster, [host])
        if output.failure or host not in schedules:
            what = f"its outcome is unknown: {unread.get(host) or output.reason}"
            return [*results, JobResult(host=host, job=job, is_good=False, what=what)]
        schedule = schedules[host]
        result = evaluate_job(job, unit, output.exit_code == 0, schedule)
        results.append(result)
        if job == "backup" and not result.is_good:  # the other jobs would fail for the same reason
            break
    return results


def _upload_script(unit: str, directory: str, uploader: str, names: tuple[str, ...]) -> Script:
    values = {"unit": unit, "folder": directory, "uploader": uploader}
    return query_script("backup/await_upload.sh", {**values, "names": names}, timeout_s=SCHEDULED_BACKUP_S)
