"""When a restore releases the controllers' Leases. `test_undo` has the cases of abort and rollback."""

import pytest

from orchestrator.core.hosts.etcd_tools import parse_tools
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import leave_out
from tests.support.builders import altered, inventory, masters, plan, snapshot_facts

FACTS = {name: altered(facts, tools=parse_tools("host 3.5.21 /usr/bin/etcdutl")) for name, facts in masters().items()}


def releases(planned):
    return [step.act.values for step in planned.phase(PhaseName.API).steps if step.name == StepName.API_LEASES]


@pytest.mark.parametrize("strategy", ["aided", "manual"])
def test_any_master_may_release_what_the_snapshot_contains(strategy):
    planned = plan(views=FACTS, strategy=strategy)
    found = [(values["holders"], int(values["revision"])) for values in releases(planned)]
    assert found == [("master-1 master-2 master-3", planned.restored.revision)] * 3


def test_nothing_is_released_without_a_master():
    assert releases(plan(inventory().leave_out(["master-3"]), FACTS, strategy="manual")) == []
    assert releases(leave_out(plan(), ["master-3"])) == []


def test_nothing_is_released_if_the_snapshot_knows_another_api_server():
    snapshot = snapshot_facts().model_copy(update={"api_servers": ("10.20.9.9",)})
    assert releases(plan(snapshot=snapshot)) == []
