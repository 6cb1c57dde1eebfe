"""Whether the uploaded copy of the scheduled backups could rebuild the masters, as far as the hosts can tell."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from orchestrator.core.text import format_duration, group_reasons, printable, to_int, truncate_list
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.core.times import HOUR_S
from orchestrator.frozen import Frozen

if TYPE_CHECKING:
    from orchestrator.core.backups.schedule_status import MasterSchedule

_MAX_LACKS = 20
_OVERDUE_S = HOUR_S
"""Long enough for a restore or a reboot, during which the job does not run."""


class SecretsStatus(Frozen):
    """The status of the job that saves one host's certificates and keys.

    Attributes:
        archive: The name of its newest archive, or an empty string if there is none.
        is_uploaded: Whether the upload command has succeeded for that archive.
        failure: Why changes are not being saved, or an empty string if the job works.
        lacks: The files that a rebuild would need and that archive lacks, each with the reason. It is None if the job
            does not look for them: an older release has installed it.
    """

    archive: str
    is_uploaded: bool
    failure: str
    lacks: tuple[str, ...] | None = None


class RebuildStatus(Frozen):
    """Whether the uploaded files could rebuild the masters. The destination itself is not read.

    Attributes:
        missing: What is missing or unknown, in words.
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
        uploaded = f"a backup and the files of {', '.join(self.secrets)} are uploaded"
        if self.same_addresses_only:
            return f"possible on the same addresses only: {uploaded}, but {self.same_addresses_only}"
        return f"possible: {uploaded}"


def read_secrets_status(facts: Mapping[str, str]) -> SecretsStatus | None:
    """Read the facts of ``templates/host/observe/timer.sh``. Return None if the host does not save its files."""
    if "saver" not in facts:
        return None
    values = dict(line.partition(" ")[::2] for line in facts["saver"].splitlines())
    unit = printable(values.get("unit", ""))
    last = printable(values.get("last", "").partition(" ")[2][:300])
    idle_s = to_int(facts.get("clock", "")) - max(to_int(values.get("good", "")), to_int(values.get("installed", "")))
    failure = ""
    if last.startswith("failed"):
        failure = f"saving the files {last}"
    elif f"{unit}.service" in facts.get("failed", "").split():  # a killed run cannot record its own failure
        failure = f"saving the files failed (see journalctl -u {unit}.service)"
    elif f"{unit}.timer" not in facts.get("active", "").split():
        failure = f"{unit}.timer is not running"
    elif idle_s > _OVERDUE_S:
        failure = f"the files were not checked for {format_duration(idle_s)}"
    elif idle_s < -MAX_CLOCK_AHEAD_S:
        failure = "the last check of the files is dated in the future"
    archive = printable(values.get("archive", ""))
    is_uploaded = archive in facts.get("uploaded", "").split()
    lacks = None
    if "examined" in values:
        lacks = tuple(printable(text[:300]) for text in re.findall(r"(?m)^lacks (.+)", facts["saver"])[:_MAX_LACKS])
    return SecretsStatus(archive=archive, is_uploaded=is_uploaded, failure=failure, lacks=lacks)


def judge_rebuild(schedules: Mapping[str, MasterSchedule], unreachable: Mapping[str, str]) -> RebuildStatus:
    """``schedules`` and ``unreachable`` together have every host of the control plane."""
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
        return "certificates and keys are not saved (see --with-secrets)"
    if not schedule.secrets.archive:
        return "no secrets archive yet"
    if schedule.secrets.lacks is None:
        return "the schedule does not save what static pods mount (repeat `backup schedule`)"
    if schedule.secrets.lacks:
        return f"not in the secrets archive: {'; '.join(truncate_list(schedule.secrets.lacks))}"
    if schedule.upload and not schedule.secrets.is_uploaded:
        return "the newest secrets archive is not uploaded yet"
    return None


def _missing_backup(schedules: Mapping[str, MasterSchedule]) -> Iterator[str]:
    if schedules and not any(schedule.upload for schedule in schedules.values()):
        yield "nothing is copied off the masters (see --upload)"
    elif not any(schedule.has_uploaded_backup for schedule in schedules.values()):
        yield "no backup is known to be uploaded"
