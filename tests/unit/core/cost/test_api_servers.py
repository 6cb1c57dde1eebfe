"""Which API servers a plan calls removed."""

import pytest

from orchestrator.core.cost.api_servers import without_staying_api_servers
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.cost import Changes, Cost, ResourceCost
from orchestrator.core.report.plan.cost import cost_warnings
from tests.support import builders

BEHIND_NAT = StaticPod("api.yaml", ControlPlaneComponent.API_SERVER, flags=(("advertise-address", "192.0.2.2"),))


def notes(expired, role=Role.MASTER):
    """master-1 has a second network, master-2 is behind NAT, and master-3 has ``role``."""
    facts = builders.masters()
    facts["master-1"] = builders.altered(facts["master-1"], own_addresses=frozenset({"172.16.0.1"}))
    facts["master-2"] = builders.altered(facts["master-2"], pods=(BEHIND_NAT,))
    first, second, third = builders.inventory(workers=0).hosts
    hosts = (first, second, third.model_copy(update={"role": role}))
    inventory = builders.inventory().model_copy(update={"hosts": hosts})

    leases = ResourceCost(resource="masterleases", deleted=Changes(total=len(expired), names=expired))
    cost = without_staying_api_servers(Cost(resources=(leases,)), inventory, facts)
    return [text for _, text in cost_warnings(builders.plan().model_copy(update={"cost": cost}))]


@pytest.mark.parametrize("role", [Role.MASTER, Role.API])
def test_api_server_that_is_only_down_is_not_called_removed(role):
    assert notes(("10.20.0.13", "172.16.0.1", "192.0.2.2"), role) == []


def test_former_and_excluded_masters_are_named():
    (note,) = notes(("10.20.0.11", "10.20.0.13", "10.20.0.99"), Role.LEFT_OUT)
    assert note.startswith("removed API servers")
    assert note.endswith(": 10.20.0.13, 10.20.0.99")
