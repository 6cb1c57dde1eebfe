"""Preflight checks, which compare the inventory, the hosts' facts and the snapshot before anything changes.

If a blocker has ``can_override``, the operator can turn it into a warning with `--override NAME`.
"""

from collections.abc import Iterable

from orchestrator.core.model.finding import Finding, Severity


def blockers(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    return tuple(finding for finding in findings if finding.severity is Severity.BLOCK)
