"""A problem of the backups, and the commands that clear it."""

from dataclasses import dataclass
from enum import IntEnum

from orchestrator.core.backups.catalog import cluster_uid
from orchestrator.core.backups.installed import outdated_values, suggest_renewal
from orchestrator.core.backups.recoverable import missing_keys
from orchestrator.core.backups.schedule_status import JobOutcome
from orchestrator.core.backups.schedules import job_unit, member_values
from orchestrator.core.inventory.host_commands import suggest_on_hosts
from orchestrator.core.monitor.state import BackupState
from orchestrator.errors import NextStep, suggest_command

Steps = tuple[NextStep, ...]
CHECK: Steps = (suggest_command("check"),)


class Level(IntEnum):
    """In order of severity. A problem that is OK is only a note."""

    OK, WARNING, UNKNOWN, CRITICAL = range(4)

    @property
    def code(self) -> int:
        """The exit code of a Nagios plugin."""
        return (0, 1, 3, 2)[self]


@dataclass(frozen=True, slots=True)
class Problem:
    """``host`` is empty if it concerns the cluster. Without ``steps``, ``what`` says what to repair."""

    level: Level
    host: str
    what: str
    steps: Steps = ()


def renew(state: BackupState) -> Steps:
    if state.settings is None:
        return ()
    return (suggest_renewal(state.inventory.cluster, state.settings),)


def run_jobs(state: BackupState, host: str, *jobs: str) -> Steps:
    """Return the steps that run a master's jobs, after whatever these need in order to succeed.

    A backup of an emptied etcd would bury the real ones, and while etcd is down none can be taken.
    """
    facts = state.facts.get(host)
    is_held = facts is None or facts.markers.run_lock or facts.markers.hold
    if is_held or ("backup" in jobs and host not in state.serving):
        return CHECK
    steps: list[NextStep] = []
    # A share that is not in fstab may have a mount unit.
    if mounts := [f"mount {path} || systemctl start {path}" for path in state.schedules[host].unmounted]:
        steps.append(suggest_on_hosts({host: mounts}, state.inventory))
    if is_outdated(state, host):
        steps += renew(state)
    starts = [f"systemctl start {job_unit(job, state.inventory.cluster)}" for job in jobs]
    return (*steps, suggest_on_hosts({host: starts}, state.inventory))


def take_backup(state: BackupState) -> Steps:
    """Return the steps that take a backup on any master, preferably one whose last backup has succeeded."""
    hosts = [host for host in state.scheduled if host in state.serving and host in state.listings]
    hosts.sort(key=lambda host: state.scheduled[host].outcome is JobOutcome.FAILED)
    return run_jobs(state, hosts[0], "backup") if hosts else CHECK


def is_outdated(state: BackupState, host: str) -> bool:
    """Return whether a master's schedule goes wrong, because etcd or the API server has been reconfigured.

    Releases have chosen different addresses for the same member, so those count only once they have failed.
    """
    schedule = state.schedules[host]
    facts = state.facts.get(host)
    if facts is None or host not in state.serving:
        return False
    if schedule.archiver and schedule.archiver.watches_other_data(facts):
        return True
    changed = outdated_values(schedule.files, member_values(facts))
    newest = state.good(host)[-1:]
    if "encryption" in changed and (facts.api.encryption or any(missing_keys(backup, [facts]) for backup in newest)):
        return True
    # A vendor's agent still takes the snapshot, but the job cannot query the member for its metadata.
    lacks_answers = any(not (backup.has_quorum and cluster_uid(backup.metadata)) for backup in newest)
    has_failed = schedule.outcome is JobOutcome.FAILED or lacks_answers
    return bool(changed - {"encryption"}) and has_failed
