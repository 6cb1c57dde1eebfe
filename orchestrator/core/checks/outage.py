"""Decide which findings need a diagnosis."""

from collections.abc import Sequence

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked

OUTAGE_CHECKS = (Check.QUORUM_MISSING, Check.SPLIT_CLUSTER, Check.QUORUM_LOST, Check.NEW_CLUSTER, Check.MEMBER_DOWN)
"""The checks that report an outage and leave its remedy to the diagnosis, starting with the most general."""


def needs_diagnosis(findings: Sequence[Finding]) -> bool:
    return any(finding.name in OUTAGE_CHECKS for finding in findings)


def no_diagnosis_finding(reason: str) -> Finding:
    return unchecked(Check.DIAGNOSIS, "", f"the cause of the outage: {reason}", "")
