"""Worker restarts in a restore plan, and replanning them when a resumed run has a corrected inventory."""

import pytest

from orchestrator.core.hosts.completion import complete_inventory
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.workers import disrupts_more, merge_workers, replan_workers, workers_differ
from orchestrator.core.report.plan.overview import consequence_lines
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from tests.support.builders import inventory, masters, plan, scripts

BUMP = Bump(amount=10**9, revision=10**9 + 48213, hash_kv=1)


def restart_steps(restore):
    return {step.host: step for step in restore.phase(PhaseName.WORKERS).steps if step.name == "workers.restart"}


def replanned(restore, current):
    return replan_workers(restore, merge_workers(restore, current), masters(), KUBLR, scripts())


@pytest.mark.parametrize("bump", [None, BUMP])
def test_confirmation_warns_of_reboot_without_drain(bump):
    restore = plan().model_copy(update={"bump": bump})
    text = " ".join(line for _, line in summary_lines(restore))
    assert "2 workers, without a drain" in text
    assert ("restart: services" in text) is bool(bump)
    assert "no reboot" not in text


def test_confirmation_of_service_restart_does_not_mention_reboot():
    assert "reboot" not in str(consequence_lines(plan(inventory(restart=Restart.SERVICES))))


@pytest.mark.parametrize(("runtime", "restarts_pods"), [("docker", ""), ("containerd", "yes")])
def test_kublr_restarts_containers_with_stale_watches_on_both_runtimes(runtime, restarts_pods):
    facts_by_host = masters() | {"worker-1": HostFacts("worker-1", kubelet=Kubelet(running_on=(runtime,)))}
    restore = plan(complete_inventory(inventory(3, 1, restart=Restart.SERVICES), facts_by_host, {}), facts_by_host)
    values = restart_steps(restore)["worker-1"].act.values
    assert (values["pods"], "docker.service" in values["units"]) == (restarts_pods, runtime == "docker")


def test_unreachable_worker_restarts_last():
    assert list(restart_steps(plan(views=masters() | {"worker-2": HostFacts("worker-2")}))) == ["worker-2", "worker-1"]


@pytest.mark.parametrize("current", [inventory().leave_out(["worker-2"]), inventory(3, 1)])
def test_left_out_or_removed_worker_is_skipped(current):
    restore = replanned(plan(), current)
    assert list(restart_steps(restore)) == ["worker-1"]
    assert [host.name for host in restore.inventory.skipped] == ["worker-2"]
    assert not disrupts_more(plan().inventory, restore.inventory)


def test_skipped_worker_stays_skipped():
    restore = plan(inventory().leave_out(["worker-2"]))
    assert not workers_differ(restore.inventory, merge_workers(restore, inventory()))


def test_replanned_step_waits_for_corrected_node_name():
    hosts = tuple(
        host.model_copy(update={"node": "ip-21"}) if host.name == "worker-1" else host for host in inventory().hosts
    )
    step = restart_steps(replanned(plan(), inventory().model_copy(update={"hosts": hosts})))["worker-1"]
    assert {query.call.values["node"] for query in step.done_if.looks[1:]} == {"ip-21"}


def test_new_workers_and_more_disruptive_restart_need_confirmation():
    gentle = plan(inventory(restart=Restart.SERVICES))
    assert disrupts_more(gentle.inventory, merge_workers(gentle, inventory()))
    assert disrupts_more(plan().inventory, merge_workers(plan(), inventory(3, 3)))
    assert not disrupts_more(plan().inventory, merge_workers(plan(), gentle.inventory))
