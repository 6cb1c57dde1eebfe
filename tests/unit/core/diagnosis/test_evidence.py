"""The evidence names what differs and what has changed, the most relevant first."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.agreement import check_agreement, check_configured_version
from orchestrator.core.diagnosis.evidence.queries import needs_backup
from orchestrator.core.diagnosis.evidence.ranking import weigh_evidence
from orchestrator.core.diagnosis.evidence.traces import Lead, MirroredPod, Rank, Traces
from orchestrator.core.diagnosis.observations.file_states import Condition, FileOnHost, FileStates
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import ClusterState, Member
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts, MachineFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.logs import LogEnd
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.distros.static_pods import read_static_pod
from tests.support.builders import inventory
from tests.support.observations import NOW_S
from tests.unit.distros.kubeadm_host import manifest

HOSTS = ("master-1", "master-2", "master-3")
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
CERTIFICATE = "/etc/kubernetes/pki/etcd/peer.crt"
CONFIG = "/var/lib/kubelet/config.yaml"
SET_UP_S = NOW_S - 100 * 86400


def pod(host, old="", new=""):
    return read_static_pod(MANIFEST, manifest(ADDRESS=f"10.30.0.{host[-1]}", HOST=host).replace(old, new))


SOUND_PODS = {host: pod(host) for host in HOSTS}


def cluster(*broken):
    facts = {}
    files = {}
    for host in HOSTS:
        machine = MachineFacts(own_addresses=frozenset([f"10.30.0.{host[-1]}"]))
        facts[host] = HostFacts(host, machine, pods=(SOUND_PODS[host],))
        hashes = {MANIFEST: host, CERTIFICATE: host, CONFIG: "shared"}
        states = {path: FileOnHost(Condition.PRESENT, SET_UP_S, sha256) for path, sha256 in hashes.items()}
        files[host] = FileStates(states, now_s=NOW_S, set_up_s=SET_UP_S)
    state = ClusterState(tuple(Member(host, serves=host not in broken) for host in HOSTS))
    mirrored = {host: [MirroredPod(SET_UP_S, SOUND_PODS[host])] for host in broken}
    return Traces(Observations(inventory(3), facts), state, files, mirrored)


def change(traces, host, path, condition=Condition.PRESENT, sha256="new", age_s=60):
    traces.files[host].files[path] = FileOnHost(condition, NOW_S - age_s, sha256)


def edit(traces, host, old, new, age_s=60):
    traces.observations.facts[host] = replace(traces.observations.facts[host], pods=(pod(host, old, new),))
    change(traces, host, MANIFEST, age_s=age_s)


def shown(traces):
    return [evidence.what for evidence in weigh_evidence(traces, "", has_cause=False)]


def test_untouched_masters_give_no_evidence_and_no_warning():
    traces = cluster("master-2")
    assert shown(traces) == []
    assert list(check_agreement(inventory(3), traces.observations.facts)) == []


@pytest.mark.parametrize("broken", [HOSTS[:1], HOSTS])
def test_every_lost_flag_comes_first_even_if_the_broken_manifest_was_mirrored(broken):
    for flag, _ in SOUND_PODS["master-1"].flags:
        traces = cluster(*broken)
        for host in broken:
            edit(traces, host, f"- --{flag}=", "# ")
            traces.mirrored[host].append(MirroredPod(NOW_S - 59, *traces.observations.facts[host].pods))
        assert f"etcd lacks --{flag}=" in shown(traces)[0]
        assert not needs_backup(traces)


def test_earlier_edit_of_all_masters_ranks_below_a_later_action():
    traces = replace(cluster(*HOSTS), actions=[Lead(Rank.CHANGE, "", "a role was deleted", age_s=5)])
    for host in HOSTS:
        edit(traces, host, "- --name", "- --debug\n    - --name")
    first, second = shown(traces)
    assert first == "In the cluster, a role was deleted 5s ago."
    assert "--debug" in second


def test_backup_stands_in_for_mirror_pods():
    traces = replace(cluster(*HOSTS), mirrored={})
    for host in HOSTS:
        edit(traces, host, "- --name", "- --auth-token=hunter2\n    - --name")
    assert needs_backup(traces)
    backup = SnapshotSettings({inventory(3).host(host).node: (SOUND_PODS[host],) for host in HOSTS})
    assert shown(replace(traces, backup=backup)) == [
        "On master-1, master-2, master-3, etcd has --auth-token=(hidden), but the backup has no such flag "
        f"({MANIFEST} changed 1m ago)."
    ]


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("--name=master-2", "--name=master-3", "--name=master-3, which belongs to master-3"),
        ("hostNetwork: true", "hostNetwork: false", "differs from the file on master-1 at line"),
    ],
)
def test_manifest_is_compared_beyond_shared_flags(old, new, words):
    traces = cluster("master-2")
    edit(traces, "master-2", old, new)
    (only,) = shown(traces)
    assert words in only


@pytest.mark.parametrize(
    ("path", "condition", "sha256", "words"),
    [
        (CERTIFICATE, Condition.PRESENT, "master-3", "is a copy of the file on master-3"),
        (CERTIFICATE, Condition.MISSING, "", "is missing (changed 1m ago). Restore this master's own file"),
        (CERTIFICATE, Condition.PRESENT, "new", "was changed 1m ago"),
        (CONFIG, Condition.PRESENT, "new", "differs from the file on master-1 (changed 1m ago). To undo that, copy"),
    ],
)
def test_file_is_described_once(path, condition, sha256, words):
    traces = cluster("master-2")
    change(traces, "master-2", path, condition, sha256)
    (only,) = shown(traces)
    assert only.startswith(f"On master-2, {path} {words}")


def test_manifest_that_all_have_lost_is_known_from_its_mirror_pod():
    traces = cluster(*HOSTS)
    for host in HOSTS:
        traces.observations.facts[host] = HostFacts(host)
        del traces.files[host].files[MANIFEST]
    (only,) = shown(traces)
    assert f"{MANIFEST}, is missing" in only


def test_file_is_not_to_be_copied_from_a_peer_with_the_same_flaw():
    traces = cluster("master-2")
    for host in HOSTS:
        change(traces, host, "/pki/ca.key", Condition.MALFORMED)
    assert shown(traces) == ["On master-2, /pki/ca.key is not a readable certificate or key (changed 1m ago)."]


def test_file_is_to_be_copied_from_the_peer_that_it_was_compared_with():
    traces = cluster("master-1")
    change(traces, "master-1", CONFIG)
    change(traces, "master-2", CERTIFICATE)
    (only,) = shown(traces)
    assert only.endswith("on master-3 (changed 1m ago). To undo that, copy it from master-3.")


def test_only_the_quota_is_evidence_for_a_full_database():
    traces = cluster(*HOSTS)
    traces = replace(traces, state=replace(traces.state, alarms=frozenset(["NOSPACE"])))
    for host in HOSTS:
        edit(traces, host, "- --name", "- --debug\n    - --quota-backend-bytes=4096\n    - --name")
    (only,) = weigh_evidence(traces, "", has_cause=True)
    assert "--quota-backend-bytes=4096" in only.what


def test_difference_between_broken_masters_ranks_below_a_later_change_of_all():
    traces = cluster(*HOSTS)
    change(traces, "master-3", CONFIG, age_s=600)
    for host in HOSTS:
        change(traces, host, CERTIFICATE, sha256=host)
    first, second = shown(traces)
    assert CERTIFICATE in first
    assert CONFIG in second


def test_old_change_counts_only_after_a_reboot():
    traces = cluster("master-2")
    change(traces, "master-2", CERTIFICATE, age_s=30 * 86400)
    assert shown(traces) == []
    traces.files["master-2"] = replace(traces.files["master-2"], uptime_s=300)
    assert shown(traces) == [
        "On master-2, the machine was rebooted 5m ago.",
        f"On master-2, {CERTIFICATE} was changed 30 days ago.",
    ]


def test_order_is_new_differences_then_changes_then_old_differences_then_the_error_message():
    traces = cluster("master-2")
    traces.observations.symptoms["master-2", ControlPlaneComponent.ETCD] = Symptoms(LogEnd(error_messages=("ouch",)))
    edit(traces, "master-2", "- --name", "- --debug\n    - --name", age_s=30 * 86400)
    change(traces, "master-2", CERTIFICATE, age_s=20)
    change(traces, "master-2", CONFIG, age_s=600)
    actions = [Lead(Rank.MINOR_CHANGE, "", "a pod", age_s=1), Lead(Rank.CHANGE, "", "a webhook", age_s=10)]
    expected = (CONFIG, "a webhook", CERTIFICATE, "--debug", "ouch")
    for words, sentence in zip(expected, shown(replace(traces, actions=actions)), strict=True):
        assert words in sentence


@pytest.mark.parametrize("odd", HOSTS)
def test_warning_names_the_master_that_differs_from_the_rest(odd):
    traces = cluster()
    edit(traces, odd, "- --name", "- --debug\n    - --name")
    (finding,) = check_agreement(inventory(3), traces.observations.facts)
    assert finding.host == odd
    assert finding.what.startswith(f"etcd has --debug=true on {odd}, but not on")


def test_version_that_contradicts_kubeadm_config_is_a_warning():
    facts = {"master-1": HostFacts("master-1", api=ApiServerFacts(flags=(("v", "2"),), version="1.34.3"))}
    assert list(check_configured_version("1.34.3", facts)) == []
    (finding,) = check_configured_version("1.33.4", facts)
    assert finding.what == "kube-apiserver is 1.34.3, but 1.33.4 in kubeadm-config"
