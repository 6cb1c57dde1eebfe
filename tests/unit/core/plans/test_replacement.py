"""`join` on an empty kubeadm machine: what blocks it, what it removes, and how it is abandoned."""

from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.core.checks import blockers
from orchestrator.core.checks.join.empty_machine import check_replacement
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.hosts.host_facts import Disk, HostFacts, MachineFacts, RunLock
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster, KubeadmMachine, Replacement
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.plans.join.empty_machine import ReplacementPlanner
from orchestrator.core.plans.join.unlock import plan_unlock_replacement
from orchestrator.core.plans.join.webhook_pass import NodeNetwork, Obstacle, WebhookPass
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.scripts import host_calls
from orchestrator.distros import KUBEADM
from orchestrator.distros.join.kubeadm_facts import read_cluster
from tests.support.builders import LAPTOP, RUN, altered, inventory, masters, plan, scripts
from tests.support.observations import observations

INVENTORY = inventory(2)
HOST = INVENTORY.host("master-2")
URL = f"https://{HOST.address}:2380"
OTHER_URL = "https://10.20.0.99:2380"
ENCRYPTION = "/etc/kubernetes/enc/encryption.yaml"
AUDIT = "/etc/kubernetes/audit.yaml"
API_SERVER = StaticPod(
    "kube-apiserver.yaml",
    ControlPlaneComponent.API_SERVER,
    flags=(("encryption-provider-config", ENCRYPTION),),
    files=(ENCRYPTION, "/etc/kubernetes/enc", AUDIT, "/etc/kubernetes/pki/apiserver.crt"),
)
CLUSTER = KubeadmCluster(34, "cp:6443")
MACHINE = KubeadmMachine(
    {"kubeadm": 34, "kubelet": 34}, reaches_endpoint=True, paths={AUDIT: "a"}, data_disk=Disk("sda", 1 << 40)
)


def replacement(listed=None, *, learners=(), gone=(), alive=(), cluster=None, **machine):
    sponsor = masters(1, quorum=True)["master-1"]
    members = sponsor.member.live.members | {name: (url,) for name, url in (listed or {}).items()}
    live = replace(sponsor.member.live, members=members, ids=dict.fromkeys(members, "a1"), learners=frozenset(learners))
    pods = (API_SERVER, StaticPod("etcd.yaml", ControlPlaneComponent.ETCD), StaticPod("kube-vip.yaml"))
    return Replacement(
        HOST,
        HostFacts(HOST.name, MachineFacts(own_addresses=frozenset({"172.17.0.1", HOST.address}))),
        replace(MACHINE, **machine),
        altered(sponsor, live=live, pods=pods, encryption=ENCRYPTION, renewal=KUBEADM.renewal),
        replace(
            MACHINE,
            paths=dict.fromkeys((ENCRYPTION, AUDIT, *CLUSTER.shared_paths), "a"),
            objections={"Swap": "on", "Port-10250": "in use"},
        ),
        replace(CLUSTER, answering={sponsor.member.config.peer_url, *alive}, **cluster or {}),
        gone,
        routes={INVENTORY.host("master-1").address: HOST.address},
    )


def findings(new):
    return list(check_replacement(new, INVENTORY, {"master-1": new.sponsor}))


def phases(new, passing=None):
    peers = build_masters(inventory(1), {"master-1": new.sponsor}, RUN)
    return ReplacementPlanner(new, peers, KUBEADM, LAPTOP, b"settings", passing=passing).phases()


def step_names(planned):
    for call in host_calls(planned):
        if isinstance(call, Script):
            call.command(scripts()[call.file])  # raises unless the script takes these values
    return [step.name for phase in planned for step in phase.steps]


@pytest.mark.parametrize(
    ("new", "blocker"),
    [
        (replacement(), ""),
        (replacement({"old": OTHER_URL}), "unknown-member"),
        (replacement({"old": OTHER_URL}, gone=["old"]), ""),
        (replacement({"master-2": OTHER_URL}, alive=[OTHER_URL]), "members"),
        (replacement(gone=["stranger"], cluster={"nodes": {"stranger"}}), "members"),
        (replacement(cluster={"minor": 28}, minors={"kubeadm": 28, "kubelet": 28}), "join-votes"),
        (replacement(cluster={"learner_gate": False}), "join-votes"),
        (replacement(cluster={"endpoint": ""}), "api-endpoint"),
        (replacement(reaches_endpoint=False), "api-endpoint"),
        (replacement(minors={"kubeadm": 35, "kubelet": 34}), "tools"),
        (replacement(objections={"Swap": "on"}), ""),
        (replacement(objections={"Port-10250": "in use"}), "kubeadm-preflight"),
        (replacement(paths={}), "missing-file"),
        (replacement(data_disk=Disk("sda", 1 << 20)), "disk"),
        (replacement(data_disk=None), "data-volume"),
        (replace(replacement(), routes={}), "peers"),
        (replace(replacement(), host=HOST.model_copy(update={"advertise_address": "10.9.9.9"})), "peers"),
        (replacement(paths={AUDIT: "a", replacement().etcd.member_path: "other"}), "not-empty"),
        (replacement(paths={AUDIT: "a", "/etc/kubernetes/pki/ca.key": "b"}), "not-empty"),
        (replacement(paths={AUDIT: "a", "/etc/kubernetes/pki/ca.key": "a"}), ""),
    ],
)
def test_blockers(new, blocker):
    assert " ".join(finding.name for finding in blockers(findings(new))) == blocker


@pytest.mark.parametrize(("present", "copied"), [({}, ENCRYPTION), ({ENCRYPTION: "other"}, None)])
def test_encryption_configuration_is_copied_but_never_replaced(present, copied):
    steps = (step for phase in phases(replacement(paths=present)) for step in phase.steps)
    staging = [step.act for step in steps if step.name in ("stage.credentials", "stage.kubeadm")]
    assert [script.values.get("encryption") for script in staging] == [copied, copied]


def test_other_static_pods_are_reported():
    (finding,) = (finding for finding in findings(replacement()) if finding.name == "static-pod-missing")
    assert "kube-vip.yaml" in finding.what


@pytest.mark.parametrize("listed", [{"master-2": URL}, {"master-2": OTHER_URL}, {"old": URL}])
def test_the_old_member_is_removed_only_after_kubeadms_checks(listed):
    expected = ["safeguard.take", "stage.kubeadm", "commit.retire.1", "commit.kubeadm", "start.revoke"]
    assert [name for name in step_names(phases(replacement(listed))) if name in expected] == expected


@pytest.mark.parametrize(("learners", "is_emptied"), [(["master-2"], True), ([], False)])
def test_unlock_revokes_the_token_and_never_stops_a_voter(learners, is_emptied):
    new = replacement({"master-2": URL}, learners=learners)
    facts = {"master-1": new.sponsor, "master-2": new.expected_facts}
    webhook = Obstacle("validatingwebhookconfigurations/a", "a.example.com", None, has_service=True, timeout_s=10)
    planned = phases(replacement(), WebhookPass((webhook,), NodeNetwork(), has_conditions=True, joining="master-2"))
    assert "api.webhooks" in step_names(planned)
    joined = plan().model_copy(update={"phases": planned, "facts": binding_facts(INVENTORY, facts)})
    records = {"master-2": [ActionRecord("commit.kubeadm", 1, ActionState.ENDED, 1)]}
    run_locks = dict.fromkeys(facts, RunLock(RUN, "1", LAPTOP, "", None))
    target = UndoTarget(joined, INVENTORY, facts, KUBEADM, "undo", LAPTOP, records, {}, run_locks)
    names = step_names(plan_unlock_replacement(target))
    assert {"start.revoke", "release.webhooks", "release.credentials"} <= set(names)
    assert ("start.vacate" in names) is is_emptied
    assert "release.uninstall" not in names
    assert "release.uninstall" in step_names(plan_unlock_replacement(replace(target, records={})))


def test_the_endpoint_gets_the_api_servers_port():
    text = "{kubernetesVersion: v1.30.2, controlPlaneEndpoint: cp}"
    assert read_cluster({"configuration": text}, 6443) == KubeadmCluster(30, "cp:6443")


def test_check_suggests_the_join_of_a_renamed_machine():
    facts = {
        name: altered(known, pods=replacement().sponsor.pods, renewal=KUBEADM.renewal)
        for name, known in masters(3, quorum=True).items()
    }
    old = facts["master-3"].member.config.member
    facts = {name: altered(known, resolves={}) for name, known in facts.items()} | {"master-3": HostFacts("master-3")}
    diagnosis = diagnose(observations(facts))
    assert render_after("check -i i.yml")(diagnosis.next_step) == f"orchestrator join -i i.yml master-3 --gone {old}"
