"""Find out what the operator has mended since a run. What cannot be read counts as still waiting."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from urllib.parse import quote

from orchestrator.app.runs.databases import locate_report
from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.core.health.databases import read_report
from orchestrator.core.health.lists import ListError
from orchestrator.core.health.statuses import read_pod
from orchestrator.core.health.waiting import still_blind, suspended_job_name
from orchestrator.core.model.leaders import Leader


async def find_released(api: RestoredApi, fenced: Sequence[Leader], jobs: Collection[str]) -> list[str]:
    """Return the subjects of the databases and Jobs that are no longer held back, or no longer exist."""
    released = []
    for leader in fenced:
        path, name = locate_report(leader)
        with suppress(ListError):
            reports = await api.read_all(
                path, partial(read_report, leader.system), fieldSelector=f"metadata.name={name}"
            )
            if not any(report.is_fenced for report in reports):
                released.append(leader.subject)
    for namespace in sorted({job.partition("/")[0] for job in jobs}):
        with suppress(ListError):
            names = await api.read_all(
                f"/apis/batch/v1/namespaces/{quote(namespace, safe='')}/jobs", suspended_job_name
            )
            suspended = {f"{namespace}/{name}" for name in names if name}
            released += [f"Job {job}" for job in jobs if job.startswith(f"{namespace}/") and job not in suspended]
    return released


async def find_blind_nodes(api: RestoredApi, suspects: Sequence[str], restored_ago_s: float) -> Sequence[str]:
    if not suspects:
        return ()
    try:
        pods = await api.read_all("/api/v1/pods", read_pod)
    except ListError:
        return suspects
    return still_blind(set(suspects), pods, api.now_s - restored_ago_s)
