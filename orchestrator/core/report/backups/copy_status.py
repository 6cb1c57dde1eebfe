"""The result of `backup status LOCATION`."""

from dataclasses import dataclass
from typing import override

from orchestrator.core.backups.archive_choice import describe_archives
from orchestrator.core.backups.wal_archive import WalGap, WalWindow, describe_window, merge_coverages
from orchestrator.core.monitor.copy import BackupCopy
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.report.backups.documents import CopyStatusDocument
from orchestrator.core.report.backups.status import MonitorResult, describe_problem
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.text import format_duration, format_size, format_utc, printable
from orchestrator.errors import OrchestratorError, RefusedError


@dataclass(frozen=True)
class CopyStatus(MonitorResult):
    """``copy`` is None if there is no backup to restore. The first of the ``problems`` then says why."""

    place: str
    now_s: int
    copy: BackupCopy | None
    problems: tuple[Problem, ...]

    @property
    def level(self) -> Level:
        return self.problems[0].level if self.problems else Level.OK

    @property
    def cluster(self) -> str | None:
        return self.copy.latest.metadata.cluster if self.copy and self.copy.latest.metadata else None

    @property
    def wal(self) -> tuple[tuple[WalWindow, ...], tuple[WalGap, ...]]:
        return merge_coverages(self.copy.coverages.values() if self.copy else ())

    @property
    @override
    def error(self) -> OrchestratorError | None:
        if self.level < Level.UNKNOWN:
            return None
        cause = printable(describe_problem(self.problems[0]))
        return RefusedError(f"the copy's status is {self.level.name.lower()}: {cause}")

    @override
    def lines(self) -> Lines:
        lines = [("copy", self.place)]
        if copy := self.copy:
            size = format_size(copy.latest.size_bytes)
            lines.append(("latest", f"{copy.latest.file}, {format_duration(copy.age_s)} old, {size}"))
            lines += labelled("WAL", [describe_window(window) for window in self.wal[0]] or ["none"])
            lines.append(("secrets", describe_archives(copy.secrets)))
            if copy.until_s:
                ago = format_duration(max(0, self.now_s - copy.until_s))
                lines.append(("recoverable", f"to {format_utc(copy.until_s)}, {ago} ago (no file was opened)"))
        return (*lines, *self.problem_lines(self.problems))

    @override
    def document(self) -> CopyStatusDocument:
        windows, gaps = self.wal
        copy = self.copy
        return CopyStatusDocument(
            place=self.place,
            cluster=self.cluster,
            latest=copy.latest.file if copy else None,
            age_s=copy.age_s if copy else None,
            recoverable_until_s=copy.until_s if copy else None,
            windows=windows,
            gaps=gaps,
            secrets_archives=tuple(archive.file for archive in copy.secrets) if copy else (),
            verdict=self.level.name.lower(),
            problems=self.problem_entries(self.problems),
        )
