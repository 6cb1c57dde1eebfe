"""An error that several hosts share is shown once."""

from orchestrator.core.checks.hosts import unreachable_host_findings
from orchestrator.core.report.findings import group_findings
from orchestrator.core.text import group_reasons
from tests.support import builders


def test_errors_are_grouped_by_cause_and_keep_their_addresses() -> None:
    reasons = {
        "m2": "m2 ([::2]:22): no key",
        "m1": "m1 (10.0.0.1:22): no key",
        "m3": "m30 (10.0.0.30:22): refused",  # a bastion
        "m4": "no response: m4 (10.0.0.4:22): no route",
    }
    assert group_reasons(reasons) == [
        "m1 (10.0.0.1:22), m2 ([::2]:22): no key",
        "m3: m30 (10.0.0.30:22): refused",
        "m4 (10.0.0.4:22): no response: no route",
    ]


def test_findings_with_one_cause_are_shown_once_for_each_role() -> None:
    inventory = builders.inventory(workers=4)
    errors = {host.name: f"{host.name} ({host.address}:22): no key" for host in inventory.hosts}
    shown = group_findings(unreachable_host_findings(inventory, errors))
    assert [finding.name for _, finding in shown] == ["no-answer", "worker-silent"]
