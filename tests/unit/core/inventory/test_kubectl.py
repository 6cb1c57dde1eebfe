"""Which master runs a suggested kubectl. `integration/core/test_kubectl_lines.py` runs the commands."""

import json
from copy import replace

import pytest
import yaml

from harness.next_steps import render_after
from orchestrator.core.hosts.completion import SUPER_ADMIN, complete_inventory
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.kubectl import PLACEHOLDER_NOTE, choose_kubectl, from_this_laptop, patch_text
from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult, StillParked
from tests.support import builders

ADMIN = Paths().kubeconfig
MANAGER = "/etc/kubernetes/controller-manager.conf"


def completed(*installations, distribution="kublr"):
    """Each master has a path of kubectl and a usable kubeconfig."""
    facts_by_host = {}
    for facts, (program, kubeconfig) in zip(builders.masters().values(), installations, strict=False):
        component = ControlPlaneComponent.CONTROLLER_MANAGER
        manager = replace(facts.pods[0], component=component, flags=(("kubeconfig", MANAGER),))
        flags = (("advertise-address", f"10.9.0.{facts.host[-1]}"),)
        api_server = replace(manager, component=ControlPlaneComponent.API_SERVER, flags=flags)
        machine = replace(facts.machine, kubectl=program)
        needs = replace(facts.needs, logins=((kubeconfig, ""),))
        facts_by_host[facts.host] = replace(facts, machine=machine, needs=needs, pods=(manager, api_server))
    once = complete_inventory(replace(builders.inventory(), distribution=distribution), facts_by_host, {})
    return complete_inventory(once, facts_by_host, {})


@pytest.mark.parametrize(
    "unfit", [("", ADMIN), ("/usr/bin/kubectl", MANAGER), ("/usr/bin/kubectl", "/root/.kube/config")]
)
def test_a_master_needs_kubectl_and_an_administrators_kubeconfig(unfit):
    kubectl = choose_kubectl(completed(unfit, ("/usr/local/bin/kubectl", SUPER_ADMIN)))
    assert kubectl.master == "master-2"
    assert kubectl.prefix == ("/usr/local/bin/kubectl", "--kubeconfig", SUPER_ADMIN)
    assert choose_kubectl(completed(unfit)).has_placeholder


def test_a_master_that_is_down_or_excluded_is_not_chosen():
    inventory = completed(*[("/usr/bin/kubectl", ADMIN)] * 3)
    assert choose_kubectl(inventory.leave_out(["master-1"]), down=["master-2"]).master == "master-3"


def test_a_master_uses_its_own_api_server_while_the_endpoint_may_be_lost():
    inventory = completed(*[("/usr/bin/kubectl", ADMIN)] * 3, distribution="kubeadm")
    assert "--server" not in choose_kubectl(inventory).prefix
    for kubectl in (choose_kubectl(inventory.leave_out(["master-1"])), choose_kubectl(inventory, down=["master-1"])):
        assert kubectl.prefix == ("kubectl", "--kubeconfig", ADMIN, "--server", "https://10.9.0.2:6443")


def test_another_laptop_uses_its_own_key():
    planned = completed(("/usr/bin/kubectl", ADMIN))
    own = replace(planned, hosts=(replace(planned.hosts[0], key="/home/b/key"),))
    assert " -i /home/b/key " in from_this_laptop(choose_kubectl(planned), own, ()).line("get", "nodes")


def test_a_placeholder_is_explained_and_is_never_next():
    pod = ParkedPod(name="shop/db-0", uid="1", node="worker-1")
    result = RunResult(parked_pods=(StillParked(pod, "it waits"),))
    lines = CompletedRun(builders.plan(), result, 1, render=render_after()).lines()
    assert any("| kubectl --context CONTEXT create" in text for _, text in lines)
    assert lines[-2:] == (("note", PLACEHOLDER_NOTE), ("next", "orchestrator check -i prod-1.yml"))


@pytest.mark.parametrize("text", ["db-1", "y", "No", "1e3", "12", "*", "a: b", "", "it's", "a\nb", "null"])
def test_a_patch_keeps_its_strings(text):
    for patch in ({"spec": {text: [text, None, False, 3]}}, {"a": text, "b": {}}):
        assert yaml.safe_load(patch_text(patch)) == patch
        assert not patch_text(patch).startswith("{")
    assert patch_text({"a": text}) in ("a: db-1", f"a: {json.dumps(text)}")
