"""`init` names the choices that it has written to the inventory."""

from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.draft import Draft, DraftHost, render_draft
from orchestrator.core.inventory.values import parse_login
from orchestrator.core.report.init_result import InitResult


def test_workers_of_kublr_are_not_rebooted() -> None:
    draft = Draft(
        cluster="prod",
        distribution="kublr",
        login=parse_login("root@m1"),
        key="",
        masters=(DraftHost("m1", "10.0.0.1"),),
    )
    choices = [text for label, text in InitResult("prod.yml", draft, {}, ()).lines() if label == "chose"]
    assert choices[1].startswith("`restart: services`: a restore restarts kubelet")
    assert "restart: services " in render_draft(draft, read_templates())
