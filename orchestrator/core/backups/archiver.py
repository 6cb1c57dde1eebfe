"""The state of the job that archives a master's WAL, and the periods that its backups can recover."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from orchestrator.core.backups.catalog import ScheduledBackupMetadata, StoredBackup
from orchestrator.core.backups.recoverable import Listings, missing_keys, own_backups
from orchestrator.core.backups.wal_archive import (
    ARCHIVE_PERIOD_S,
    WalArchive,
    WalGap,
    WalWindow,
    describe_window,
    merge_coverages,
    parse_archive,
    wal_coverages,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import format_duration, format_size, printable, to_int
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.frozen import Frozen

_OVERDUE_S = 6 * ARCHIVE_PERIOD_S
"""The archiver is overdue after this long without a success.

That is long enough for a restore or a reboot, and short enough to act before a large cluster purges a segment.
"""


class WalStatus(Frozen):
    """The status of the WAL archive on one master.

    Attributes:
        windows: The periods that can be recovered from this master's backups, oldest first and the live one last.
        gaps: The gaps that follow any of this master's backups.
        size_bytes: The size of the archived segments and pieces.
        good_at_s: When the archiver last stored all of the WAL, in seconds since 1970, or null if it never has.
        last: How the archiver's newest run ended: `good`, `failed REASON` or `skipped REASON`.
        failure: Why segments are not being archived, or an empty string if the archiver works.
    """

    windows: tuple[WalWindow, ...]
    gaps: tuple[WalGap, ...]
    size_bytes: int
    good_at_s: int | None
    last: str
    failure: str

    @property
    def has_live_window(self) -> bool:
        return any(window.is_live for window in self.windows)

    @property
    def summary(self) -> str:
        texts = [describe_window(window) for window in self.windows]
        if not self.has_live_window:
            texts.append("the live WAL does not continue any backup of this master yet")
        return "; ".join((*texts, f"{format_size(self.size_bytes)} archived"))


@dataclass(frozen=True, slots=True)
class Archiver:
    """A master's archiver, as `describe_archiver` in ``templates/host/lib/facts/archiver_facts.sh`` reports it."""

    cluster: str
    archive: WalArchive
    values: Mapping[str, str]

    @property
    def directory(self) -> str | None:
        """The backup directory, if it responds."""
        return self.values.get("folder")

    def watches_other_data(self, facts: HostFacts | None) -> bool:
        """Return whether etcd runs, but not on the data that the archiver copies from."""
        return "unused" in self.values and facts is not None and facts.member.has_quorum


def read_archiver(text: str, cluster: str | None = None) -> Archiver | None:
    """Parse the fact `wal_archivers`, which has one section for each cluster that archives its WAL on the host.

    Return the archiver of ``cluster``, or the first one if that is None.
    """
    for section in re.split(r"^cluster ", text, flags=re.MULTILINE)[1:]:
        name, *lines = section.split("\n")
        if cluster in (None, name):
            return Archiver(name, parse_archive(lines), dict(line.partition(" ")[::2] for line in lines))
    return None


def _has_blocking_alarm(backup: StoredBackup) -> bool:
    """Return whether `check_snapshot_alarms` blocks it. A restore clears only NOSPACE, and not with authentication."""
    metadata = backup.metadata
    if not isinstance(metadata, ScheduledBackupMetadata) or not metadata.alarms:
        return False
    return metadata.auth_enabled or "CORRUPT" in metadata.alarms


def restorable_backups(
    backups: Iterable[StoredBackup], facts: Mapping[str, HostFacts], latest_s: int
) -> list[StoredBackup]:
    """Return the good backups, except for those that a restore might refuse."""
    past = (backup for backup in backups if backup.good and backup.taken_at_s <= latest_s)
    readable = (backup for backup in past if not missing_keys(backup, facts.values()))
    return [backup for backup in readable if not _has_blocking_alarm(backup)]


def evaluate_archive(archiver: Archiver, host: str, listings: Listings, facts: Mapping[str, HostFacts]) -> WalStatus:
    """Return the status of a master's archive. No window begins with a backup that a restore might refuse."""
    values = archiver.values
    latest_s = to_int(values.get("clock", "")) + MAX_CLOCK_AHEAD_S
    restorable = restorable_backups(own_backups(listings, host), facts, latest_s)
    windows, gaps = merge_coverages(wal_coverages(restorable, archiver.archive).values())
    last, good_at_s = printable(values.get("last", "").partition(" ")[2][:300]), to_int(values.get("good", ""), None)
    idle_s = to_int(values.get("clock", "")) - max(good_at_s or 0, to_int(values.get("installed", "")))
    failure = ""
    if archiver.watches_other_data(facts.get(host)):
        failure = f"the schedule is outdated: it archives {printable(values['unused'])}, which etcd does not use"
        windows = tuple(window for window in windows if not window.is_live)
    elif last.startswith("failed"):
        failure = f"the archiver {last}"
    elif "service" in values:  # a killed run cannot record its own failure
        failure = f"the archiver failed; see journalctl -u orchestrator-wal-{printable(archiver.cluster)}.service"
    elif "timer" not in values:
        failure = "the archiver's timer is not running"
    elif idle_s > _OVERDUE_S:
        failure = f"the archiver has not succeeded for {format_duration(idle_s)}"
    elif good_at_s and good_at_s > latest_s:
        failure = "the archiver's last success is dated in the future"
    return WalStatus(
        windows=windows,
        gaps=gaps,
        size_bytes=archiver.archive.size_bytes,
        good_at_s=good_at_s,
        last=last,
        failure=failure,
    )
