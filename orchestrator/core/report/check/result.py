"""The result of `check`."""

from collections.abc import Sequence
from copy import replace
from dataclasses import dataclass
from typing import Literal, override

from pydantic import Field

from orchestrator.core.checks import blockers
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.findings import told_findings
from orchestrator.core.diagnosis.state import Data, Indication, ServiceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy, is_healthy
from orchestrator.core.diagnosis.wording import causes_in_files, told_causes
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.check.cluster_state import StateEntry, state_json
from orchestrator.core.report.findings import findings_footer
from orchestrator.core.report.output import Suggesting
from orchestrator.errors import LoginError, OrchestratorError, RefusedError, UnreachableError
from orchestrator.frozen import Document, Frozen

_IN_TABLE = (
    Check.QUORUM_HEALTHY,
    Check.QUORUM_LOST,
    Check.MEMBER_DOWN,
    Check.CLIENT_PORT,
    Check.NEW_CLUSTER,
    Check.SPLIT_CLUSTER,
)
_IN_ERROR = (Check.NO_ANSWER, Check.SLOW_HOST)
_OF_TWO_CLUSTERS = (Check.CLIENT_CA, Check.SERVICE_ACCOUNT_KEYS, Check.SETTINGS_DIFFER)
"""A reinstalled master fails these checks. Their remedy, to copy files, would contradict the verdict."""
_OF_LOST_FILES = (
    Check.API_DOWN,
    Check.API_LOGIN,
    Check.API_READS,
    Check.CERTIFICATE_UNREAD,
    Check.CERTIFICATES,
    Check.CONTROLLER_DOWN,
    Check.ETCD_DOWN,
    Check.MANIFEST,
    Check.MEMBER_REFUSES,
    Check.MISSING_FILE,
    Check.PEER_PORT,
    Check.POD_NOT_READY,
    Check.STATIC_POD_MISSING,
    *_OF_TWO_CLUSTERS,
)
"""The checks that a host fails because of files that the diagnosis has named."""
_ONLY_FOR_A_RESTORE = (
    Check.BLIND_PODS,
    Check.CLUSTER_API,
    Check.ETCD_AUTH,
    Check.ETCD_OVERRIDES,
    Check.IMAGE_GC,
    Check.LEARNER,
    Check.MISSING_IMAGE,
    Check.NO_BUMP,
    Check.OLD_API_SERVER,
    Check.OLD_HOST,
    Check.OLD_MEMBERS,
    Check.OTHER_CLIENTS,
    Check.SECOND_ETCD,
    Check.SELINUX,
    Check.SUDO_LOG,
    Check.UNKNOWN_API_SERVER,
)
"""The checks whose warnings are irrelevant to a cluster that is left running."""


def is_restore_in_view(diagnosis: Diagnosis) -> bool:
    """Return whether the verdict leads to a restore, or the operator has asked about one."""
    verdict = diagnosis.verdict.if_lost or diagnosis.verdict
    if verdict.step is Question.WHICH_NEW_MACHINE and not diagnosis.state.has_quorum:
        return True
    return verdict.chooses_data or diagnosis.state.named is not None


def blocker_error(diagnosis: Diagnosis) -> RefusedError | None:
    """List the blockers, in words that agree with the verdict. The findings describe them."""
    names = ", ".join(dict.fromkeys(finding.name for finding in diagnosis.state.blockers))
    if not names:
        return None
    if is_restore_in_view(diagnosis):
        message = f"{names}: a restore is blocked"
    elif diagnosis.verdict.step in (Remedy.NONE, Question.DOES_THE_REST_WORK):
        message = f"{names}: no restore is needed now, but a later one would be blocked"
    else:
        message = f"{names}: the cluster is not healthy; follow the diagnosis first"
    return RefusedError(message, diagnosis.next_step)


def health_error(diagnosis: Diagnosis) -> RefusedError | None:
    """Return the error of `--require-healthy`."""
    if is_healthy(diagnosis.state):
        return None
    if diagnosis.verdict.step is Question.DOES_THE_REST_WORK:
        return RefusedError("the cluster is not confirmed to be healthy")
    return RefusedError("the cluster is not healthy", diagnosis.next_step)


@dataclass(frozen=True)
class CheckResult(Suggesting):
    findings: Sequence[Finding]
    hosts: Sequence[str]
    diagnosis: Diagnosis
    error: OrchestratorError | None = None

    @property
    def has_state(self) -> bool:
        """Whether any host was examined. If none was, the fault is more likely the laptop's."""
        silent = {finding.host for finding in self.findings if finding.name in (*_IN_ERROR, Check.WORKER_SILENT)}
        return not silent.issuperset(self.hosts)

    @property
    def further_findings(self) -> list[Finding]:
        """The findings that the table, the diagnosis and the error do not cover."""
        told = set(told_findings(self.diagnosis))
        untold = [finding for finding in self.findings if finding not in told]
        return [self._in_one_voice(finding) for finding in untold if not self._is_needless(finding)]

    def _in_one_voice(self, finding: Finding) -> Finding:
        """Drop the remedy, which is worded for a working cluster, unless the verdict refers to this finding."""
        verdict = self.diagnosis.verdict
        if verdict.step in (Remedy.NONE, Question.DOES_THE_REST_WORK) or not self.has_state:
            return finding
        if finding in verdict.blockers or any(finding == suspect.finding for suspect in verdict.suspects):
            return finding
        if finding.name == Check.SELINUX:  # it may be the unknown cause
            return finding
        return replace(finding, remedy="", can_override=False)

    def _is_needless(self, finding: Finding) -> bool:
        is_blocker = finding.severity is Severity.BLOCK
        if finding.name in _IN_ERROR:
            return is_blocker and isinstance(self.error, UnreachableError | LoginError)
        if finding.name in _OF_LOST_FILES and self._follows_from_files(finding):
            return True
        if finding.name in _OF_TWO_CLUSTERS and self._is_to_be_reset(finding.host):
            return True
        if is_blocker:
            is_of_certificates = finding.name in (Check.CERTIFICATE_EXPIRY, Check.KUBELET_DOWN)
            return is_of_certificates and self._is_told(ServiceKind.CERTIFICATES, finding)
        if finding.name in (Check.KUBELET_DOWN, Check.RUNTIME_DOWN):
            return self._is_told(ServiceKind.KUBELET, finding)
        if finding.name == Check.STATIC_POD_MISSING:
            return any(member.is_empty and member.host == finding.host for member in self.diagnosis.state.members)
        if finding.name == Check.CONTROLLER_DOWN:  # a full etcd keeps them from renewing their leases
            return self.diagnosis.verdict.step is Remedy.FREE_SPACE
        if finding.name == Check.SELINUX and any(member.fault for member in self.diagnosis.state.members):
            return False
        if finding.name in _ONLY_FOR_A_RESTORE:
            return not is_restore_in_view(self.diagnosis)
        return finding.name in _IN_TABLE

    def _follows_from_files(self, finding: Finding) -> bool:
        hosts = causes_in_files(self.diagnosis.state, self.diagnosis.verdict)
        if finding.name == Check.SETTINGS_DIFFER:  # it may be reported on the master that still has the file
            return bool(hosts)
        return all(host in hosts for host in finding.hosts or (finding.host,))

    def _is_to_be_reset(self, host: str) -> bool:
        verdict = self.diagnosis.verdict
        foreign = [member.host for member in self.diagnosis.state.members if member.data is Data.FOREIGN]
        return verdict.step is Remedy.REPAIR and host in set(verdict.hosts).intersection(foreign)

    def _is_told(self, kind: ServiceKind, finding: Finding) -> bool:
        """Return whether the diagnosis says what is wrong with this service on all of the finding's hosts."""
        state = self.diagnosis.state
        faults = {service.host: service.fault for service in state.services if service.kind is kind}
        if kind is ServiceKind.KUBELET:  # where it keeps etcd from starting, the member has its fault
            faults |= {member.host: member.fault for member in state.members if member.is_stopped}
        hosts = set()
        for group in told_causes(state, self.diagnosis.verdict):
            hosts |= {host for host, cause in group.items() if cause == faults.get(host)}
        return not state.open_run and hosts.issuperset(finding.hosts or (finding.host,))

    @property
    def footer(self) -> str:
        """Counts all blockers and the remaining findings. Hosts are reported as fine only if the cluster is healthy."""
        others = [finding for finding in self.further_findings if finding.severity is not Severity.BLOCK]
        counted = (*blockers(self.findings), *others)
        return findings_footer(counted, self.hosts if self.diagnosis.verdict.step is Remedy.NONE else ())

    @override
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
            healthy=is_healthy(diagnosis.state),
            evidence=tuple(map(self._evidence_entry, diagnosis.evidence)),
        )

    def _evidence_entry(self, evidence: Indication) -> EvidenceEntry:
        undo = self.diagnosis.undo(evidence)
        return EvidenceEntry(what=evidence.what, undo=self.render(undo) if undo else "")


class EvidenceEntry(Frozen):
    """Something that differs or has changed, with the command that reverts it, if one is known."""

    what: str
    undo: str


class CheckDocument(Document):
    """The findings of the `check` command.

    Attributes:
        ok: Whether the findings are free of blockers.
        hosts: The hosts that were checked.
        diagnosis: The verdict in words.
        healthy: Whether the cluster meets `--require-healthy`.
        evidence: What may explain a fault whose cause is not confirmed, most relevant first.
    """

    kind: Literal["check"] = "check"
    ok: bool
    hosts: tuple[str, ...]
    findings: tuple[Finding, ...]
    diagnosis: str = ""
    next: str = Field(default="", description="The least destructive command that follows from the diagnosis.")
    choices: dict[str, str] = Field(default_factory=dict, description="Further commands, by their condition.")
    state: StateEntry | None = None
    healthy: bool = False
    evidence: tuple[EvidenceEntry, ...] = ()
