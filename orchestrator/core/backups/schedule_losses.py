"""What `backup schedule` refuses, because an option that the operator has left out would lose or expose data."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from orchestrator.core.backups.installed import schedule_options
from orchestrator.core.backups.plaintext import ENCRYPTION_ADVICE
from orchestrator.core.backups.schedule_room import BackupDisk, retained_count
from orchestrator.core.backups.schedules import DEFAULT_KEEP, FREE_DISK_PERCENT, ScheduleSettings
from orchestrator.core.backups.upload_command import find_ignored_refusal
from orchestrator.core.backups.uploads import command_variables
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.errors import NextStep, RefusedError, suggest_retry

_RETENTION = frozenset(("keep", "keep_days"))


def check_omissions(
    installed: ScheduleSettings, wanted: ScheduleSettings, typed: Collection[str], disks: Collection[BackupDisk] = ()
) -> Iterator[Finding]:
    """Yield a blocker for each loss. ``typed`` are the names of the options on the command line, as in a `NextStep`."""
    stored_count = max((disk.stored_count for disk in disks), default=0)
    remedy = "to accept that: --override schedule-retention"
    if _RETENTION.isdisjoint(typed) and _keeps_more_than_default(installed, wanted, stored_count):
        option = f"--keep {installed.keep}" if installed.keep else f"--keep-days {installed.keep_days}"
        what = f"without the installed {option}, all but the newest {DEFAULT_KEEP} backups would be deleted"
        yield block(Check.SCHEDULE_RETENTION, "", what, remedy, can_override=True)
    elif _would_delete_for_room(installed, wanted, disks):
        what = (
            f"without the installed --keep {installed.keep}, backups beyond the newest {DEFAULT_KEEP} would be deleted "
            f"early, to keep {FREE_DISK_PERCENT}% of {wanted.directory} free"
        )
        yield block(Check.SCHEDULE_RETENTION, "", what, remedy, can_override=True)
    if installed.encrypt_to and not wanted.encrypt_to:
        what = "without the installed --encrypt-to, every Secret would be stored in plain text"
        remedy = "to accept that: --override schedule-encryption"
        if wanted.upload:
            what = "without the installed --encrypt-to, every Secret would be uploaded in plain text"
            remedy += " --unencrypted"
        yield block(Check.SCHEDULE_ENCRYPTION, "", what, remedy, can_override=True)
    if installed.upload and not wanted.upload:
        what = "without the installed --upload, no backup would be copied off the masters"
        yield block(Check.SCHEDULE_UPLOAD, "", what, "to accept that: --override schedule-upload", can_override=True)


def _keeps_more_than_default(installed: ScheduleSettings, wanted: ScheduleSettings, stored_count: int) -> bool:
    """Count both the backups that it has, and those that it would have at the shorter of both periods."""
    allows_more = installed.keep is None or installed.keep > DEFAULT_KEEP
    # An earlier, shorter period may have left more backups than the settings show.
    if stored_count > DEFAULT_KEEP and installed.keep_days and allows_more:
        return True
    count = retained_count(replace(installed, period_s=min(installed.period_s, wanted.period_s)))
    return count is not None and count > DEFAULT_KEEP


def _would_delete_for_room(
    installed: ScheduleSettings, wanted: ScheduleSettings, disks: Collection[BackupDisk]
) -> bool:
    """Return whether a dropped `--keep` lets the next job delete backups, as in ``templates/units/room.sh``."""
    drops_keep = wanted.keep is None and (installed.keep or 0) > DEFAULT_KEEP
    return drops_keep and any(disk.is_short_of_room(with_wal=wanted.wal) for disk in disks)


def suggest_keeping(
    cluster: str,
    installed: ScheduleSettings,
    wanted: ScheduleSettings,
    typed: Collection[str],
    overrides: Collection[str],
    disks: Collection[BackupDisk] = (),
) -> NextStep:
    """Return the typed command with the installed options that it lacks, as far as they can be combined.

    A loss that the operator has accepted with one of the ``overrides`` is not undone.
    """
    left_out = set(typed)
    has_own_retention = not _RETENTION.isdisjoint(typed) and not _would_delete_for_room(installed, wanted, disks)
    if has_own_retention or Check.SCHEDULE_RETENTION in overrides:
        left_out |= _RETENTION
    if wanted.upload or Check.SCHEDULE_UPLOAD in overrides:
        left_out |= {"upload", "unencrypted"}
    keeps_keys = bool(installed.encrypt_to) and Check.SCHEDULE_ENCRYPTION not in overrides
    if not keeps_keys:
        left_out.add("encrypt_to")
    if wanted.upload and "NAME" not in command_variables(wanted.upload):
        left_out.add("wal")
    is_encrypted = bool(wanted.encrypt_to) or keeps_keys
    if not is_encrypted:
        left_out.add("with_secrets")
    changes = {name: value for name, value in schedule_options(cluster, installed).items() if name not in left_out}
    if is_encrypted:
        changes |= {"verify": None, "unencrypted": None}
    return suggest_retry().with_options(**changes)


def refuse_unsafe_upload(installed: ScheduleSettings | None, wanted: ScheduleSettings, *, unencrypted: bool) -> None:
    """Raise RefusedError for an upload that hides failures or exposes Secrets, unless it runs like that already."""
    is_installed = installed is not None and installed.upload == wanted.upload
    if not is_installed and (problem := find_ignored_refusal(wanted.upload)):
        raise RefusedError(problem)
    is_renewal = is_installed and installed is not None and installed.uploads_plaintext
    if wanted.uploads_plaintext and not unencrypted and not is_renewal:
        raise RefusedError(f"--upload would send every Secret in plain text: {ENCRYPTION_ADVICE}")
