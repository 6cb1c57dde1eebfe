"""The results of `backup` and its subcommands, and of `salvage`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import override

from orchestrator.core.backups.archive_choice import ArchiveName
from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.backups.consistency import ConsistencyResult
from orchestrator.core.backups.foreign import Skipped, promising
from orchestrator.core.backups.host_files import StoredArchive
from orchestrator.core.backups.salvage import SalvageCandidate
from orchestrator.core.backups.wal_archive import WalCoverage, describe_gap, describe_window, merge_coverages
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.replay.salvage_choice import SalvageLoss
from orchestrator.core.report.backups.documents import (
    BackupDocument,
    BackupListDocument,
    ListedBackup,
    SalvageDocument,
    ScheduleDocument,
    SnapshotComparison,
    WalPosition,
)
from orchestrator.core.report.findings import group_findings, restore_warnings
from orchestrator.core.report.output import Lines, Result, Suggesting, Summary
from orchestrator.core.report.replay import unchecked_lines
from orchestrator.core.text import (
    format_size,
    format_utc,
    group_reasons,
    join_names,
    pluralize,
    printable,
    split_reason,
    with_alias,
)
from orchestrator.errors import NextStep, OrchestratorError, UnverifiedError, suggest_command


@dataclass(frozen=True)
class BackupResult(Summary):
    """A new backup.

    Attributes:
        removed: The names of the old backups that were deleted.
        failed: For each master that provided no snapshot, the reason.
        comparison: The result of comparing the masters' snapshots, if a snapshot was taken on every master.
        secrets: The archive of the masters' configuration, certificates and keys, if it was requested.
        replaced: The file of the newest earlier backup whose cluster this one has replaced; empty if there is none.
        is_write_only: Whether the store denied read access to the backup.
        keeps_versions: Whether the store only hides the removed backups.
        retention_error: Why expired backups were not deleted. The new backup is stored nevertheless.
        restore_blockers: What would prevent restoring this backup.
        is_in_sudo_log: Whether sudo on the master has logged the download.
        writer_warning: Why a restore would not choose this backup from its directory.
        exposure_error: Set if it has left this machine unencrypted, although the operator has not asked for that.
    """

    path: str
    metadata: BackupMetadata
    removed: Sequence[str]
    failed: Mapping[str, str]
    comparison: ConsistencyResult | None = None
    secrets: StoredArchive | None = None
    replaced: str = ""
    is_write_only: bool = False
    keeps_versions: bool = False
    retention_error: OrchestratorError | None = None
    restore_blockers: tuple[Finding, ...] = ()
    is_in_sudo_log: bool = False
    writer_warning: str | None = None
    exposure_error: OrchestratorError | None = None

    @property
    def replacement_warning(self) -> str:
        return f"this cluster has replaced the one in {self.replaced}: keep that backup, and run `check`"

    @property
    @override
    def error(self) -> OrchestratorError | None:
        if self.comparison and not self.comparison.is_verified:
            text = f"the masters' backups differ, or could not be compared: {self.comparison.description}"
            # For masters of different clusters, `check` suggests this very backup.
            return UnverifiedError(
                text, None if self.comparison.is_split else suggest_command("check", compare_data=True)
            )
        if self.secrets and self.secrets.failed:
            text = f"{self.secrets.path} lacks the files of {', '.join(self.secrets.failed)}"
            return UnverifiedError(text, suggest_command("check"))
        return self.retention_error or self.exposure_error

    @override
    def lines(self) -> Lines:
        path, metadata = self.path, self.metadata
        snapshot = metadata.snapshot
        destination_check = "; size and sha256 checked at the destination" if "://" in path else ""
        if self.is_write_only:
            destination_check = "; not read back, because the credentials are write-only"
        size = format_size(snapshot.size_bytes)
        if metadata.packed:
            size += f", stored as {format_size(metadata.packed.size_bytes)}"
        lines = [
            ("saved", f"{path} ({size}), every page and its sha256 checked{destination_check}"),
            (
                "content",
                f"revision {snapshot.revision}, {pluralize(snapshot.live_keys, 'key')}, HashKV {snapshot.hash_kv}",
            ),
            ("from", f"{with_alias(metadata.host, metadata.member)}, etcd {metadata.etcd_version}"),
        ]
        if not snapshot.kube_system_uid:
            lines.append(
                ("warning", "the snapshot has no namespace kube-system: this may not be Kubernetes' main etcd")
            )
        if not metadata.has_quorum:
            lines.append(
                ("no quorum", f"this is the data of {metadata.host} alone; other members may have newer writes")
            )
        lines += [("skipped", reason) for reason in group_reasons(self.failed)]
        lines += [("compared", self.comparison.description)] if self.comparison else []
        lines += [("removed", name) for name in self.removed]
        if self.removed and self.keeps_versions:
            lines.append(
                ("versions", "the bucket keeps removed backups until their lock ends and a lifecycle rule expires them")
            )
        lines += archive_lines(self.secrets) if self.secrets else ()
        lines += [("warning", text) for text in restore_warnings(self.restore_blockers)]
        if self.writer_warning:
            lines.append(("warning", self.writer_warning))
        return (*lines, *((("warning", self.replacement_warning),) if self.replaced else ()))

    @override
    def document(self) -> BackupDocument:
        compared = self.comparison
        comparison = None
        if compared:
            comparison = SnapshotComparison(
                revision=compared.revision,
                equal=compared.equal,
                differing=dict(compared.differing),
                missing=compared.missing,
            )
        return BackupDocument(
            replaced=self.replaced,
            writer_warning=self.writer_warning,
            restore_blockers=self.restore_blockers,
            write_only=self.is_write_only,
            keeps_versions=self.keeps_versions,
            path=self.path,
            facts=self.metadata,
            removed=tuple(self.removed),
            failed=dict(self.failed),
            compared=comparison,
            secrets=self.secrets,
        )


@dataclass(frozen=True)
class SalvageResult(Summary, Suggesting):
    """A snapshot that was made from the masters' data.

    Attributes:
        candidates: The masters that have data, starting with the one whose WAL is the most advanced.
        failed: For each master that provided no snapshot, the reason.
        unreachable: For each master that could not be queried, the reason.
        replay: How the WAL was replayed onto the base, unless etcd has opened the member's data or no WAL was used.
        unused: For each other base that was tried, why it was not used.
    """

    path: str
    metadata: BackupMetadata
    candidates: Sequence[SalvageCandidate]
    failed: Mapping[str, str]
    unreachable: Mapping[str, str]
    base: str
    loss: SalvageLoss
    replay: ReplayFacts | None = None
    unused: Mapping[str, str] = field(default_factory=dict)
    next_step: NextStep | None = None

    @override
    def lines(self) -> Lines:
        failed, saved = self.failed, self.metadata.snapshot
        lines = [
            ("saved", f"{self.path} ({format_size(saved.size_bytes)}), every page and its sha256 checked"),
            ("content", f"revision {saved.revision}, {pluralize(saved.live_keys, 'key')}, HashKV {saved.hash_kv}"),
        ]
        for candidate in self.candidates:
            failure = f"; {failed[candidate.host]}" if candidate.host in failed else ""
            lines.append((candidate.host, f"{candidate.description}{failure}"))
        candidate_hosts = {candidate.host for candidate in self.candidates}
        lines += [(host, reason) for host, reason in failed.items() if host not in candidate_hosts]
        lines += [("not used", f"{base}: {reason}") for base, reason in self.unused.items()]
        lines.append(("taken", self.base))
        if self.replay:
            lines += [("with the WAL", source) for source in self.replay.sources]
            lines += [("passed", check.detail) for check in self.replay.checks if check.has_passed]
            lines += unchecked_lines(self.replay)
        lines += [
            (host, f"not read, and it may have newer writes: {split_reason(host, reason)[1]}")
            for host, reason in self.unreachable.items()
        ]
        lines.append(("lost", self.loss.description))
        if self.next_step:
            lines.append(("next", self.render(self.next_step)))
        return tuple((label, printable(text)) for label, text in lines)

    def losses(self, left_out: Sequence[str]) -> tuple[str, ...]:
        """Say what a restore of the file loses. A master whose WAL was not read may have had later writes."""
        read = {candidate.host for candidate in self.candidates}
        unread = [host for host in (*left_out, *self.failed, *self.unreachable) if host not in read]
        if not unread or len(read) > len(unread):  # a majority has every confirmed write
            return (self.loss.description,)
        return self.loss.description, f"any write that only {join_names(unread)} had"

    @override
    def document(self) -> SalvageDocument:
        positions = tuple(
            WalPosition(
                host=candidate.host, term=candidate.end.term, index=candidate.end.index, written_s=candidate.written_s
            )
            for candidate in self.candidates
        )
        return SalvageDocument(
            replay=self.replay,
            may_be_missing="" if self.loss.entries == 0 else self.loss.description,
            base=self.base,
            lost=self.loss,
            unused=dict(self.unused),
            path=self.path,
            facts=self.metadata,
            failed=dict(self.failed),
            candidates=positions,
            silent=dict(self.unreachable),
        )


@dataclass(frozen=True)
class BackupList(Result):
    """The backups in a location. ``coverages`` says by file name how far the WAL continues a backup."""

    location: str
    backups: Sequence[StoredBackup]
    coverages: Mapping[str, WalCoverage] = field(default_factory=dict)
    other_backups: Sequence[StoredBackup] = ()
    skipped: Sequence[Skipped] = ()
    secrets: Sequence[ArchiveName] = ()

    @property
    def notable_skips(self) -> Sequence[Skipped]:
        return promising(self.skipped) if self.backups else self.skipped

    @override
    def document(self) -> BackupListDocument:
        newest_first = sorted(self.backups, key=lambda backup: backup.taken_at_s, reverse=True)
        entries = tuple(_backup_entry(backup, self.coverages.get(backup.file)) for backup in newest_first)
        return BackupListDocument(
            place=self.location,
            backups=entries,
            other_backups=tuple(_backup_entry(backup, None) for backup in self.other_backups),
            skipped={skip.name: skip.reason for skip in self.notable_skips},
            secrets_archives=tuple(archive.file for archive in self.secrets),
        )


@dataclass(frozen=True)
class ScheduleChange(Result):
    """A change to the schedule, as a diff of its files and in words.

    Attributes:
        plan: None if nothing changes.
        first_jobs: The jobs that each host is to run once, after the plan.
    """

    diffs: tuple[str, ...]
    plan: Plan | None = None
    restore_blockers: tuple[Finding, ...] = ()
    summary: Lines = ()
    upload_warning: str | None = None
    findings: tuple[Finding, ...] = ()
    first_jobs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def warnings(self) -> tuple[str, ...]:
        texts = [*restore_warnings(self.restore_blockers), self.upload_warning]
        for hosts, finding in group_findings(self.findings):
            texts.append(f"{hosts}: {finding.what}" if finding.host else finding.what)
        return tuple(f"warning: {text}" for text in texts if text)

    @override
    def document(self) -> ScheduleDocument:
        return ScheduleDocument(
            changes=self.diffs,
            restore_blockers=self.restore_blockers,
            upload_warning=self.upload_warning,
            warnings=self.findings,
        )


def _backup_entry(backup: StoredBackup, coverage: WalCoverage | None) -> ListedBackup:
    snapshot = backup.metadata.snapshot if isinstance(backup.metadata, BackupMetadata) else None
    return ListedBackup(
        name=backup.name,
        file=backup.file,
        taken_at_utc=format_utc(int(backup.taken_at_s)) if backup.taken_at_s else None,
        cluster=backup.metadata.cluster if backup.metadata else None,
        kubernetes_versions=backup.kubernetes_versions,
        revision=snapshot.revision if snapshot else None,
        keys=snapshot.live_keys if snapshot else None,
        hash_kv=snapshot.hash_kv if snapshot else None,
        size_bytes=backup.size_bytes,
        good=backup.good,
        checked=describe_backup_checks(backup),
        wal=coverage,
    )


def archive_lines(archive: StoredArchive) -> tuple[tuple[str, str], ...]:
    """Return labelled lines about the archive of the masters' secrets: its location, and the masters in it."""
    files = pluralize(sum(archive.files.values()), "file")
    lines = [("secrets", f"{archive.path} ({format_size(archive.size_bytes)}), {files} of {', '.join(archive.files)}")]
    return (*lines, *(("secrets missing", reason) for reason in group_reasons(archive.failed)))


def backup_rows(
    backups: Iterable[StoredBackup], coverages: Mapping[str, WalCoverage] | None = None
) -> tuple[tuple[str, ...], ...]:
    """Return the backups as table rows below a header, newest first. Without backups, return no rows at all.

    ``coverages`` says by file name how far the WAL continues a backup. If there are any, the table has a column `WAL`.
    """
    newest_first = sorted(backups, key=lambda backup: backup.taken_at_s, reverse=True)
    rows = [("TAKEN", "CLUSTER", "KUBERNETES", "REVISION", "KEYS", "SIZE", "CHECKED", "NAME"), *map(_row, newest_first)]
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
    return tuple(f"WAL: {text}" for text in texts or ("no archived WAL continues these backups",))


def _row(backup: StoredBackup) -> tuple[str, ...]:
    snapshot = backup.metadata.snapshot if isinstance(backup.metadata, BackupMetadata) else None
    return (
        format_utc(int(backup.taken_at_s)) if backup.taken_at_s else "?",
        printable(backup.metadata.cluster) if backup.metadata else "?",
        printable(",".join(backup.kubernetes_versions)) or "?",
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
