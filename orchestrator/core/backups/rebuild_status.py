"""Whether the uploaded copy of the scheduled backups could rebuild the masters, as far as the hosts can tell."""

from collections.abc import Iterator, Mapping

from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.secrets_status import SecretsStatus
from orchestrator.core.text import group_reasons, truncate_list
from orchestrator.frozen import Frozen


class RebuildStatus(Frozen):
    """Whether the uploaded files could rebuild the masters. The destination itself is not read.

    Attributes:
        missing: Descriptions of what is missing or unknown.
        secrets: The status of each host that saves its files.
        failing: The hosts among them on which saving or uploading has failed, is stopped or is overdue.
        same_addresses_only: Why new machines need the old names and addresses. It is empty if they do not, or if a
            rebuild is not assured.
    """

    is_possible: bool
    missing: tuple[str, ...]
    secrets: dict[str, SecretsStatus]
    failing: tuple[str, ...]
    same_addresses_only: str = ""

    @property
    def summary(self) -> str:
        if not self.is_possible:
            return f"not assured: {'; '.join(self.missing)}"
        uploaded = f"a backup and the files of {', '.join(self.secrets)} are uploaded (the copy is not read)"
        if self.same_addresses_only:
            return f"possible on the same addresses only: {uploaded}, but {self.same_addresses_only}"
        return f"possible: {uploaded}"


def evaluate_rebuild(schedules: Mapping[str, MasterSchedule], unreachable: Mapping[str, str]) -> RebuildStatus:
    """``schedules`` and ``unreachable`` together cover every host of the control plane."""
    secrets = {host: schedule.secrets for host, schedule in schedules.items() if schedule.secrets}
    reasons = dict.fromkeys(unreachable, "no response")
    for host, schedule in schedules.items():
        if reason := _failure(schedule) or _lack(schedule):
            reasons[host] = reason
    missing = (*group_reasons(reasons), *_missing_backup(schedules))
    failing = tuple(host for host in secrets if _failure(schedules[host]))
    return RebuildStatus(is_possible=not missing, missing=missing, secrets=secrets, failing=failing)


def _failure(schedule: MasterSchedule) -> str | None:
    if not schedule.secrets:
        return None
    return next((job.failure for job in (schedule.secrets, schedule.upload) if job and job.failure), None)


def _lack(schedule: MasterSchedule) -> str | None:
    if not schedule.secrets:
        return "certificates and keys are not saved (see `backup schedule --with-secrets`)"
    if not schedule.secrets.archive:
        return "no secrets archive yet"
    if schedule.secrets.lacks is None:
        return "the schedule does not save the files that static pods mount (rerun `backup schedule`)"
    if schedule.secrets.lacks:
        return f"not in the secrets archive: {'; '.join(truncate_list(schedule.secrets.lacks))}"
    if schedule.upload and not schedule.secrets.is_uploaded:
        return "the newest secrets archive is not uploaded yet"
    return None


def _missing_backup(schedules: Mapping[str, MasterSchedule]) -> Iterator[str]:
    if schedules and not any(schedule.upload for schedule in schedules.values()):
        yield "nothing is copied off the masters (see `backup schedule --upload`)"
    elif not any(schedule.has_uploaded_backup for schedule in schedules.values()):
        yield "no backup is known to be uploaded"
