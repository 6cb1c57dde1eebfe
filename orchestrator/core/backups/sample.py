"""Choose among thousands of backups in a distant store, without reading the metadata of each.

The newest backups are read, one of each size, and others from all times. Those show whether two clusters share the
name, and roughly where the backup for an earlier moment is. More are read until nothing unread could be a better one.
"""

import math
import zlib
from collections.abc import Iterable, Mapping, Sequence
from itertools import batched

from orchestrator.core.backups.catalog import StoredBackup, cluster_of_backup, metadata_path_for
from orchestrator.core.backups.foreign import ListedFile

_NEWEST = _SPREAD = 24
_SIZES_PER_DOUBLING = 4


def group_by_cluster(files: Iterable[str]) -> dict[str, list[str]]:
    """Return the backup files that are named after each cluster, oldest first. The others are under an empty name."""
    groups: dict[str, list[str]] = {}
    for file in sorted(files):
        groups.setdefault(cluster_of_backup(file, b"") or "", []).append(file)
    return groups


def first_to_read(files: Sequence[str], listing: Mapping[str, ListedFile]) -> Sequence[str]:
    """Return a sample, and the newest backup of each size, because another cluster's rarely has the same sizes."""
    newest_by_size = {}
    for file in files:
        metadata = listing.get(metadata_path_for(file))
        rough_size = round(_SIZES_PER_DOUBLING * math.log2(listing[file].size_bytes + 1))
        newest_by_size[rough_size, metadata.size_bytes if metadata else 0] = file
    return sorted({*files[:1], *_take_sample(files), *newest_by_size.values()})


def _take_sample(files: Sequence[str]) -> Sequence[str]:
    """Return the newest files, and some others. At even distances, they could all be from one of two schedules."""
    older = files[:-_NEWEST]
    distance = len(older) // _SPREAD + 1
    spread = [min(batch, key=_scramble) for batch in batched(older, distance, strict=False)]
    return [*spread, *files[-_NEWEST:]]


def _scramble(file: str) -> int:
    return zlib.crc32(file.encode(errors="replace"))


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
    return _take_sample(unread)
