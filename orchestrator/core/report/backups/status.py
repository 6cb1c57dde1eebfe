"""The result of `backup status`. ``monitoring`` formats it for Nagios and Prometheus."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import override

from orchestrator.core.backups.rebuild_status import RebuildStatus
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.monitor.state import BackupState, BackupStatus
from orchestrator.core.monitor.verdict import BackupVerdict
from orchestrator.core.report.backups.documents import BackupProblem, BackupStatusDocument
from orchestrator.core.report.output import Lines, Suggesting, Summary
from orchestrator.core.text import ShellLine, format_duration, format_size, format_utc, printable
from orchestrator.errors import OrchestratorError, RefusedError


@dataclass(frozen=True)
class MonitorResult(Summary, Suggesting):
    """What both forms of `backup status` share. Their problems begin with the most severe."""

    def problem_lines(self, problems: Sequence[Problem]) -> Iterator[tuple[str, str]]:
        level = problems[0].level if problems else Level.OK
        commands = [self._command(problem) for problem in problems]
        first = next(filter(None, commands), None) if level else None
        for problem, command in reversed(list(zip(problems, commands, strict=True))):
            yield problem.level.name.lower() if problem.level else "note", describe_problem(problem)
            if command and command != first:
                yield "", ShellLine(command)
        yield "status", level.name
        if first:
            yield "next", first

    def problem_entries(self, problems: Sequence[Problem]) -> tuple[BackupProblem, ...]:
        return tuple(
            BackupProblem(
                level=problem.level.name.lower(),
                host=problem.host,
                what=printable(problem.what),
                next=self._command(problem),
            )
            for problem in problems
        )

    def _command(self, problem: Problem) -> str:
        return " && ".join(map(self.render, problem.steps))


@dataclass(frozen=True)
class ScheduleStatus(MonitorResult):
    state: BackupState
    verdict: BackupVerdict
    rebuild: RebuildStatus

    @property
    @override
    def error(self) -> OrchestratorError | None:
        """The lines have the cause and its command, so the error has no `next:` of its own."""
        if self.verdict.level is not Level.CRITICAL:
            return None
        return RefusedError(f"the backups are critical: {printable(describe_problem(self.verdict.problems[0]))}")

    @override
    def lines(self) -> Lines:
        lines = [*_master_lines(status) for status in self.state.statuses.values()]
        if lines or self.rebuild.secrets:
            lines.append(("rebuild", self.rebuild.summary))
        if self.verdict.latest:
            lines.append(("latest", self.verdict.latest))
        lines += self._time_lines()
        return (*lines, *self.problem_lines(self.verdict.problems))

    def _time_lines(self) -> Iterator[tuple[str, str]]:
        state = self.state
        if state.recoverable_until_s:
            yield "recoverable", f"to {format_utc(state.recoverable_until_s)}, if the masters' disks survive"
        if state.uploaded_until_s:
            ago = format_duration(max(0, int(state.now_s) - state.uploaded_until_s))
            yield "uploaded", f"to {format_utc(state.uploaded_until_s)}, {ago} ago; losing all masters loses the rest"
        elif state.uploads:
            yield "uploaded", "none of these backups is known to be uploaded"

    @override
    def document(self) -> BackupStatusDocument:
        return BackupStatusDocument(
            masters=tuple(self.state.statuses.values()),
            silent=dict(self.state.unread),
            rebuild=self.rebuild,
            verdict=self.verdict.level.name.lower(),
            latest=self.verdict.latest,
            recoverable_until_s=self.state.recoverable_until_s,
            uploaded_until_s=self.state.uploaded_until_s,
            problems=self.problem_entries(self.verdict.problems),
        )


def describe_problem(problem: Problem) -> str:
    return f"{problem.host}: {problem.what}" if problem.host else problem.what


def _master_lines(status: BackupStatus) -> Iterator[tuple[str, str]]:
    text = "no good backup"
    if status.age_s is not None:
        text = f"{status.name}, {format_duration(status.age_s)} old, {format_size(status.size_bytes)}"
    elif status.name:
        text = f"{status.name} is dated in the future"
    if status.took_s:
        text += f", took {format_duration(status.took_s)}"
    if status.verification and status.verification.age_s is None:
        text += "; not verified yet"
    elif status.verification:
        text += f"; last verified {format_duration(status.verification.age_s or 0)} ago"
    yield status.host, text
    if status.wal:
        yield f"{status.host} WAL", status.wal.summary
    if status.upload:
        yield f"{status.host} upload", status.upload.summary
