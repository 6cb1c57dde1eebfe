"""Choose among thousands of backups in a distant store, without reading the metadata of each.

The newest backups are read, and others at even distances. Those show whether two clusters share the name, and roughly
where the backup for an earlier moment is. More are read until nothing unread could be a better choice.
"""

from collections.abc import Iterable, Mapping, Sequence

from orchestrator.core.backups.catalog import StoredBackup, cluster_of_backup

_NEWEST = _SPREAD = 24


def group_by_cluster(files: Iterable[str]) -> dict[str, list[str]]:
    """Return the backup files that are named after each cluster, oldest first. The others are under an empty name."""
    groups: dict[str, list[str]] = {}
    for file in sorted(files):
        groups.setdefault(cluster_of_backup(file, b"") or "", []).append(file)
    return groups


def take_sample(files: Sequence[str]) -> Sequence[str]:
    """Return the newest of these files, the oldest, and some between them."""
    older = files[:-_NEWEST]
    distance = len(older) // _SPREAD + 1
    return [*older[::distance], *files[-_NEWEST:]]


def next_to_read(files: Sequence[str], read: Mapping[str, StoredBackup], chosen: StoredBackup | None) -> Sequence[str]:
    """Return the files that could change the choice among the read ones; none if it is final.

    Whether a backup without a quorum is the best depends on all the others. A good backup with a quorum is passed over
    only because it is too new for `--at`, and then so is every later one.
    """
    if chosen is None or not chosen.has_quorum:
        return [file for file in files if file not in read]
    unread = []
    for file in files[files.index(chosen.file) + 1 :]:
        if file not in read:
            unread.append(file)
        elif read[file].good and read[file].has_quorum:
            break
    return take_sample(unread)
