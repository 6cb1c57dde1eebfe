"""The result of a `backup schedule` that has installed new jobs, and has run them once."""

from copy import replace
from dataclasses import dataclass
from typing import override

from orchestrator.core.backups.first_jobs import JobResult
from orchestrator.core.report.documents import ResultDocument
from orchestrator.core.report.output import Lines, Suggesting, Summary
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import join_names
from orchestrator.errors import OrchestratorError, UnverifiedError, suggest_command


@dataclass(frozen=True)
class FirstRun(Summary, Suggesting):
    """``postponed`` are the hosts whose jobs were not run, because of the state of etcd."""

    installation: CompletedRun
    jobs: tuple[JobResult, ...]
    postponed: tuple[str, ...] = ()

    @property
    @override
    def error(self) -> OrchestratorError | None:
        failed = [f"{job.job} on {job.host}" for job in self.jobs if not job.is_good]
        if not failed:
            return self.installation.error
        message = f"the schedule is installed, but its first run has failed: {', '.join(failed)}"
        return UnverifiedError(message, suggest_command("backup status"))

    @override
    def lines(self) -> Lines:
        lines = [("result", self.installation.verdict)]
        lines += [(f"{job.host} {job.job}", job.what) for job in self.jobs]
        if self.postponed:
            hosts = join_names(self.postponed)
            lines.append(("not run", f"the jobs of {hosts} wait for their timers, because etcd is down or empty"))
        if self.installation.report:
            lines.append(("report", self.installation.report))
        if not self.error:
            lines.append(("next", self.render(suggest_command("check" if self.postponed else "backup status"))))
        return tuple(lines)

    @override
    def document(self) -> ResultDocument:
        return replace(replace(self.installation, render=self.render).document(), jobs=self.jobs)
