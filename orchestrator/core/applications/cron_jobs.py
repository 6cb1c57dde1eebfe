"""Which runs of a CronJob repeat.

A run that may have happened does not repeat by itself, and is never skipped in silence. The first row that fits
decides for a CronJob's run since the snapshot:

    the run                                                                        the restore
    someone suspended or deleted it, or its CronJob, and left its namespace        does not repeat it
    its live Job shows that it never had a pod, or it fell due after etcd's        lets it run
      last write
    may have renewed a reverted Secret, and its roles write nothing but Secrets    repeats it
      and ServiceAccounts
    anything else                                                                  does not repeat it

The controller catches up only on the latest slot since a CronJob's last run, within its deadline. So only the last run
matters, and to record it in the CronJob keeps it from repeating. `jobs` edits a run whose Job the snapshot has.

`decide` is the table. Its evidence is in `job_traces` (the hosts), `job_roles` (the roles) and `reverted_work`.

Source: kubernetes/kubernetes pkg/controller/cronjob/utils.go.
"""

from collections.abc import Iterator, Sequence
from copy import replace
from enum import Enum, auto
from typing import NamedTuple

from orchestrator.core.applications.cron import Timetable, depends_on_controller, possible_timetables
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.applications.job_traces import JobTraces
from orchestrator.core.applications.reverted_work import WorkAtStake, is_namespace_deleted
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, WriteKind
from orchestrator.core.model.job_work import RevertedWork, RunOutcome, UnrepeatedRun, Withdrawal
from orchestrator.core.text import format_utc, join_names
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_mapping, is_terminating, qualified_kind, true_conditions

_MAX_MISSED_RUNS = 100
"""With more, the controller up to Kubernetes 1.20 never starts a CronJob again."""
_RESTORE_S = 2 * 3600
"""Further runs are missed until the controllers start."""


class RunDecision(Enum):
    SKIP = auto()
    LET_RUN = auto()
    REPEAT = auto()


def decide(withdrawal: Withdrawal | None, outcome: RunOutcome, work: RevertedWork, *, is_narrow: bool) -> RunDecision:
    """Apply the table. A run that fell due after etcd's last write never gets here: see `_unseen_until_s`."""
    if withdrawal:
        return RunDecision.SKIP
    if outcome is RunOutcome.NOT_STARTED:
        return RunDecision.LET_RUN
    if work.secrets and is_narrow:
        return RunDecision.REPEAT
    return RunDecision.SKIP


def cron_job_harms(forecast_input: ForecastInput, work: WorkAtStake) -> Iterator[Harm]:
    live = forecast_input.live
    if live and forecast_input.lacks_majority:
        lagging = forecast_input.evidence.lagging(live, "the other masters may have continued without these")
        forecast_input = replace(forecast_input, evidence=lagging)
    evidence = RunEvidence(forecast_input, work)
    for name, cron_job in forecast_input.snapshot.items("CronJob"):
        with forecast_input.failures.examining(f"CronJob {name}"):
            live_object = forecast_input.live_object("CronJob", name)
            if forecast_input.is_replaced("CronJob", name):
                yield Harm(EffectReason.OBJECT_REPLACED, f"CronJob {name}", RECREATED)
            if cron_job.spec.suspend and live_object and not live_object.spec.suspend:
                yield Harm(EffectReason.SUSPENDED_AGAIN, f"CronJob {name}", "will be suspended again")
            if not (cron_job.spec.suspend or is_terminating(cron_job)):
                yield from _ScheduledCronJob(evidence, name, cron_job).harms()
    for name in forecast_input.created("CronJob"):
        yield Harm(EffectReason.OBJECT_DELETED, f"CronJob {name}", "will be deleted, because it is not in the snapshot")


def describe_renewal(work: RevertedWork) -> str:
    secrets = join_names(work.names, total=len(work.names) + work.omitted)
    return f"on purpose: it may have renewed {secrets}, which the restore reverts"


def last_run_s(cron_job: Outline) -> int:
    return int(cron_job.status.lastScheduleTime.seconds or cron_job.metadata.creationTimestamp.seconds)


def run_names(cron_job: str, run_s: int) -> tuple[str, str]:
    """Return the names that a run's Job may have. Up to Kubernetes 1.20, the time is in seconds."""
    return f"{cron_job}-{run_s // 60}", f"{cron_job}-{run_s}"


def has_ttl(job: Outline) -> bool:
    return bool(job.spec.HasField("ttlSecondsAfterFinished"))


def suspending_controller(store: OutlineStore | None, job: str) -> str | None:
    """Return the controller that suspends and resumes a Job as it sees fit, whatever anyone else sets."""
    outline = store.get("Job", job, "Authorship") if store else None
    if outline is None:
        return None
    if "kueue.x-k8s.io/queue-name" in as_mapping(outline.metadata.labels):
        return "Kueue"
    owners = [qualified_kind(owner.kind, owner.apiVersion) for owner in outline.metadata.ownerReferences]
    return "JobSet" if "JobSet.jobset.x-k8s.io" in owners else None


class RunEvidence:
    """What the live objects, the hosts and the roles show of runs. All names are `NAMESPACE/NAME`."""

    def __init__(self, forecast_input: ForecastInput, work: WorkAtStake) -> None:
        self.forecast_input = forecast_input
        self.traces = JobTraces(forecast_input)
        self.work = work
        self.narrow = frozenset(work.roles.narrow)

    def lost_namespace(self, name: str) -> bool:
        return is_namespace_deleted(self.forecast_input.snapshot, self.forecast_input.live, name.partition("/")[0])

    def cron_job_withdrawal(self, name: str) -> Withdrawal | None:
        live_object = self.forecast_input.live_object("CronJob", name)
        if self.forecast_input.is_deleted("CronJob", name) or (live_object and is_terminating(live_object)):
            return None if self.lost_namespace(name) else Withdrawal.CRON_JOB_DELETED
        stored = self.forecast_input.snapshot.get("CronJob", name)
        was_suspended = stored is not None and stored.spec.suspend  # people start the runs of such a one themselves
        if live_object and live_object.spec.suspend and not was_suspended:
            return Withdrawal.CRON_JOB_SUSPENDED
        return None

    def job_withdrawal(self, cron_job: str, job: str) -> Withdrawal | None:
        """Decide for a CronJob's last run. Only a person deletes that, unless a TTL or a history limit does."""
        forecast_input = self.forecast_input
        if self.lost_namespace(job) or forecast_input.is_replaced("CronJob", cron_job):
            return None
        live_job = forecast_input.live_object("Job", job)
        if live_job and live_job.spec.suspend and not suspending_controller(forecast_input.live, job):
            return Withdrawal.JOB_SUSPENDED
        is_missing = forecast_input.is_deleted("Job", job) and forecast_input.evidence.continues_snapshot
        is_gone = is_missing or (live_job is not None and is_terminating(live_job))
        return Withdrawal.JOB_DELETED if is_gone and self._keeps_last_run(cron_job) else None

    def _keeps_last_run(self, name: str) -> bool:
        cron_job = self.forecast_input.snapshot.get("CronJob", name, "CronJobRuns")
        if cron_job is None or has_ttl(cron_job.spec.jobTemplate):
            return False
        limits = ("successfulJobsHistoryLimit", "failedJobsHistoryLimit")
        return not any(cron_job.spec.HasField(limit) and getattr(cron_job.spec, limit) == 0 for limit in limits)

    def outcome(self, cron_job: str, job: str, run_s: int) -> RunOutcome:
        """Return how a run has ended whose Job was created."""
        live_job = self.forecast_input.live_object("Job", job)
        if live_job is None:
            live_object = self.forecast_input.live_object("CronJob", cron_job)
            if live_object and live_object.status.lastSuccessfulTime.seconds >= run_s:
                return RunOutcome.SUCCEEDED
            return RunOutcome.STARTED
        conditions = true_conditions(live_job)
        if "Complete" in conditions:
            return RunOutcome.SUCCEEDED
        if self.never_had_pod(job):
            return RunOutcome.NOT_STARTED
        if "Failed" in conditions:
            return RunOutcome.FAILED
        if live_job.spec.suspend:
            return RunOutcome.UNKNOWN
        if self.forecast_input.evidence.has_last_writes or self.traces.is_running(job):
            return RunOutcome.INTERRUPTED
        return RunOutcome.STARTED  # it may have finished during the outage

    def never_had_pod(self, name: str) -> bool:
        """Return whether the live Job proves that, as when a quota or a dead webhook has refused its pods."""
        live = self.forecast_input.live
        if live is None or not self.forecast_input.evidence.shows_present or self.traces.has_started(name):
            return False
        job = live.get("Job", name, "JobPods")
        if job is None:
            return False
        status = job.status
        uncounted = status.uncountedTerminatedPods
        counts = (status.active, status.succeeded, status.failed, status.terminating)
        if any(counts) or uncounted.succeeded or uncounted.failed:
            return False
        # A suspension deletes pods without counting them. Only a deadline fails a Job without any pod.
        return all(condition.reason == "DeadlineExceeded" for condition in status.conditions)

    def wait_s(self, name: str, done_s: int = 0) -> int | None:
        """Return the longest possible time until a CronJob's next run after ``done_s``, or None if none is known."""
        cron_job = self.forecast_input.snapshot.get("CronJob", name)
        if cron_job is None or cron_job.spec.suspend or self.cron_job_withdrawal(name) is Withdrawal.CRON_JOB_SUSPENDED:
            return None
        now_s = self.forecast_input.now_s
        done_s = max(done_s, last_run_s(cron_job))
        longest_s = 0
        for timetable in _timetables(cron_job):
            next_s = timetable.following(done_s, now_s)
            if next_s is None:
                return None
            if not timetable.latest(max(done_s, _earliest_start_s(cron_job, now_s)), now_s):
                longest_s = max(longest_s, next_s - int(now_s))
        return longest_s


def _timetables(cron_job: Outline, ran_s: int | None = None) -> Sequence[Timetable]:
    """Return how the controller may read the schedule. The time of a real run shows its time zone."""
    real_s = ran_s or cron_job.status.lastScheduleTime.seconds
    return possible_timetables(cron_job.spec.schedule, cron_job.spec.timeZone, real_s)


def _earliest_start_s(cron_job: Outline, now_s: float) -> int:
    if cron_job.spec.HasField("startingDeadlineSeconds"):
        return max(last_run_s(cron_job), int(now_s - cron_job.spec.startingDeadlineSeconds) - 1)
    return last_run_s(cron_job)


class _Run(NamedTuple):
    """A run that the snapshot lacks. Unless it ``is_certain``, it was only due.

    Attributes:
        at_s: None if the schedule cannot be read, or if it was due only in a less likely time zone.
        until_s: No run has started later. It differs from ``at_s`` if the controller's time zone is unknown.
    """

    at_s: int | None
    until_s: int
    is_certain: bool = False


class _ScheduledCronJob:
    """A CronJob that will start runs on the restored data."""

    def __init__(self, evidence: RunEvidence, name: str, cron_job: Outline) -> None:
        self.evidence = evidence
        self.forecast_input = evidence.forecast_input
        self.name = name
        self.subject = f"CronJob {name}"
        self.cron_job = cron_job
        self.live_object = self.forecast_input.live_object("CronJob", name)
        self.withdrawal = evidence.cron_job_withdrawal(name)
        # In a rollback, the restore may have left it suspended, or have deleted it.
        rolled_back = self.forecast_input.evidence.rolled_back
        self.was_scheduled = rolled_back is None or name in rolled_back.cron_jobs

    def harms(self) -> Iterator[Harm]:
        yield from self._resumption_harms()
        run = self._forgotten_run()
        harm = self._run_harm(run) if run else None
        if harm:
            yield harm
        is_recorded = harm is not None and bool(harm.writes) and self.forecast_input.scope.protections
        if not is_recorded and (done_s := self._backlog_end_s(run)):
            write = ProtectiveWrite(kind=WriteKind.RECORD_RUN, name=self.name, argument=format_utc(done_s))
            what = f"may never start again, because this Kubernetes gives up after {_MAX_MISSED_RUNS} missed runs"
            yield Harm(EffectReason.TOO_MANY_MISSED_RUNS, self.subject, what, (write,))

    def _resumption_harms(self) -> Iterator[Harm]:
        if self.forecast_input.is_deleted("CronJob", self.name):
            yield Harm(EffectReason.SCHEDULED_AGAIN, self.subject, "will be recreated and scheduled again")
        elif self.withdrawal is Withdrawal.CRON_JOB_SUSPENDED and self.was_scheduled:
            write = ProtectiveWrite(kind=WriteKind.SUSPEND_CRON_JOB, name=self.name)
            what = "will be resumed, although it is currently suspended"
            yield Harm(EffectReason.CRON_JOB_RESUMED, self.subject, what, (write,))

    def _forgotten_run(self) -> _Run | None:
        """Return the last run that the snapshot lacks. Where nothing records the runs, the last due one counts."""
        known_s = last_run_s(self.cron_job)
        if rolled_back := self.forecast_input.evidence.rolled_back:  # a run that the restore has only skipped is none
            known_s = max(known_s, rolled_back.cron_jobs.get(self.name, 0))
        ran_s = self.evidence.traces.last_run_s.get(self.name, 0)
        if self.live_object:
            ran_s = max(ran_s, self.live_object.status.lastScheduleTime.seconds)
        due = self._last_due_run(max(ran_s, known_s), ran_s)
        if ran_s <= known_s or (due and due.at_s):
            return due
        seen = _Run(ran_s, due.until_s if due else ran_s, is_certain=True)
        # A run that is due only in a less likely time zone must not hide what has become of a real one.
        return due if due and self._fate(seen) == (None, RunOutcome.SUCCEEDED) else seen

    def _unseen_until_s(self) -> int | None:
        """Return until when runs may have started that the live CronJob does not record."""
        forecast_input = self.forecast_input
        now_s = int(forecast_input.now_s)
        if not self.was_scheduled:
            return None
        if self.withdrawal is Withdrawal.CRON_JOB_DELETED:  # nobody waits for its run
            return now_s
        # No controller starts a run once etcd has stopped, so a run that fell due in the outage is still to come.
        last_write_s = min(now_s, int(forecast_input.stopped_s or now_s))
        if self.live_object is None:
            return last_write_s
        if not (forecast_input.evidence.has_last_writes or self.live_object.spec.suspend):
            return last_write_s
        if forecast_input.is_replaced("CronJob", self.name) and not self.live_object.status.lastScheduleTime.seconds:
            return min(last_write_s, last_run_s(self.live_object))  # the runs that are due since are its own
        return None

    def _last_due_run(self, after_s: int, ran_s: int) -> _Run | None:
        until_s = self._unseen_until_s()
        if until_s is None:
            return None
        timetables = _timetables(self.cron_job, ran_s)
        if not any(timetable.latest(after_s, until_s) for timetable in timetables):
            return None
        due_s = timetables[0].latest(after_s, until_s) if timetables[0].is_readable else None
        if due_s and not depends_on_controller(self.cron_job.spec.schedule, self.cron_job.spec.timeZone):
            until_s = due_s
        return _Run(due_s, until_s)

    def _run_harm(self, run: _Run) -> Harm | None:
        withdrawal, outcome = self._fate(run)
        work = self.evidence.work.of("CronJob", self.name, is_recorded=self._is_recorded(run))
        decision = decide(withdrawal, outcome, work, is_narrow=self.name in self.evidence.narrow)
        if decision is RunDecision.LET_RUN:
            return None
        wait_s = self.evidence.wait_s(self.name, run.until_s)
        what = _describe_repetition(run)
        if self._catches_up_on(run):
            if decision is RunDecision.REPEAT:
                what = f"{what}, {describe_renewal(work)}"
                return Harm(EffectReason.SECRET_RENEWED, self.subject, what, wait_s=wait_s)
        else:
            # Its deadline has passed, or a later run is due. Then the write only makes the plan name this run.
            is_replaced = decision is RunDecision.REPEAT and wait_s == 0
            is_done = outcome is RunOutcome.SUCCEEDED and not work.names
            if is_replaced or is_done or not self.forecast_input.scope.protections:
                return None
        skipped = UnrepeatedRun(
            outcome=outcome,
            cron_job=self.name,
            due_utc=format_utc(run.at_s) if run.at_s else None,
            reverted=work.names,
            omitted=work.omitted,
            withdrawal=withdrawal,
            lost_namespace=self.evidence.lost_namespace(self.name),
            wait_s=wait_s,
        )
        write = ProtectiveWrite(
            kind=WriteKind.SKIP_RUNS,
            name=self.name,
            argument=format_utc(max(run.until_s, self._backlog_end_s(run) or 0)),
            is_done=outcome is RunOutcome.SUCCEEDED,
            run=skipped,
        )
        return Harm(EffectReason.RUN_REPEATS, self.subject, what, (write,), wait_s=wait_s)

    def _fate(self, run: _Run) -> tuple[Withdrawal | None, RunOutcome]:
        if run.at_s is None or not run.is_certain:
            return self.withdrawal, RunOutcome.UNKNOWN
        names = run_names(self.name, run.at_s)
        present = [name for name in names if not self.forecast_input.is_deleted("Job", name)]
        if not present and self._is_newer_than_objects(names, run.at_s):
            is_running = self.forecast_input.evidence.shows_present
            return self.withdrawal, RunOutcome.INTERRUPTED if is_running else RunOutcome.STARTED
        job = (present or names)[0]
        withdrawal = self.withdrawal or self.evidence.job_withdrawal(self.name, job)
        return withdrawal, self.evidence.outcome(self.name, job, run.at_s)

    def _is_newer_than_objects(self, names: Sequence[str], run_s: int) -> bool:
        """Return whether a run's Job is missing only because it was created after the Jobs were read."""
        if self.live_object is None:
            return False
        namespace = self.name.partition("/")[0]
        is_active = any(f"{namespace}/{job.name}" in names for job in self.live_object.status.active)
        return is_active or last_run_s(self.live_object) < run_s

    def _is_recorded(self, run: _Run) -> bool:
        """Return whether the live objects have what a run has written."""
        if self.live_object is None:
            return self.withdrawal is not None and self.forecast_input.evidence.shows_present
        return self.forecast_input.evidence.shows_present or last_run_s(self.live_object) >= run.until_s

    def _catches_up_on(self, run: _Run) -> bool:
        """Return whether the controller may start this run as soon as it sees the unedited CronJob."""
        for timetable in self._timetables(run):
            slot_s = self._catch_up_s(timetable)
            if not timetable.is_readable or (slot_s is not None and slot_s <= run.until_s):
                return True
        return False

    def _timetables(self, run: _Run | None) -> Sequence[Timetable]:
        return _timetables(self.cron_job, run.at_s if run and run.is_certain else None)

    def _catch_up_s(self, timetable: Timetable) -> int | None:
        now_s = self.forecast_input.now_s
        return timetable.latest(_earliest_start_s(self.cron_job, now_s), now_s)

    def _backlog_end_s(self, run: _Run | None) -> int | None:
        """Return the slot to record, so that an old controller is left one missed run. It would start no other."""
        if not self.forecast_input.has_old_job_controllers:
            return None
        timetable = self._timetables(run)[0]
        latest_s = self._catch_up_s(timetable)
        start_s = self.forecast_input.now_s + _RESTORE_S
        if latest_s and timetable.has_more_slots(_MAX_MISSED_RUNS, _earliest_start_s(self.cron_job, start_s), start_s):
            return timetable.latest(last_run_s(self.cron_job), latest_s - 1)
        return None


def _describe_repetition(run: _Run) -> str:
    if run.at_s is None:
        return "may repeat a run"
    if run.is_certain:
        return f"will repeat its run of {format_utc(run.at_s)}"
    return f"may repeat the run that was due at {format_utc(run.at_s)}"
