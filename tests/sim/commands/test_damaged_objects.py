"""etcd has no checksums for values. One damaged object that is copied into a good backup keeps the API down."""

import pytest

from orchestrator.core.text import format_utc
from orchestrator.errors import HaltedError
from tests.sim.commands.objects import DATABASE_BYTES
from tests.sim.commands.shop import unix_time
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES
from tests.unit.core.applications.objects import pvc, stored, volume


def add_volume(shop, name, size):
    kind, _, content = volume(name, name)
    content["metadata"]["creationTimestamp"] = format_utc(unix_time())
    content["spec"] |= {"capacity": {"storage": size}, "aNewerField": {"storage": "1Gh"}}
    shop.add((kind, name, content | {"apiVersion": "v1", "kind": kind}), pvc(name))


def add_node(shop, name, size):
    kind, _, content = stored("Node", name, status={"capacity": {"memory": size}})
    shop.add((kind, name, content | {"apiVersion": "v1", "kind": kind}), stored("CSINode", name))


@pytest.mark.parametrize("moment", ["before the plan", "before a saved plan", "after the plan", "with etcd down"])
@pytest.mark.parametrize(("kind", "label", "add"), [("PersistentVolume", "PV", add_volume), ("Node", "Node", add_node)])
def test_a_damaged_object_is_left_out_and_listed(kind, label, add, moment):
    def change(shop):
        add(shop, "intact", "1Gi")
        add(shop, "flipped", "1Gh")

    async def story(site):
        await site.back_up()
        if moment == "after the plan":
            site.events["stage"] = lambda: site.change_now(change)
        else:
            await site.change(change)
        if moment == "with etcd down":
            site.facts["database_bytes"] = DATABASE_BYTES
            site.stop_etcd()

        completed = await (site.apply(await site.save_plan()) if moment == "before a saved plan" else site.restore())

        assert completed.error is None
        assert site.store.live.read(kind, "intact")
        assert not site.store.live.read(kind, "flipped")
        assert not site.store.live.read("CSINode", "flipped")
        lines = (*completed.plan.protection.gaps, *completed.health.unprotected, *completed.health.unchecked)
        assert any(f"{label} flipped" in line and "damaged" in line for line in lines)

    simulate(story)


def test_if_an_informer_never_syncs_the_error_lists_what_was_carried_over():
    async def is_not_ready(world, host, call):
        call.print_line("the API server on port 6443 is not ready: [-]informer-sync failed: reason withheld")
        call.print_line("readyz check failed")
        return 1

    async def story(site):
        await site.back_up()
        await site.change(lambda shop: add_volume(shop, "early", "1Gi"))
        site.events["stage"] = lambda: site.change_now(lambda shop: add_volume(shop, "late", "1Gi"))
        site.events["api"] = lambda: site.patch.setitem(PROBES, "api/is_ready.sh", is_not_ready)

        with pytest.raises(HaltedError) as halt:
            await site.restore()

        assert "persistentvolumes, these came from the live data: early, late" in halt.value.message

    simulate(story)
