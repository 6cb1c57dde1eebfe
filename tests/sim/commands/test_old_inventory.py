"""The inventory lists a worker that has left, or whose address leads to another machine."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.app.session import old_workers
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.runs.choices import absent_hosts
from orchestrator.distros import KUBLR
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import stored

OLD = "worker-3"
PAST, PRESENT, OTHER = (CertificateAuthority.new("kubernetes").pem.decode().strip() for _ in range(3))


def run(story, *, is_node=True):
    async def with_backup(site):
        site.patch.setattr(old_workers, "read_present_authorities", AsyncMock(return_value=PRESENT))
        kind, name, content = stored("ConfigMap", "kube-system/kube-root-ca.crt")
        site.shop.add((kind, name, {**content, "apiVersion": "v1", "kind": kind, "data": {"ca.crt": PAST}}))
        if is_node:
            site.shop.add(node(OLD))
        await site.back_up()
        await story(site)

    simulate(with_backup, workers=3)


def node(name, address=""):
    kind, name, content = stored("Node", name, status={"addresses": [{"type": "InternalIP", "address": address}]})
    return kind, name, {**content, "apiVersion": "v1", "kind": kind}


async def scale_in(site):
    site.silent.add(OLD)
    await site.change(lambda shop: shop.others.pop())


def findings(plan):
    return {(finding.name, finding.host): finding.what for finding in plan.findings}


def assert_skipped(result):
    assert result.error is None
    assert result.result.restarted_hosts >= {"worker-1", "worker-2"}
    assert OLD not in result.result.restarted_hosts
    assert [host.name for host in result.plan.inventory.passed_over] == [OLD]
    assert not absent_hosts(result.plan)


def test_a_worker_that_has_left_is_skipped_by_every_later_command():
    async def story(site):
        await scale_in(site)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        assert ("worker-skipped", OLD) in findings(site.shown_plan)
        assert ("worker-silent", OLD) not in findings(site.shown_plan)
        assert OLD not in site.shown_plan.applications.silent_nodes
        await asyncio.sleep(120)

        assert_skipped(await site.resume())
        assert not any("planning their restart again" in note for note in site.notes)
        assert_skipped(await site.undo())
        assert_skipped(await site.restart_workers())

    run(story)


@pytest.mark.parametrize("has_node_addresses", [True, False])
def test_a_worker_that_left_before_the_backup_is_skipped_only_if_its_address_shows_that(has_node_addresses):
    async def story(site):
        address = site.world.inventory.host("worker-1").address if has_node_addresses else "192.0.2.1"
        await site.change(lambda shop: shop.add(node("worker-1", address), node("worker-2", "10.20.0.22")))
        site.silent.add(OLD)
        site.events["workers"] = site.silent.clear

        result = await site.restore()

        assert (OLD in result.result.restarted_hosts) is not has_node_addresses
        assert result.error is None

    run(story, is_node=False)


@pytest.mark.parametrize("is_running", [True, False])
def test_a_node_that_is_deleted_during_the_confirmation_is_skipped_unless_its_host_responds(is_running):
    async def story(site):
        def delete_node():
            site.change_now(lambda shop: shop.others.pop())
            site.world.hosts[OLD].is_reachable = is_running

        site.events["confirmation"] = delete_node

        result = await site.restore()

        if is_running:
            assert OLD in result.result.restarted_hosts
        else:
            assert_skipped(result)

    run(story)


@pytest.mark.parametrize("has_left_at_plan", [True, False])
def test_a_saved_plan_skips_a_worker_that_has_left(has_left_at_plan):
    async def story(site):
        site.shop.add(node("worker-1"), site.shop.others.pop())
        if has_left_at_plan:
            await scale_in(site)
        plan = await site.save_plan()
        if not has_left_at_plan:
            await scale_in(site)

        assert_skipped(await site.apply(plan))

    run(story)


@pytest.mark.parametrize("case", ["its Node remains", "its Node has another name", "a newer Node has its address"])
def test_a_silent_worker_that_may_be_a_node_is_retried(case):
    async def story(site):
        site.silent.add(OLD)
        if case == "a newer Node has its address":
            await scale_in(site)
            await site.change(lambda shop: shop.add(node("newer", site.world.inventory.host(OLD).address)))
        site.events["workers"] = site.silent.clear

        assert OLD in (await site.restore()).result.restarted_hosts

    run(story, is_node=case != "its Node has another name")


@pytest.mark.parametrize("kubelet", [Kubelet(is_absent=True), Kubelet(authorities=OTHER, certified_name="worker-1")])
def test_a_stranger_is_never_restarted_and_the_node_of_its_name_is_unlisted(kubelet):
    async def story(site):
        site.kubelets[OLD] = kubelet

        result = await site.restore()

        assert_skipped(result)
        assert "kubelet" in findings(result.plan)["worker-skipped", OLD]
        assert any(finding.what.endswith(f"would not restart them: {OLD}") for finding in result.plan.findings)
        assert f"unknown: what runs on {OLD} (not in the inventory)" in result.plan.applications.unknown
        assert_skipped(await site.undo())
        assert_skipped(await site.restart_workers())

    run(story)


@pytest.mark.parametrize("is_saved", [False, True])
def test_a_stranger_that_appears_after_the_plan_does_not_run_any_step(is_saved):
    async def story(site):
        site.world.inventory = without_parking(site.world.inventory)
        plan = await site.save_plan() if is_saved else None
        site.kubelets[OLD] = Kubelet(authorities=OTHER)
        if not is_saved:
            site.silent.add(OLD)
            site.events["start"] = site.silent.clear

        result = await (site.apply(plan) if is_saved else site.restore())

        assert_skipped(result)
        assert not result.result.unreleased_hosts
        assert not site.world.hosts[OLD].disk.files_under(site.world.inventory.host(OLD).paths.state)
        assert any("trusts none" in note for note in site.notes)

    run(story)


@pytest.mark.parametrize("moment", ["before the plan", "during the run"])
def test_a_reset_worker_is_skipped_until_it_has_joined_again(moment):
    async def story(site):
        site.patch.setattr(type(KUBLR.etcd), "aided", None)  # no agent would configure it again
        if moment == "during the run":
            site.events["start"] = site.crash_laptop
            with pytest.raises(asyncio.CancelledError):
                await site.restore()
            await asyncio.sleep(120)
        site.kubelets[OLD] = Kubelet(lacks_kubeconfig=True)

        result = await (site.resume() if moment == "during the run" else site.restore())

        assert_skipped(result)
        assert dict(result.summary_lines())["not joined"].startswith(f"{OLD}: to join it again")
        assert not any(finding.what.endswith(f"restart them: {OLD}") for finding in result.plan.findings)
        site.kubelets.clear()
        assert OLD in (await site.restart_workers()).result.restarted_hosts

    run(story)


def test_a_reset_worker_with_containers_counts_as_excluded():
    async def story(site):
        site.patch.setattr(type(KUBLR.etcd), "aided", None)
        site.kubelets[OLD] = Kubelet(lacks_kubeconfig=True, lacks_config=True, running_on=("docker",))

        result = await site.restore()

        assert result.error is None
        assert absent_hosts(result.plan) == [OLD]
        assert "containers of its old pods still run" in findings(result.plan)["worker-skipped", OLD]

    run(story)


def without_parking(inventory):
    """Then the run stops pods on every worker."""
    pods = inventory.policies.pods.model_copy(update={"park": False})
    return inventory.model_copy(update={"policies": inventory.policies.model_copy(update={"pods": pods})})


@pytest.mark.parametrize(
    "bundle", [PAST, f"{OTHER}\n{PRESENT}", "", OTHER[:200]], ids=["past", "bundle", "none", "cut"]
)
def test_a_worker_with_a_known_or_unreadable_ca_is_restarted(bundle):
    async def story(site):
        site.kubelets[OLD] = Kubelet(authorities=bundle)
        site.silent.add(OLD)
        site.events["start"] = site.silent.clear

        assert OLD in (await site.restore()).result.restarted_hosts

    run(story)
