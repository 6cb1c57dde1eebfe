"""What `check` says about masters that have lost their backup schedule."""

from dataclasses import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.sources.catalog import query_schedules
from orchestrator.core.backups.cluster_schedule import find_missing_schedule
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.verdict import FollowUp
from orchestrator.core.model.finding import Finding
from orchestrator.core.timeouts import reading_s


async def advise_on_schedule(
    cluster: Cluster, observations: Observations, diagnosis: Diagnosis
) -> tuple[Diagnosis, tuple[Finding, ...]]:
    """Add the command that installs a missing schedule, once etcd needs no repair. Another fault keeps `next:`."""
    is_etcd_whole = len(diagnosis.state.serving) == len(cluster.inventory.masters)
    if not is_etcd_whole or diagnosis.verdict.chooses_data:
        return diagnosis, ()
    schedules = observations.schedules
    if schedules is None:
        answer = await optional(query_schedules(cluster), reading_s(0))
        if isinstance(answer, Unavailable):
            cluster.reporter.note(f"the backup schedules were not read: {answer.reason}")
            return diagnosis, ()
        schedules, _ = answer
    missing = find_missing_schedule(cluster.inventory, schedules)
    if missing is None:
        return diagnosis, ()
    if diagnosis.verdict.follow_up in (FollowUp.BACK_UP, FollowUp.SHOW_SCHEDULE):
        diagnosis = replace(diagnosis, next_step=missing.step)
    else:
        diagnosis = replace(diagnosis, choices=(*diagnosis.choices, ("to install the backup schedule", missing.step)))
    return diagnosis, (missing.finding,)
