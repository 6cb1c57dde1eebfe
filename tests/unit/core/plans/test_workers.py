"""The workers of a restore: what the plan says about them, and how a resumed run follows a corrected inventory."""

import pytest

from orchestrator.core.hosts.completion import complete_inventory
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.workers import disrupts_more, merge_workers, replan_workers, workers_differ
from orchestrator.core.report.plan import consequence_lines, plan_footer
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from tests.support.builders import inventory, masters, plan, scripts

BUMP = Bump(amount=10**9, revision=10**9 + 48213, hash_kv=1)


def restarts(made):
    return {step.host: step for step in made.phase(PhaseName.WORKERS).steps if step.name == "workers.restart"}


def replanned(made, current):
    return replan_workers(made, merge_workers(made, current), masters(), KUBLR, scripts())


@pytest.mark.parametrize("bump", [None, BUMP])
def test_confirmation_says_reboot_without_a_drain(bump):
    made = plan().model_copy(update={"bump": bump})
    text = " ".join(words for _, words in consequence_lines(made, brief=True))
    assert "2 workers will reboot, without a drain" in text
    assert ("restart: services" in text) is bool(bump)
    assert "2 workers to reboot" in plan_footer(made)


def test_confirmation_of_a_gentler_policy_does_not_say_reboot():
    assert "reboot" not in str(consequence_lines(plan(inventory(restart=Restart.SERVICES))))


@pytest.mark.parametrize(("runtime", "ends_pods"), [("docker", ""), ("containerd", "yes")])
def test_kublr_ends_containers_with_old_watches_on_both_runtimes(runtime, ends_pods):
    views = masters() | {"worker-1": HostFacts("worker-1", kubelet=Kubelet(running_on=(runtime,)))}
    made = plan(complete_inventory(inventory(3, 1, restart=Restart.SERVICES), views, {}), views)
    values = restarts(made)["worker-1"].act.values
    assert (values["pods"], "docker.service" in values["units"]) == (ends_pods, runtime == "docker")


def test_worker_that_does_not_answer_comes_last():
    assert list(restarts(plan(views=masters() | {"worker-2": HostFacts("worker-2")}))) == ["worker-2", "worker-1"]


@pytest.mark.parametrize("current", [inventory().leave_out(["worker-2"]), inventory(3, 1)])
def test_worker_that_is_left_out_or_removed_is_skipped(current):
    made = replanned(plan(), current)
    assert list(restarts(made)) == ["worker-1"]
    assert [host.name for host in made.inventory.skipped] == ["worker-2"]
    assert not disrupts_more(plan().inventory, made.inventory)


def test_worker_that_the_plan_skips_stays_skipped():
    made = plan(inventory().leave_out(["worker-2"]))
    assert not workers_differ(made.inventory, merge_workers(made, inventory()))


def test_corrected_node_is_the_one_that_is_awaited():
    hosts = tuple(
        host.model_copy(update={"node": "ip-21"}) if host.name == "worker-1" else host for host in inventory().hosts
    )
    step = restarts(replanned(plan(), inventory().model_copy(update={"hosts": hosts})))["worker-1"]
    assert {look.call.values["node"] for look in step.done_if.looks[1:]} == {"ip-21"}


def test_new_workers_and_a_harsher_restart_need_confirmation():
    gentle = plan(inventory(restart=Restart.SERVICES))
    assert disrupts_more(gentle.inventory, merge_workers(gentle, inventory()))
    assert disrupts_more(plan().inventory, merge_workers(plan(), inventory(3, 3)))
    assert not disrupts_more(plan().inventory, merge_workers(plan(), gentle.inventory))
