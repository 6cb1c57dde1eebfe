"""What a reader sees of backups: the one that was taken, and the stored ones as a table."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.backups.consistency import SameContent
from orchestrator.core.backups.host_files import Archived
from orchestrator.core.text import format_size, format_utc, pluralize, printable


def backup_lines(
    path: str,
    facts: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: SameContent | None = None,
) -> tuple[tuple[str, str], ...]:
    """Labels and values: what was saved, from which master, and which old backups were removed."""
    snapshot = facts.snapshot
    again = "; size and sha256 checked at the destination" if "://" in path else ""
    packed = f", packed to {format_size(facts.packed.size_bytes)}" if facts.packed else ""
    lines = [
        ("saved", f"{path} ({format_size(snapshot.size_bytes)}{packed}), every page and its sha256 checked{again}"),
        ("content", f"revision {snapshot.revision}, {pluralize(snapshot.live_keys, 'key')}, HashKV {snapshot.hash_kv}"),
        ("from", f"{facts.host} ({facts.member}), etcd {facts.etcd_version}"),
    ]
    if not snapshot.kube_system_uid:
        lines.append(("warning", "the snapshot has no namespace kube-system: this may not be Kubernetes' main etcd"))
    if not facts.has_quorum:
        lines.append(("no quorum", f"this is what {facts.host} alone had; the others may have newer writes"))
    lines += [("not from", f"{host}: {why}") for host, why in failed.items()]
    lines += [("compared", compared.words)] if compared else []
    lines += [("removed", name) for name in removed]
    return tuple(lines)


def archive_lines(archived: Archived) -> tuple[tuple[str, str], ...]:
    """Labels and values: where the archive is, and whose files it has."""
    number = pluralize(sum(archived.files.values()), "file")
    lines = [
        ("secrets", f"{archived.path} ({format_size(archived.size_bytes)}), {number} of {', '.join(archived.files)}")
    ]
    return (*lines, *(("no secrets of", f"{host}: {why}") for host, why in archived.failed.items()))


def backup_rows(found: Iterable[StoredBackup]) -> tuple[tuple[str, ...], ...]:
    """The backups as a table, the newest first."""
    rows = [_row(it) for it in sorted(found, key=lambda it: it.taken_at_s, reverse=True)]
    return (("TAKEN", "CLUSTER", "REVISION", "KEYS", "SIZE", "CHECKED", "NAME"), *rows) if rows else ()


def _row(it: StoredBackup) -> tuple[str, ...]:
    snapshot = it.facts.snapshot if isinstance(it.facts, BackupMetadata) else None
    return (
        format_utc(int(it.taken_at_s)) if it.taken_at_s else "?",
        printable(it.facts.cluster) if it.facts else "?",
        str(snapshot.revision) if snapshot else "?",
        f"{snapshot.live_keys:,}" if snapshot else "?",
        format_size(it.size_bytes),
        checked_words(it),
        printable(it.file),
    )


def checked_words(it: StoredBackup) -> str:
    """What was checked when the backup was taken."""
    if it.unreadable:
        return f"no: {it.fault}"
    if not it.good:
        return "no: its size has changed" if it.facts else "no facts"
    return "every page" if isinstance(it.facts, BackupMetadata) else "sha256"
