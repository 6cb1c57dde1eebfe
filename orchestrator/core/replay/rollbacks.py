"""Find the backups whose data a rollback has discarded.

    backup A ─ restore ─ backup B ─ rollback ─ now
        └────────── the same data ─────────────┘

B is newer than A, but the cluster's data continues A. Cluster ids cannot show that, because a restore may repeat them.
The runs' markers can: each run has replaced the data while etcd was down, and so while no backup was taken.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from statistics import median_low

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.model.step_name import StepName, step_name
from orchestrator.core.runs.markers import parse_run
from orchestrator.core.runs.timeline import event_time, marker_events

REPLACING_STEPS = (StepName.COMMIT_PLACE, StepName.COMMIT_SCHEDULE, StepName.COMMIT_SWAP)

Reports = Sequence[Mapping[str, str]]
"""What each master's `observe/run.sh` has printed about one run."""


@dataclass(frozen=True, slots=True)
class Rollback:
    """The run ``run`` has discarded the data that the cluster had in this period, by the masters' clocks."""

    run: str
    from_s: float
    until_s: float

    def covers(self, time_s: float) -> bool:
        return self.from_s < time_s <= self.until_s


def parse_rollbacks(reports_by_run: Mapping[str, Reports]) -> Iterator[Rollback]:
    replaced_s = {run: _replaced_at(reports) for run, reports in reports_by_run.items()}
    for run, reports in reports_by_run.items():
        for undo in {parse_run(report.get("undone", "")) for report in reports}:
            from_s = replaced_s[run]
            until_s = replaced_s.get(undo)
            if from_s and until_s:
                yield Rollback(undo, from_s, until_s)


def _replaced_at(reports: Reports) -> float | None:
    """Return when a run began to replace the data. A late master does that afterwards, so no single one decides."""
    times_s = []
    for report in reports:
        events = marker_events("", report.get("times", ""), ())
        replacing = [event for event in events if step_name(event["step"].removesuffix("/")) in REPLACING_STEPS]
        if replacing:
            times_s.append(min(event_time(event) or 0 for event in replacing))
    return median_low(times_s) if times_s else None


def rollback_of(backup: StoredBackup, rollbacks: Iterable[Rollback]) -> Rollback | None:
    return next((rollback for rollback in rollbacks if rollback.covers(backup.taken_at_s)), None)


def without_rolled_back(backups: Mapping[str, StoredBackup], rollbacks: Sequence[Rollback]) -> dict[str, StoredBackup]:
    """Keep all backups if no other would be left."""
    present = {address: backup for address, backup in backups.items() if not rollback_of(backup, rollbacks)}
    return present or dict(backups)
