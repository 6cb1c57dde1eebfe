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


@dataclass(frozen=True, slots=True)
class DataSwap:
    """When a run began to replace one master's data, if it did, and which run has undone it."""

    replaced_s: float | None
    undone_by: str


@dataclass(frozen=True, slots=True)
class Rollback:
    """The run ``run`` has discarded the data that the cluster had in this period, by the masters' clocks."""

    run: str
    from_s: float
    until_s: float

    def covers(self, time_s: float) -> bool:
        return self.from_s < time_s <= self.until_s


def read_data_swap(facts: Mapping[str, str]) -> DataSwap:
    """Read the output of `observe/run.sh`."""
    events = marker_events("", facts.get("times", ""), ())
    times_s = [event_time(event) for event in events if step_name(event["step"].removesuffix("/")) in REPLACING_STEPS]
    return DataSwap(min(filter(None, times_s), default=None), parse_run(facts.get("undone", "")))


def rollbacks_among(reports_by_run: Mapping[str, Sequence[DataSwap]]) -> Iterator[Rollback]:
    """Take the masters' median time for each run, because a late master replaces its data afterwards."""
    replaced_s = {}
    for run, reports in reports_by_run.items():
        if times_s := [report.replaced_s for report in reports if report.replaced_s]:
            replaced_s[run] = median_low(times_s)
    for run, from_s in replaced_s.items():
        for undo in replaced_s.keys() & {report.undone_by for report in reports_by_run[run]}:
            yield Rollback(undo, from_s, replaced_s[undo])


def rollback_of(backup: StoredBackup, rollbacks: Iterable[Rollback]) -> Rollback | None:
    return next((rollback for rollback in rollbacks if rollback.covers(backup.taken_at_s)), None)


def without_rolled_back(backups: Mapping[str, StoredBackup], rollbacks: Sequence[Rollback]) -> dict[str, StoredBackup]:
    """Keep all backups if no other would be left."""
    present = {address: backup for address, backup in backups.items() if not rollback_of(backup, rollbacks)}
    return present or dict(backups)
