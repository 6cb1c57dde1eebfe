"""Findings, which are the results of preflight checks, and their constructors."""

from collections.abc import Iterable, Sequence
from copy import replace
from enum import StrEnum

from orchestrator.core.model.check_name import Check
from orchestrator.frozen import Frozen


class Severity(StrEnum):
    """How serious a finding is. Only BLOCK prevents a plan."""

    BLOCK = "block"
    WARN = "warn"
    INFO = "info"


class Finding(Frozen):
    """A problem or a note that a check reports.

    Attributes:
        name: The name of the check, as it is passed to `--override`.
        host: The affected host, or empty if the finding is not about a single host.
        what: The description of the problem.
        remedy: What the operator can do about the problem.
        can_override: Whether `--override` can turn this blocker into a warning.
        exit_code: The exit code that a blocker stands for. The default, 3, means that the command was refused.
        checked: Whether the check could run. If not, the finding is a warning that says so.
        hosts: The affected hosts. This is set instead of ``host`` if one cause affects several hosts.
        nodes: All the Nodes that the inventory lacks, of which ``what`` may name only some.
    """

    name: str  # not a `Check`: a stored plan may come from a release with other checks
    severity: Severity
    host: str = ""
    what: str
    remedy: str = ""
    can_override: bool = False
    exit_code: int = 3
    checked: bool = True
    hosts: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()


def block(name: Check, host: str, what: str, remedy: str, *, can_override: bool = False) -> Finding:
    """Return a finding that prevents a plan. With ``can_override``, `--override NAME` allows the plan anyway."""
    return Finding(name=name, severity=Severity.BLOCK, host=host, what=what, remedy=remedy, can_override=can_override)


def warn(name: Check, host: str, what: str, remedy: str) -> Finding:
    """Return a finding that is shown with the plan but does not prevent it."""
    return Finding(name=name, severity=Severity.WARN, host=host, what=what, remedy=remedy)


def unchecked(name: Check, host: str, what: str, remedy: str) -> Finding:
    """Return a warning that a check could not run. ``what`` says what is unknown and why."""
    return replace(warn(name, host, f"not checked: {what}", remedy), checked=False)


def on_hosts(finding: Finding, hosts: Sequence[str]) -> Finding:
    """Return a copy of the finding that applies to all of these hosts, for a cause that they share."""
    if len(hosts) == 1:
        return replace(finding, host=hosts[0])
    return replace(finding, hosts=tuple(hosts))


def apply_overrides(finding: Finding, overrides: frozenset[str]) -> Finding:
    """Return the finding as a warning if the operator has overridden it, and otherwise unchanged."""
    if Check.QUORUM_HEALTHY in overrides:  # this override also covers a cluster whose health is unknown
        overrides |= {Check.QUORUM_UNKNOWN}
    if finding.severity is Severity.BLOCK and finding.can_override and finding.name in overrides:
        remedy = remedy_without_override(finding)
        what = f"overridden: {finding.what}"
        return replace(finding, severity=Severity.WARN, what=what, remedy=remedy)
    return finding


def remedy_without_override(finding: Finding) -> str:
    """Return the remedy without the clauses that name the option, which a mere warning does not need."""
    clauses = finding.remedy.split("; ")
    return "; ".join(clause for clause in clauses if "--override" not in clause)


def sort_findings(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort by severity (blockers first), name and host. Equal findings of several hosts are not merged."""
    rank = {Severity.BLOCK: 0, Severity.WARN: 1, Severity.INFO: 2}
    return tuple(sorted(findings, key=lambda finding: (rank[finding.severity], finding.name, finding.host)))
