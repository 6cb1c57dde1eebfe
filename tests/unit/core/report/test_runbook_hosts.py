"""The runbook's list of the hosts on which to open a shell."""

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.report.runbook.page import runbook_markdown
from tests.support import builders


@pytest.mark.parametrize(
    ("address", "key", "expected"),
    [
        ("10.0.0.1", "SHA256:k", "master-1 (10.0.0.1, host key SHA256:k)"),
        ("master-1", "SHA256:k", "master-1 (host key SHA256:k)"),
        ("master-1", "", "master-1"),
    ],
)
def test_address_is_shown_unless_it_repeats_the_name(address, key, expected):
    inventory = builders.inventory()
    first, *others = inventory.hosts
    inventory = inventory.model_copy(update={"hosts": (first.model_copy(update={"address": address}), *others)})
    plan = builders.plan(inventory).model_copy(update={"host_keys": {"master-1": key}})
    assert f"shell.\n\n- {expected}: `cd " in runbook_markdown(plan, read_templates(), "runbook.md")
