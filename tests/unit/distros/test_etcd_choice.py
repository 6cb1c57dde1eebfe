"""The member is the etcd that the API server uses, with the settings that etcd itself would read."""

import pytest

from orchestrator.core.hosts.kubelet import ControlPlaneComponent, manifest_names
from tests.unit.distros.kubeadm_host import manifest, read
from tests.unit.distros.pods import MANIFEST_DIR, part

EVENTS = manifest(DATA="/var/lib/events").replace(":2379", ":2389").replace(":2380", ":2390")
SERVERS = ("--etcd-servers=https://127.0.0.1:2379", "--etcd-servers-overrides=/events#https://127.0.0.1:2389")
API = {"kube-apiserver.yaml": part("kube-apiserver", *SERVERS)}
MOUNTS = """
    volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /config}]
    workingDir: /data
  volumes: [{name: data, hostPath: {path: /srv/etcd}}, {name: config, hostPath: {path: /etc/etcd}}]"""
CONFIG = """name: a
initial-advertise-peer-urls: https://[fd00::1]:2380,https://10.0.0.1:2380
advertise-client-urls: https://10.0.0.1:2379
peer-transport-security: {cert-file: /config/peer.crt, client-cert-file: /config/out.crt}
"""


def fault_names(facts):
    return [fault.name for fault in facts.faults]


def test_second_etcd_is_reported_and_left_alone():
    facts = read({"etcd-events.yaml": EVENTS, **API})
    assert (facts.member.config.data, fault_names(facts)) == ("/var/lib/etcd", ["second-etcd"])
    assert manifest_names(facts.pods, ControlPlaneComponent.ETCD) == ("etcd.yaml",)


def test_main_etcd_is_found_while_a_run_has_moved_it_away():
    facts = read({"etcd.yaml": EVENTS, f"{MANIFEST_DIR}.kr-r1/main.yaml": manifest(), **API})
    assert facts.member.config.data == "/var/lib/etcd"


def test_events_store_alone_is_not_the_member():
    assert read({"etcd.yaml": EVENTS, **API}).member.config is None


@pytest.mark.parametrize("files", [{"etcd-events.yaml": EVENTS}, {"etcd.bak": manifest(DATA="/old"), **API}])
def test_ambiguous_member_is_refused_without_an_override(files):
    facts = read(files)
    assert facts.member.config is None
    assert [fault.can_override for fault in facts.faults if fault.name == "etcd-ambiguous"] == [False]


def test_manifests_that_kubelet_does_not_read_block():
    (fault,) = read(kubelet_pod_path="/etc/kubelet.d\n").faults
    assert (fault.name, "`paths.manifests: /etc/kubelet.d`" in fault.remedy) == ("static-pod-path", True)


def test_configuration_file_replaces_the_flags():
    pod = {"etcd.yaml": part("etcd", "--config-file=/config/etcd.yml", "--name=ignored", more=MOUNTS)}
    assert "/etc/etcd/etcd.yml cannot be read" in read(pod).faults[0].what
    etcd = read(pod, pod_config_1_1=f"/etc/etcd/etcd.yml\n{CONFIG}").member.config
    assert (etcd.member, etcd.data) == ("a", "/srv/etcd/a.etcd")
    assert etcd.peer_urls == etcd.initial_cluster["a"] == "https://10.0.0.1:2380,https://[fd00::1]:2380"
    assert (etcd.peer_tls.cert, etcd.server_files[0].cert) == ("/etc/etcd/out.crt", "/etc/etcd/peer.crt")
    assert "--peer-cert-file=/etc/etcd/peer.crt" in etcd.join_flags
