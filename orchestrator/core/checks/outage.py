"""Which findings call for a diagnosis."""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.core.model.finding import Finding

OUTAGE_CHECKS = ("quorum-missing", "split-cluster", "quorum-lost", "new-cluster", "member-down")
"""The checks that report an outage and leave its remedy to the diagnosis, starting with the most general."""


def needs_diagnosis(findings: Sequence[Finding]) -> bool:
    return any(finding.name in OUTAGE_CHECKS for finding in findings)
