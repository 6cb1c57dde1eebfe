from itertools import product

import pytest

from orchestrator.core.cost.cloud import with_cloud_changes
from orchestrator.core.model.cost import ChangeKind, Changes, Cost, ResourceCost, ResourceCount
from orchestrator.core.report.plan.cost import cloud_lines
from tests.support import builders
from tests.unit.core.applications.objects import DELETING, store, stored

CLAIMS = "nodeclaims.karpenter.sh"
COMPARED = Cost(compared_with="master-1")


def service(kind="LoadBalancer", **metadata):
    return stored("Service", "shop/web", {"type": kind}, **metadata)


SERVICES = (
    ([], None),
    ([service("ClusterIP")], None),
    ([service("NodePort", uid="other")], None),
    ([service(**DELETING)], None),
    ([service()], "first"),
    ([service(labels={"edited": "yes"})], "first"),
    ([service(uid="other")], "second"),
)
"""Each state of a Service, and its load balancer."""


def lines(cost):
    return cloud_lines(builders.plan().model_copy(update={"cost": cost}))


def test_a_service_is_listed_only_if_its_load_balancer_changes():
    for (snapshot, old), (live, new) in product(SERVICES, repeat=2):
        cost = with_cloud_changes(COMPARED, store(snapshot), store(live))

        found = [change for row in cost.cloud for change in ChangeKind if row.changes(change).total]
        if old == new:
            assert found == []
        elif old and new:
            assert found == [ChangeKind.CHANGED]
        else:
            assert found == [ChangeKind.DELETED if old else ChangeKind.CREATED]
        assert len(lines(cost)) == len(found)


def test_machines_are_compared_with_the_objects_from_a_disk():
    same = [stored("Machine", "fleet/same"), stored("NodeClaim", "same")]
    snapshot = [stored("Machine", "fleet/edited"), stored("Machine", "fleet/gone"), stored("MachineCluster", "fleet/a")]
    live = [
        *(stored("NodeClaim", f"new-{number:02}") for number in range(25)),
        stored("Machine", "fleet/edited", {"version": "v2"}),
        stored("Machine", "fleet/new"),
        stored("MachineCluster", "fleet/a", {"paused": True}),
    ]

    claims, *machines = lines(with_cloud_changes(Cost(), store(same + snapshot), store(same + live)))

    assert claims.endswith("new-19 and 5 more")
    assert [line.rpartition("fleet/")[2] for line in machines] == ["new", "edited", "gone", "a"]


def test_the_keys_show_newer_node_claims_without_live_objects():
    row = ResourceCost(resource=CLAIMS, created=Changes(total=1, names=("spot-1",)))

    (line,) = lines(with_cloud_changes(COMPARED.model_copy(update={"resources": (row,)}), store([]), None))

    assert line.endswith("without a drain: spot-1")


@pytest.mark.parametrize(
    ("resource", "snapshot", "live", "unknown"),
    [
        ("pods", [service("ClusterIP")], None, ()),
        ("nodepools.karpenter.sh", [], None, (CLAIMS,)),
        ("services", [service()], None, ("services",)),
        ("services", [], [("Service", "shop/web", b"k8s:enc:kms:v2:")], ("services",)),
    ],
)
def test_what_was_not_read_is_unknown(resource, snapshot, live, unknown):
    counted = Cost(counts=(ResourceCount(resource=resource, snapshot=1, live=None),))

    cost = with_cloud_changes(counted, store(snapshot), live and store(live))

    assert cost.cloud_unknown == unknown
    assert [line.partition(":")[0] for line in lines(cost)] == ["unknown"] * len(unknown)
