"""What `backup status` has observed, and the status of each master that follows from it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from orchestrator.core.backups.archiver import WalStatus, evaluate_archive, restorable_backups
from orchestrator.core.backups.catalog import (
    StoredBackup,
    cluster_uid,
    good_backups_of,
    metadata_path_for,
    newest_good_backup,
)
from orchestrator.core.backups.cluster_schedule import installed_settings
from orchestrator.core.backups.recoverable import Listings, own_backups
from orchestrator.core.backups.schedule_status import JobOutcome, MasterSchedule, VerificationStatus, age_at
from orchestrator.core.backups.schedules import ScheduleSettings, backup_directory
from orchestrator.core.backups.uploads import UploadStatus, has_dated_destination
from orchestrator.core.backups.wal_archive import latest_recoverable_s, parse_archive, uploaded_archive
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.errors import OrchestratorError, suggest_command
from orchestrator.frozen import Frozen


class BackupStatus(Frozen):
    """The status of one master's scheduled backups, as `--json` prints it.

    Attributes:
        timer_active: Whether all of the schedule's timers are running.
        good_at_s: When its newest good backup was taken, in seconds since 1970, or null if there is none.
        age_s: The age of that backup, or null if there is none or it is dated in the future.
        size_bytes: The size of that backup.
        took_s: How long it took to make that backup, or 0 if that is unknown.
        name: The name of that backup.
        last: How the newest backup job ended: `good`, `failed REASON` or `skipped REASON`.
        verification: The status of the verifications, or null if the master does not verify backups.
        wal: The status of the WAL archive, or null if the master does not archive its WAL.
        upload: The status of the uploads, or null if uploads are not configured.
    """

    host: str
    timer_active: bool
    good_at_s: int | None
    age_s: int | None
    size_bytes: int
    took_s: int
    name: str
    last: str
    verification: VerificationStatus | None
    wal: WalStatus | None = None
    upload: UploadStatus | None = None

    @property
    def outcome(self) -> JobOutcome:
        return JobOutcome.parse(self.last)


@dataclass(frozen=True)
class BackupState:
    """The schedules, the files that they have left, and today's masters.

    Attributes:
        unread: Why each other host's schedule could not be read.
        unlisted: Why each other master's directory could not be listed.
        facts: Of the hosts that responded. They lack the data volume.
        now_s: The laptop's time, by which `latest` chooses.
        doubt: Who else could have written the backup that `latest` chooses.
    """

    inventory: Inventory
    schedules: Mapping[str, MasterSchedule]
    listings: Listings
    facts: Mapping[str, HostFacts]
    now_s: float
    unread: Mapping[str, str] = field(default_factory=dict)
    unlisted: Mapping[str, str] = field(default_factory=dict)
    doubt: str | None = None

    @cached_property
    def owned(self) -> dict[str, list[StoredBackup]]:
        return {host: own_backups(self.listings, host) for host in self.listings}

    def good(self, host: str | None = None) -> list[StoredBackup]:
        """Return the good backups of a master, or of all masters, oldest first."""
        backups = (backup for owner, owned in self.owned.items() if host in (None, owner) for backup in owned)
        return sorted(good_backups_of(backups, self.inventory.cluster), key=lambda backup: backup.taken_at_s)

    @cached_property
    def latest(self) -> StoredBackup | OrchestratorError:
        """The backup that `--snapshot latest` chooses, or its refusal."""
        backups = (backup for listing in self.listings.values() for backup in listing)
        place = "the masters' backup directories"
        try:
            return newest_good_backup(backups, self.inventory.cluster, place, suggest_command("check"), self.now_s)
        except OrchestratorError as refusal:
            return refusal

    def holder(self, backup: StoredBackup) -> str:
        """Return the master from which `latest` reads a backup."""
        return next(host for host, listing in self.listings.items() if backup in listing)

    def directory(self, host: str) -> str:
        return backup_directory(self.inventory.cluster, self.schedules[host].directory)

    @cached_property
    def scheduled(self) -> dict[str, MasterSchedule]:
        return {host: schedule for host, schedule in self.schedules.items() if schedule.takes_backups}

    @cached_property
    def settings(self) -> ScheduleSettings | None:
        return installed_settings(self.inventory, self.schedules)

    @cached_property
    def serving(self) -> dict[str, str]:
        """The kube-system UID, if it is known, of each member with a quorum, unless it may have started empty."""
        oldest = next(filter(None, (cluster_uid(backup.metadata) for backup in self.good())), None)
        uids = {}
        for host, facts in self.facts.items():
            live = facts.member.live
            if live is None or not facts.member.has_quorum:
                continue
            is_other = live.lacks_kube_system or live.kube_system_uid not in (None, oldest)
            if oldest is None or not is_other:
                uids[host] = live.kube_system_uid or ""
        return uids

    @cached_property
    def with_data(self) -> list[str]:
        """The serving members, except for empty ones, which count as serving if no backup shows an earlier cluster."""
        members = {host: self.facts[host].member.live for host in self.serving}
        return [host for host, live in members.items() if live and not live.lacks_kube_system]

    @cached_property
    def statuses(self) -> dict[str, BackupStatus]:
        return {host: self._status(schedule) for host, schedule in self.scheduled.items()}

    @cached_property
    def recoverable_until_s(self) -> int | None:
        """The last moment that can be recovered as long as the masters' disks survive."""
        times_s = []
        for host in self.owned:
            times_s += [int(backup.taken_at_s) for backup in self._restorable(host) if backup.has_quorum]
        for status in self.statuses.values():
            if status.wal:
                times_s += [window.until_s for window in status.wal.windows]
        return max(times_s, default=None)

    @property
    def uploads(self) -> bool:
        return any(schedule.upload for schedule in self.scheduled.values())

    @property
    def scatters_wal(self) -> bool:
        """Whether the WAL is uploaded to other directories than the backup that it continues."""
        return bool(self.settings and self.settings.wal and has_dated_destination(self.settings.upload))

    @property
    def uploads_pieces(self) -> bool:
        return not self.scatters_wal and any(schedule.uploads_pieces for schedule in self.scheduled.values())

    @cached_property
    def uploaded_until_s(self) -> int | None:
        """The last moment that can be recovered from the files for which the upload command has succeeded."""
        times_s = []
        for host, schedule in self.scheduled.items():
            restorable = self._restorable(host)
            backups = [backup for backup in restorable if metadata_path_for(backup.file) in schedule.uploaded]
            local = schedule.archiver.archive if schedule.archiver else parse_archive(())
            copy = uploaded_archive(() if self.scatters_wal else schedule.uploaded, local)
            times_s.append(latest_recoverable_s(backups, copy))
        return max(filter(None, times_s), default=None)

    def _restorable(self, host: str) -> list[StoredBackup]:
        return restorable_backups(self.good(host), self.facts, self.schedules[host].now_s + MAX_CLOCK_AHEAD_S)

    def _status(self, schedule: MasterSchedule) -> BackupStatus:
        host = schedule.host
        name, good_at_s, size_bytes = schedule.name, schedule.good_s, schedule.size_bytes
        if host in self.listings:  # otherwise the job's record is all that is known
            newest = next(reversed(self.good(host)), StoredBackup("", 0, good=False))
            name, good_at_s, size_bytes = newest.name, int(newest.taken_at_s) or None, newest.size_bytes
        return BackupStatus(
            host=host,
            timer_active=schedule.active,
            good_at_s=good_at_s,
            age_s=age_at(good_at_s, schedule.now_s),
            size_bytes=size_bytes,
            took_s=schedule.took_s if name == schedule.name else 0,
            name=name,
            last=schedule.last,
            verification=schedule.verification,
            wal=evaluate_archive(schedule.archiver, host, self.listings, self.facts) if schedule.archiver else None,
            upload=schedule.upload,
        )
