"""The one verdict that the screen, the JSON, Nagios and Prometheus print."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.schedule_status import age_at
from orchestrator.core.monitor.jobs import check_jobs
from orchestrator.core.monitor.latest import check_latest
from orchestrator.core.monitor.problem import CHECK, Level, Problem, renew, take_backup
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.text import format_duration, hosts_by_cause
from orchestrator.errors import suggest_command


@dataclass(frozen=True, slots=True)
class BackupVerdict:
    """Whether a restore of the scheduled backups would work.

    Attributes:
        problems: The most severe first.
        latest: The address of the backup that `--snapshot latest` chooses.
        age_s: The age of that backup, by its master's clock unless that has gone back.
    """

    problems: tuple[Problem, ...]
    latest: str | None = None
    age_s: int | None = None

    @property
    def level(self) -> Level:
        return self.problems[0].level if self.problems else Level.OK


def evaluate_backups(state: BackupState) -> BackupVerdict:
    problems = list(_check_access(state))
    if state.scheduled:
        problems += (*check_latest(state), *check_jobs(state))
    elif state.unread:
        problems.append(Problem(Level.UNKNOWN, "", "no schedule was found elsewhere"))
    else:
        steps = renew(state) or (suggest_command("backup schedule"),)
        problems.append(Problem(Level.UNKNOWN, "", "no master has a schedule", steps))
    ranked = _rank(problems)
    latest = state.latest
    if not isinstance(latest, StoredBackup):
        return BackupVerdict(ranked)
    host = state.holder(latest)
    ages_s = (age_at(int(latest.taken_at_s), int(now_s)) for now_s in (state.schedules[host].now_s, state.now_s))
    age_s = next((age_s for age_s in ages_s if age_s is not None), None)
    return BackupVerdict(ranked, f"{host}:{state.directory(host)}/{latest.file}", age_s)


def with_age_limit(state: BackupState, verdict: BackupVerdict, critical_after_s: int) -> BackupVerdict:
    """Make the verdict critical if the backup that `latest` chooses is too old."""
    if verdict.age_s is None or verdict.age_s <= critical_after_s:
        return verdict
    limit = format_duration(critical_after_s)
    what = f"the newest good backup is {format_duration(verdict.age_s)} old, and --critical-after is {limit}"
    # Another problem is the likely cause, so its command comes first.
    causes = [problem for problem in verdict.problems if problem.level and problem.steps]
    steps = causes[0].steps if causes else take_backup(state)
    problems = (*verdict.problems, Problem(Level.CRITICAL, "", what, steps))
    return replace(verdict, problems=_rank(problems))


def _rank(problems: Iterable[Problem]) -> tuple[Problem, ...]:
    return tuple(sorted(problems, key=lambda problem: -problem.level))


def _check_access(state: BackupState) -> Iterator[Problem]:
    unreachable = {host: reason for host, reason in state.unread.items() if host not in state.facts}
    for cause, hosts in hosts_by_cause(unreachable).items():
        yield Problem(Level.WARNING, "", f"no response from {hosts}: {cause}", CHECK)
    for host, reason in {**state.unread, **state.unlisted}.items():
        if host not in unreachable:
            yield Problem(Level.UNKNOWN, host, f"its backups cannot be read: {reason}")
    for host in state.schedules.keys() - state.facts.keys():
        yield Problem(Level.UNKNOWN, host, "it could not be compared with the backup", CHECK)
