"""Decide which backups have expired, and which must stay because their cluster was replaced."""

from collections.abc import Iterable, Iterator, Sequence

from orchestrator.core.backups.catalog import (
    BackupMetadata,
    ScheduledBackupMetadata,
    StoredBackup,
    cluster_uid,
    from_different_clusters,
)

_MAX_GAP_S = 100 * 86400  # a longer gap between two backups suggests that the clock has jumped
_FEWEST_KEYS = 100  # an API server creates more than this when it first starts
_DAY_S = 24 * 60 * 60


def has_replaced(
    new: BackupMetadata | ScheduledBackupMetadata | None, old: BackupMetadata | ScheduledBackupMetadata | None
) -> bool:
    """Return whether the newer backup is from another cluster, or from an etcd that has lost the older one's data.

    An emptied etcd has no UID to compare until an API server recreates kube-system. But neither has a cluster that
    encrypts its namespaces, so the number of keys decides. A scheduled backup does not record that number.
    """
    if isinstance(new, ScheduledBackupMetadata) and cluster_uid(old) and not cluster_uid(new):
        return True
    if isinstance(new, BackupMetadata) and not cluster_uid(new):
        if isinstance(old, BackupMetadata) and old.snapshot.live_keys > 10 * new.snapshot.live_keys:
            return True
        if cluster_uid(old) and new.snapshot.live_keys < _FEWEST_KEYS:
            return True
    return from_different_clusters(new, old)


def replaced_backup(backups: Iterable[StoredBackup], new: BackupMetadata) -> StoredBackup | None:
    """Return the newest good backup of a cluster that was replaced by the cluster in ``new``, if any."""
    good = (backup for backup in backups if backup.good)
    replaced = (backup for backup in good if has_replaced(new, backup.metadata))
    return max(replaced, key=lambda backup: backup.taken_at_s, default=None)


def _count_successors(backup: StoredBackup, newer_backups: Iterable[StoredBackup]) -> int:
    """Count the newer backups that supersede this one. Backups of a temporarily empty etcd do not count."""
    return sum(not has_replaced(newer.metadata, backup.metadata) for newer in newer_backups)


def backups_to_remove(
    backups: Iterable[StoredBackup], *, max_count: int | None, max_age_days: float | None, now_s: float
) -> tuple[str, ...]:
    """Return the names of the backups that exceed ``max_count`` or are older than ``max_age_days``.

    The newest good backup is never removed. The following backups are neither removed nor counted:

    - Backups that are not good, because an operator should inspect them.
    - Backups that come from a different cluster than the newest backup does. etcd may have started a new, empty cluster
      on an empty disk, and the older backups then hold the real data.
    - Backups that are dated in the future. If they were counted, they would displace the backup that was just taken.

    If two consecutive backups are more than 100 days apart, the backups before that gap are not removed for their age.
    Otherwise a clock that jumps a year ahead would make all backups look old.

    ``templates/units/retention.sh`` applies the same rule on the masters.
    """
    good = [backup for backup in backups if backup.good]
    past = [backup for backup in good if backup.taken_at_s <= now_s]
    if not past:
        return ()
    past.sort(key=lambda backup: backup.taken_at_s, reverse=True)
    counted = [backup for backup in past if not has_replaced(past[0].metadata, backup.metadata)]
    expired: set[str] = set()
    if max_count is not None:
        expired.update(_beyond_count(counted, max_count))
    if max_age_days is not None:
        expired.update(_beyond_age(counted, max_age_days * _DAY_S, now_s))
    expired.difference_update(backup.name for backup in counted[:1])
    return tuple(sorted(expired))


def _beyond_count(newest_first: Sequence[StoredBackup], max_count: int) -> Iterator[str]:
    for index, backup in enumerate(newest_first):
        if _count_successors(backup, newest_first[:index]) >= max_count:
            yield backup.name


def _beyond_age(newest_first: Sequence[StoredBackup], max_age_s: float, now_s: float) -> Iterator[str]:
    newer = None
    for backup in newest_first:
        if newer is not None and newer.taken_at_s - backup.taken_at_s > _MAX_GAP_S:
            return
        if now_s - backup.taken_at_s > max_age_s:
            yield backup.name
        newer = backup
