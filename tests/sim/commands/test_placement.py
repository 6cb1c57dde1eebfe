"""Nodes and pods keep changing after the plan: during its confirmation, its staging, or until it is applied."""

import asyncio
from base64 import b64decode

import pytest

from tests.sim.commands.shop import AWAY, DISK, HOME, Shop, ready_status
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES
from tests.unit.core.applications.objects import stored, workload

SECRET = "a value that no plan may store"


def join(shop, name="worker-3"):
    shop.add(stored("Node", name, annotations={"note": SECRET}), stored("CSINode", name))


def move_and_join(shop):
    shop.move_disk()
    join(shop)


def keep_writing(shop):
    """Patroni updates its pod's annotation every ten seconds, and the autoscaler taints and removes Nodes."""
    shop.annotations = {"status": "later"}
    shop.others.clear()


def placed(objects):
    pod = objects.read("Pod", "shop/files-0")
    return pod["spec"]["nodeName"], "deletionTimestamp" in pod["metadata"]


def test_another_laptop_resumes_the_staging_although_the_kept_objects_have_changed():
    async def story(site):
        await site.back_up()
        await site.change(move_and_join)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        await site.change(keep_writing)
        await asyncio.sleep(120)

        result = await site.resume()

        assert result.error is None
        assert placed(site.store.received) == (AWAY, False)
        assert site.store.received.read("CSINode", "worker-3")
        assert SECRET.encode() not in result.plan.text

    simulate(story)


@pytest.mark.parametrize(
    ("target", "image", "is_terminating"), [(HOME, "app:1", False), ("unlisted", "app:1", False), (HOME, "app:2", True)]
)
def test_a_kept_pod_that_moves_again_is_replaced_by_its_successor(target, image, is_terminating):
    def move_again(shop):
        shop.cloud.nodes.append("unlisted")
        shop.image = image
        shop.cloud.start(DISK, target)

    async def story(site):
        await site.back_up()
        await site.change(Shop.move_disk)
        site.events["confirmation"] = lambda: site.change_now(move_again)
        site.events["api"] = lambda: site.notes.append(placed(site.store.live))

        result = await site.restore()

        assert placed(site.store.received) == (AWAY, False)
        assert (target, is_terminating) in site.notes
        assert site.store.live.attached_nodes == [target]
        assert not result.health.unchecked
        assert any(text.startswith("pods ") for text in result.health.later_writes)
        assert any(f"recorded as attached to {target}" in text for text in result.health.later_writes)

    simulate(story)


def test_a_pod_that_moves_to_an_unlisted_node_after_the_plan_terminates_before_it_is_recreated():
    def move(shop):
        shop.cloud.nodes.append("unlisted")
        shop.cloud.start(DISK, "unlisted")

    async def story(site):
        await site.back_up()
        site.events["confirmation"] = lambda: site.change_now(move)

        await site.restore()

        assert placed(site.store.live) == ("unlisted", True)

    simulate(story)


def replica(suffix, status):
    spec = {"nodeName": "unlisted", "serviceAccountName": "web"}
    return stored("Pod", f"shop/web-1-{suffix}", spec, status, owner="ReplicaSet web-1")


def add_deployment(shop):
    shop.add(stored("Node", "unlisted", {}, {"allocatable": {"pods": "110"}}), stored("ServiceAccount", "shop/web"))
    shop.add(workload("Deployment", "web"), stored("ReplicaSet", "shop/web-1", owner="Deployment web"))


@pytest.mark.parametrize(("page_s", "broken_pod", "unread"), [(3, None, 0), (4, None, 6), (11, None, 16), (1, 5, 2)])
def test_the_plan_counts_the_moved_pods_that_it_could_not_read(page_s, broken_pod, unread):
    """Eight pages: the first is read alone, and the others four at a time."""

    def place(shop, letter):
        shop.others.clear()
        add_deployment(shop)
        shop.add(*(replica(f"{letter}{number:04}", ready_status(1000)) for number in range(16)))

    async def story(site):
        read_values = PROBES["observe/live_values.sh"]

        async def read_slowly(world, host, call):
            keys = b"".join(map(b64decode, call.args)).decode()
            if "web-1-c" in keys:
                await asyncio.sleep(page_s)
            if broken_pod and f"web-1-c{broken_pod:04}" in keys:
                return 1
            return await read_values(world, host, call)

        site.patch.setitem(PROBES, "observe/live_values.sh", read_slowly)
        site.patch.setattr("orchestrator.app.restore.live_state.VALUES_PER_PAGE", 2)
        await site.change(lambda shop: place(shop, "b"))
        await site.back_up()
        await site.change(lambda shop: place(shop, "c"))

        plan = (await site.restore()).plan

        assert len(plan.placement.kept_pods) == 16 - unread
        lines = [line for line in plan.applications.unknown if "newer pods" in line]
        expected = f"{unread} newer pods could not be read in time, and will restart even if only moved"
        assert lines == ([expected] if unread else [])

    simulate(story)


def test_the_successor_of_an_evicted_pod_is_read_and_stays():
    def deploy(shop):
        add_deployment(shop)
        shop.add(replica("bbbbb", ready_status(1000)))

    def evict(shop):
        shop.add(replica("bbbbb", {"phase": "Failed"}), replica("ccccc", ready_status(2000)))

    async def story(site):
        await site.change(deploy)
        await site.back_up()
        await site.change(evict)

        await site.restore()

        assert site.store.received.read("Pod", "shop/web-1-ccccc")
        assert not site.store.received.read("Pod", "shop/web-1-bbbbb")

    simulate(story)


def test_a_saved_plan_is_applied_with_the_nodes_of_that_time():
    async def story(site):
        await site.back_up()
        await site.change(move_and_join)
        plan = await site.save_plan()
        await site.change(keep_writing)
        await site.change(lambda shop: join(shop, "worker-4"))

        result = await site.apply(plan)

        assert result.error is None
        assert [one["metadata"]["name"] for one in site.store.live.read_all("CSINode")] == ["worker-4"]
        assert site.store.live.read("Node", "worker-4")
        assert not site.store.live.read("Node", "worker-3")

    simulate(story)


def test_a_listed_worker_that_is_replaced_after_the_plan_loses_its_cidr_to_its_heir():
    def replace_node(shop):
        shop.others = [stored("Node", "heir", {"podCIDR": "r1"})]

    async def story(site):
        site.shop.add(stored("Node", "worker-3", {"podCIDR": "r1"}, {"phase": "Running"}))
        await site.back_up()
        plan = await site.save_plan()
        await site.change(replace_node)
        site.silent.add("worker-3")

        await site.apply(plan)

        assert site.store.live.read("Node", "heir")["spec"] == {"podCIDR": "r1"}
        assert site.store.live.read("Node", "worker-3")["spec"] == {}
        assert site.store.live.read("Node", "worker-3")["status"].keys() == {"conditions"}

    simulate(story, workers=3)


def test_newer_nodes_are_kept_although_the_later_pods_are_not_recorded():
    async def story(site):
        await site.back_up()
        await site.change(join)
        plan = await site.save_plan()

        def cut_record():
            for host in site.world.hosts.values():
                for path in host.disk.files_under(site.world.inventory.masters[0].paths.state):
                    if path.endswith("/replaced"):
                        host.disk.write(path, b"")

        site.events["start"] = cut_record

        result = await site.apply(plan)

        assert site.store.live.read("Node", "worker-3")
        assert any("not all pods" in text for text in result.health.unchecked)

    simulate(story)


def test_a_node_that_leaves_after_the_plan_is_vacated_and_its_cidr_goes_to_its_heir():
    def replace_node(shop):
        shop.others = [stored("Node", "heir", {"podCIDR": "r1"})]

    async def story(site):
        site.shop.add(stored("Node", "leaving", {"podCIDR": "r1"}, {"phase": "Running"}))
        await site.back_up()
        site.events["confirmation"] = lambda: site.change_now(replace_node)

        await site.restore()

        assert site.store.live.read("Node", "heir")["spec"] == {"podCIDR": "r1"}
        assert site.store.live.read("Node", "leaving")["spec"] == {}
        assert site.store.live.read("Node", "leaving")["status"].keys() == {"conditions"}

    simulate(story)
