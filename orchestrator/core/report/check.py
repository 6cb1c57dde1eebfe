"""The result of `check`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from pydantic import Field

from orchestrator.core.checks import blockers
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.state import ServiceKind
from orchestrator.core.diagnosis.verdict import Remedy
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.cluster_state import StateEntry, state_json
from orchestrator.core.report.findings import findings_footer
from orchestrator.core.report.output import Suggesting
from orchestrator.errors import LoginError, OrchestratorError, RefusedError, UnreachableError
from orchestrator.frozen import Document

_IN_TABLE = ("quorum-healthy", "quorum-lost", "member-down", "client-port", "new-cluster", "split-cluster")
_OF_CERTIFICATES = ("certificate-expiry", "kubelet-down")
_IN_ERROR = ("no-answer", "slow-host")


@dataclass(frozen=True)
class CheckResult(Suggesting):
    findings: Sequence[Finding]
    hosts: Sequence[str]
    diagnosis: Diagnosis
    error: OrchestratorError | None = None

    @property
    def has_state(self) -> bool:
        """Whether any host was examined. If none was, the fault is more likely the laptop's."""
        silent = {finding.host for finding in self.findings if finding.name in (*_IN_ERROR, "worker-silent")}
        return not silent.issuperset(self.hosts)

    @property
    def further_findings(self) -> list[Finding]:
        """The findings that the table, the diagnosis and the error do not cover."""
        return [finding for finding in self.findings if not self._is_covered(finding)]

    def _is_covered(self, finding: Finding) -> bool:
        if finding.severity is Severity.BLOCK and finding.name in _OF_CERTIFICATES:  # the error names these
            services = self.diagnosis.state.services
            expired = {part.host for part in services if part.kind is ServiceKind.CERTIFICATES and part.fault}
            return isinstance(self.error, RefusedError) and expired.issuperset(finding.hosts or (finding.host,))
        if finding.severity is Severity.BLOCK:
            return finding.name in _IN_ERROR and isinstance(self.error, UnreachableError | LoginError)
        if finding.name in ("kubelet-down", "runtime-down"):
            is_in_table = any(member.host == finding.host for member in self.diagnosis.state.members)
            return is_in_table and finding.what.partition(":")[0] in self.diagnosis.text
        return finding.name in _IN_TABLE or finding.what.partition("; the log says")[0] in self.diagnosis.text

    @property
    def footer(self) -> str:
        """Counts the further findings. Hosts are called fine only in a cluster that is."""
        return findings_footer(self.further_findings, self.hosts if self.diagnosis.verdict.step is Remedy.NONE else ())

    def document(self) -> CheckDocument:
        diagnosis = self.diagnosis
        return CheckDocument(
            ok=not blockers(self.findings),
            hosts=tuple(self.hosts),
            findings=tuple(self.findings),
            state=state_json(diagnosis),
            diagnosis=diagnosis.text,
            next=self.render(diagnosis.next_step) if diagnosis.next_step else "",
            choices={condition: self.render(step) for condition, step in diagnosis.choices},
        )


class CheckDocument(Document):
    """The findings of the `check` command.

    Attributes:
        ok: Whether the findings are free of blockers.
        hosts: The hosts that were checked.
        diagnosis: The verdict in words.
    """

    kind: Literal["check"] = "check"
    ok: bool
    hosts: tuple[str, ...]
    findings: tuple[Finding, ...]
    diagnosis: str = ""
    next: str = Field("", description="The least destructive command that follows from the diagnosis.")
    choices: dict[str, str] = Field(default_factory=dict, description="Further commands, by their condition.")
    state: StateEntry | None = None
