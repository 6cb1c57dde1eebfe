"""The plan's losses describe the edited copy, and what controllers will do in the cloud."""

from orchestrator.core.applications.rollback import may_have_stateful_data
from orchestrator.core.model.cost import ChangeKind
from orchestrator.core.report.plan.losses import durable_resources
from orchestrator.core.report.plan.summary import summary_lines
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import pvc, stored, volume


def grow(shop):
    shop.move_disk()
    for number in range(25):  # more than a row has names for
        shop.add(stored("Node", f"new-{number}"), stored("CSINode", f"new-{number}"))
    shop.add(volume("pv-new", "new"), pvc("new"), stored("NodeClaim", "spot-1"))
    shop.add(stored("Service", "shop/web", {"type": "LoadBalancer"}), stored("Service", "shop/inner", {}))


def lost(plan, change):
    return {row.resource for row in durable_resources(plan.cost) if row.changes(change).total}


def test_what_the_copy_keeps_or_corrects_is_not_lost():
    async def story(site):
        await site.back_up()
        await site.change(grow)
        await site.restore()
        return site.shown_plan

    plan = simulate(story)

    deleted = {"nodeclaims.karpenter.sh", "persistentvolumeclaims", "services"}
    assert lost(plan, ChangeKind.CREATED) == deleted
    assert "pods" not in lost(plan, ChangeKind.CHANGED)
    assert not lost(plan, ChangeKind.DELETED)
    assert "pv-new" in {each.name for each in plan.volumes}
    assert may_have_stateful_data(plan)
    texts = [text for _, text in summary_lines(plan)]
    assert "Karpenter will terminate the machines of newer NodeClaims, without a drain: spot-1" in texts
    assert "Services will lose their newer load balancer, which is orphaned or deleted: shop/web" in texts


def test_the_nodes_that_a_saved_plan_adds_later_are_not_lost():
    async def story(site):
        await site.back_up()
        await site.change(grow)
        return await site.save_plan()

    assert lost(simulate(story), ChangeKind.CREATED).isdisjoint({"nodes", "csinodes", "volumeattachments"})
