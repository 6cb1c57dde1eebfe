"""Text output about backups: the summary of a new backup, and the table of stored backups."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.backups.consistency import ConsistencyResult
from orchestrator.core.backups.host_files import StoredArchive
from orchestrator.core.backups.wal_archive import WalCoverage, describe_gap, describe_window, merge_coverages
from orchestrator.core.text import format_size, format_utc, pluralize, printable


def backup_lines(
    path: str,
    metadata: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: ConsistencyResult | None = None,
) -> tuple[tuple[str, str], ...]:
    """Return labelled lines that say what was saved, from which master, and which old backups were removed.

    ``failed`` maps each master that could not provide a snapshot to the reason. ``compared`` is the result of comparing
    the snapshots of all masters, if that was requested.
    """
    snapshot = metadata.snapshot
    destination_check = "; size and sha256 checked at the destination" if "://" in path else ""
    size = format_size(snapshot.size_bytes)
    if metadata.packed:
        size += f", stored as {format_size(metadata.packed.size_bytes)}"
    lines = [
        ("saved", f"{path} ({size}), every page and its sha256 checked{destination_check}"),
        ("content", f"revision {snapshot.revision}, {pluralize(snapshot.live_keys, 'key')}, HashKV {snapshot.hash_kv}"),
        ("from", f"{metadata.host} ({metadata.member}), etcd {metadata.etcd_version}"),
    ]
    if not snapshot.kube_system_uid:
        lines.append(("warning", "the snapshot has no namespace kube-system: this may not be Kubernetes' main etcd"))
    if not metadata.has_quorum:
        lines.append(("no quorum", f"this is the data of {metadata.host} alone; other members may have newer writes"))
    lines += [("not from", f"{host}: {reason}") for host, reason in failed.items()]
    lines += [("compared", compared.description)] if compared else []
    lines += [("removed", name) for name in removed]
    return tuple(lines)


def archive_lines(archive: StoredArchive) -> tuple[tuple[str, str], ...]:
    """Return labelled lines about the archive of the masters' secrets: its location, and the masters in it."""
    files = pluralize(sum(archive.files.values()), "file")
    lines = [("secrets", f"{archive.path} ({format_size(archive.size_bytes)}), {files} of {', '.join(archive.files)}")]
    return (*lines, *(("no secrets of", f"{host}: {reason}") for host, reason in archive.failed.items()))


def backup_rows(
    backups: Iterable[StoredBackup], coverages: Mapping[str, WalCoverage] | None = None
) -> tuple[tuple[str, ...], ...]:
    """Return the backups as table rows below a header, newest first. Without backups, return no rows at all.

    ``coverages`` says by file name how far the WAL continues a backup. If there are any, the table has a column `WAL`.
    """
    newest_first = sorted(backups, key=lambda backup: backup.taken_at_s, reverse=True)
    rows = [("TAKEN", "CLUSTER", "REVISION", "KEYS", "SIZE", "CHECKED", "NAME"), *map(_row, newest_first)]
    if coverages:
        cells = ("WAL", *(_describe_coverage(coverages.get(backup.file)) for backup in newest_first))
        rows = [(*row[:-1], cell, row[-1]) for row, cell in zip(rows, cells, strict=True)]
    return tuple(rows) if newest_first else ()


def _describe_coverage(coverage: WalCoverage | None) -> str:
    if coverage is None:
        return "?"
    if coverage.gap:
        return "gap"
    return "unbroken" if coverage.window else "none"


def wal_lines(coverages: Mapping[str, WalCoverage]) -> tuple[str, ...]:
    """Return a line for each period that can be recovered from these backups, and for each gap in their WAL."""
    windows, gaps = merge_coverages(coverages.values())
    texts = (*map(describe_window, windows), *map(describe_gap, gaps))
    return tuple(f"WAL: {text}" for text in texts or ("no archived segment continues these backups",))


def _row(backup: StoredBackup) -> tuple[str, ...]:
    snapshot = backup.metadata.snapshot if isinstance(backup.metadata, BackupMetadata) else None
    return (
        format_utc(int(backup.taken_at_s)) if backup.taken_at_s else "?",
        printable(backup.metadata.cluster) if backup.metadata else "?",
        str(snapshot.revision) if snapshot else "?",
        f"{snapshot.live_keys:,}" if snapshot else "?",
        format_size(backup.size_bytes),
        describe_backup_checks(backup),
        printable(backup.file),
    )


def describe_backup_checks(backup: StoredBackup) -> str:
    """Describe what was checked when the backup was taken, or why the backup cannot be trusted."""
    if backup.metadata_error:
        return f"no: {backup.fault}"
    if not backup.good:
        return "no: its size has changed" if backup.metadata else "no facts"
    return "every page" if isinstance(backup.metadata, BackupMetadata) else "sha256"
