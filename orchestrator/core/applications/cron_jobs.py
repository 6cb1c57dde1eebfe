"""Which CronJobs repeat a run, or are scheduled again.

The controller catches up on the latest slot since a CronJob's last run, within its deadline. The first row that fits
decides for a run that the snapshot lacks:

    the run                                       the restore
    or its CronJob was suspended or deleted       records it, and offers no command; see `unrenewed_harms`
    never had a pod                               lets it run
    could have written a reverted Secret          lets it run again, to renew a token
    could have written another reverted object    records it, and names the object
    anything else                                 records it

`reverted_work` finds those objects. Source: kubernetes/kubernetes pkg/controller/cronjob/utils.go.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from orchestrator.core.applications.cron import Timetable, depends_on_controller, possible_timetables
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.applications.job_traces import JobTraces
from orchestrator.core.applications.reverted_work import WorkAtStake
from orchestrator.core.applications.run_outcomes import (
    has_idle_successor,
    is_withdrawn,
    scheduled_run_outcome,
    was_scheduled,
)
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, WriteKind
from orchestrator.core.model.job_work import RevertedWork, RunOutcome, UnrepeatedRun
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.outlines import Outline, is_terminating

_MAX_MISSED_RUNS = 100
"""With more, the controller up to Kubernetes 1.20 never starts a CronJob again."""
_RESTORE_S = 2 * 3600
"""Further runs are missed until the controllers start."""


class _Run(NamedTuple):
    """A run that the snapshot lacks. Unless it ``is_certain``, it was only due.

    Attributes:
        until_s: No run has started later. It differs from ``at_s`` if the controller's time zone is unknown.
    """

    at_s: int
    until_s: int
    is_certain: bool


def cron_job_harms(forecast_input: ForecastInput, work: WorkAtStake) -> Iterator[Harm]:
    traces = JobTraces(forecast_input)
    for name, cron_job in forecast_input.snapshot.items("CronJob"):
        with forecast_input.failures.examining(f"CronJob {name}"):
            live_object = forecast_input.live_object("CronJob", name)
            if forecast_input.is_replaced("CronJob", name):
                yield Harm(EffectReason.OBJECT_REPLACED, f"CronJob {name}", RECREATED)
            if cron_job.spec.suspend and live_object and not live_object.spec.suspend:
                yield Harm(EffectReason.SUSPENDED_AGAIN, f"CronJob {name}", "will be suspended again")
            if not (cron_job.spec.suspend or is_terminating(cron_job)):
                yield from _ScheduledCronJob(forecast_input, traces, work, name, cron_job).harms()
    for name in forecast_input.created("CronJob"):
        yield Harm(EffectReason.OBJECT_DELETED, f"CronJob {name}", "will be deleted, because it is not in the snapshot")


def describe_renewal(work: RevertedWork) -> str:
    return f"on purpose: it may have renewed {', '.join(work.secrets)}, which the restore reverts"


def unrenewed_harms(cron_job: str, work: RevertedWork) -> Iterator[Harm]:
    """Name the Secrets of a CronJob that is still wanted, but whose withdrawn run the restore does not repeat."""
    if work.secrets:
        what = (
            f"may have renewed {', '.join(work.secrets)}, which the restore reverts, and will not run until it is "
            "next due, because someone has deleted or suspended its last run"
        )
        yield Harm(EffectReason.SECRET_NOT_RENEWED, f"CronJob {cron_job}", what)


def last_run_s(cron_job: Outline) -> int:
    return int(cron_job.status.lastScheduleTime.seconds or cron_job.metadata.creationTimestamp.seconds)


class _ScheduledCronJob:
    """A CronJob that will start runs on the restored data."""

    def __init__(
        self, forecast_input: ForecastInput, traces: JobTraces, work: WorkAtStake, name: str, cron_job: Outline
    ) -> None:
        self.forecast_input = forecast_input
        self.traces = traces
        self.work = work
        self.name = name
        self.subject = f"CronJob {name}"
        self.cron_job = cron_job
        self.live_object = forecast_input.live_object("CronJob", name)
        self.is_deleted = forecast_input.is_deleted("CronJob", name)

    def harms(self) -> Iterator[Harm]:
        yield from self._resumption_harms()
        run = self._forgotten_run()
        harm = self._run_harm(run) if run else None
        if harm:
            yield harm
        is_recorded = harm is not None and bool(harm.writes) and self.forecast_input.scope.protections
        if run and self._is_only_run_withdrawn(run) and (is_recorded or not self._catch_up_slots(run)):
            yield from unrenewed_harms(self.name, self._work_of(run))
        if self.forecast_input.has_old_job_controllers and not is_recorded:
            yield from self._backlog_harms(run)

    def _resumption_harms(self) -> Iterator[Harm]:
        is_suspended = self.live_object is not None and self.live_object.spec.suspend
        if self.is_deleted:
            yield Harm(EffectReason.SCHEDULED_AGAIN, self.subject, "will be recreated and scheduled again")
        elif is_suspended and was_scheduled(self.forecast_input, self.name):
            write = ProtectiveWrite(kind=WriteKind.SUSPEND_CRON_JOB, name=self.name)
            what = "will be resumed, although it is currently suspended"
            yield Harm(EffectReason.CRON_JOB_RESUMED, self.subject, what, (write,))

    def _forgotten_run(self) -> _Run | None:
        """Return the last run that the snapshot lacks. Where nothing shows the runs, the last due one counts."""
        known_s = last_run_s(self.cron_job)
        if rolled_back := self.forecast_input.evidence.rolled_back:  # a run that the restore has only skipped is none
            known_s = max(known_s, rolled_back.cron_jobs.get(self.name, 0))
        ran_s = self.traces.last_run_s.get(self.name, 0)
        if self.live_object:
            ran_s = max(ran_s, self.live_object.status.lastScheduleTime.seconds)
        if self._may_have_run_unseen() and (due := self._last_due_run(max(ran_s, known_s))):
            return due
        if ran_s > known_s:
            return _Run(ran_s, ran_s, is_certain=True)
        return None

    def _may_have_run_unseen(self) -> bool:
        if not was_scheduled(self.forecast_input, self.name):
            return False
        if self.live_object:
            return has_idle_successor(self.forecast_input, self.name)
        return self.is_deleted or not self.traces.shows_every_run(self.name)  # its pods go with it

    def _last_due_run(self, after_s: int) -> _Run | None:
        # No controller starts a run once etcd has stopped, so a run that fell due in the outage is still to come.
        # But nobody waits for the run of a deleted CronJob.
        until_s = int(self.forecast_input.now_s)
        if self.forecast_input.stopped_s and not self.is_deleted:
            until_s = min(until_s, int(self.forecast_input.stopped_s))
        if self.live_object:  # it has replaced the one that ran, and the runs that are due since are its own
            until_s = min(until_s, last_run_s(self.live_object))
        spec = self.cron_job.spec
        for timetable in self._timetables(None):
            if due_s := timetable.latest(after_s, until_s):
                is_exact = not depends_on_controller(spec.schedule, spec.timeZone)
                return _Run(due_s, due_s if is_exact else until_s, is_certain=False)
        return None

    def _timetables(self, run: _Run | None) -> Sequence[Timetable]:
        """Return how the controller may read the schedule. The time of a real run shows its time zone."""
        ran_s = run.at_s if run and run.is_certain else self.cron_job.status.lastScheduleTime.seconds
        return possible_timetables(self.cron_job.spec.schedule, self.cron_job.spec.timeZone, ran_s)

    def _catch_up_s(self, timetable: Timetable) -> int | None:
        """Return the slot that the controller starts as soon as it sees the unedited CronJob."""
        return timetable.latest(self._earliest_start_s(self.forecast_input.now_s), self.forecast_input.now_s)

    def _earliest_start_s(self, now_s: float) -> int:
        spec = self.cron_job.spec
        if spec.HasField("startingDeadlineSeconds"):
            return max(last_run_s(self.cron_job), int(now_s - spec.startingDeadlineSeconds) - 1)
        return last_run_s(self.cron_job)

    def _run_harm(self, run: _Run) -> Harm | None:
        outcome = scheduled_run_outcome(self.forecast_input, self.traces, self.name, run.at_s)
        work = RevertedWork() if outcome is RunOutcome.WITHDRAWN else self._work_of(run)
        time = format_utc(run.at_s)
        slots = self._catch_up_slots(run)
        if not slots and (work.secrets or work.others):
            what = f"cannot repeat its run of {time}, because its `startingDeadlineSeconds` has passed"
            write = self._skip(run, outcome, (*work.secrets, *work.others))
            return Harm(EffectReason.RUN_TOO_LATE, self.subject, what, (write,), remains=True)
        if all(slot_s > run.until_s for slot_s in slots) or outcome is RunOutcome.NOT_STARTED:
            return None
        what = f"will repeat its run of {time}" if run.is_certain else f"may repeat the run that was due at {time}"
        if work.secrets:
            return Harm(EffectReason.SECRET_RENEWED, self.subject, f"{what}, {describe_renewal(work)}")
        return Harm(EffectReason.RUN_REPEATS, self.subject, what, (self._skip(run, outcome, work.others),))

    def _catch_up_slots(self, run: _Run) -> list[int]:
        return list(filter(None, map(self._catch_up_s, self._timetables(run))))

    def _is_only_run_withdrawn(self, run: _Run) -> bool:
        outcome = scheduled_run_outcome(self.forecast_input, self.traces, self.name, run.at_s)
        return outcome is RunOutcome.WITHDRAWN and not is_withdrawn(self.forecast_input, self.name)

    def _work_of(self, run: _Run) -> RevertedWork:
        return self.work.of("CronJob", self.name, is_recorded=self._is_recorded(run))

    def _is_recorded(self, run: _Run) -> bool:
        if self.live_object is None:
            return False
        return self.forecast_input.evidence.shows_present or last_run_s(self.live_object) >= run.at_s

    def _skip(self, run: _Run, outcome: RunOutcome, reverted: tuple[str, ...]) -> ProtectiveWrite:
        return ProtectiveWrite(
            kind=WriteKind.SKIP_RUNS,
            name=self.name,
            argument=format_utc(run.until_s),
            is_done=outcome is RunOutcome.SUCCEEDED,
            run=UnrepeatedRun(outcome=outcome, cron_job=self.name, due_utc=format_utc(run.at_s), reverted=reverted),
        )

    def _backlog_harms(self, run: _Run | None) -> Iterator[Harm]:
        """Leave an old controller one missed run, which is all that it would start anyway."""
        timetable = self._timetables(run)[0]
        latest_s = self._catch_up_s(timetable)
        previous_s = timetable.latest(last_run_s(self.cron_job), latest_s - 1) if latest_s else None
        start_s = self.forecast_input.now_s + _RESTORE_S
        if previous_s and timetable.has_more_slots(_MAX_MISSED_RUNS, self._earliest_start_s(start_s), start_s):
            write = ProtectiveWrite(kind=WriteKind.RECORD_RUN, name=self.name, argument=format_utc(previous_s))
            what = f"may never start again, because this Kubernetes gives up after {_MAX_MISSED_RUNS} missed runs"
            yield Harm(EffectReason.TOO_MANY_MISSED_RUNS, self.subject, what, (write,))
