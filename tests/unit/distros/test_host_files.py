"""Which files make a new machine the master that it replaces, by distribution."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.core.hosts.host_facts import MemberFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.distros import KUBEADM, KUBLR, SYSTEMD
from orchestrator.distros.host_files import consolidate_paths
from tests.support import builders
from tests.support.builders import altered, etcd_of
from tests.unit.distros import kubeadm_host as kubeadm
from tests.unit.distros import kubespray_host as kubespray
from tests.unit.distros import kublr_host as kublr
from tests.unit.distros import recordings
from tests.unit.distros import systemd_host as systemd

KUBELET = {
    *(f"/var/lib/kubelet/{name}" for name in ("config.yaml", "instance-config.yaml", "kubeadm-flags.env", "pki")),
    *("/etc/default/kubelet", "/etc/sysconfig/kubelet"),
}


def units(*names: str) -> set[str]:
    return {f"/etc/systemd/system/{name}.service{end}" for name in names for end in ("", ".d")}


def test_kubeadm() -> None:
    found = KUBEADM.config_paths(kubeadm.host(), kubeadm.read())
    assert set(found) == {"/etc/kubernetes", *KUBELET, *units("kubelet", "etcd")}


def test_kubespray_has_etcd_outside_of_kubernetes() -> None:
    found = KUBEADM.config_paths(kubeadm.host(), kubespray.read())
    assert {"/etc/etcd.env", "/etc/ssl/etcd/ssl", "/etc/kubernetes"} < set(found)


def test_systemd() -> None:
    found = SYSTEMD.config_paths(systemd.host(), systemd.read())
    control = units("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet")
    assert set(found) == {"/etc/kubernetes", "/etc/default/etcd", "/etc/etcd/pki", *KUBELET, *control, *units("etcd")}
    apart = set(SYSTEMD.config_paths(systemd.host(Role.API), systemd.read(Role.API)))
    assert control < apart
    assert not units("etcd") & apart


def test_kublr() -> None:
    found = KUBLR.config_paths(recordings.host(), kublr.read())
    assert set(found) == {"/etc/kublr", "/etc/kubernetes", *KUBELET, *units("kublr", "kublr-kubelet")}


def test_master_without_any_configuration_has_the_usual_files() -> None:
    view = replace(kubeadm.read(), member=MemberFacts(), pods=())
    assert "/etc/kubernetes" in KUBEADM.config_paths(kubeadm.host(), view)


def test_folder_of_a_file_comes_along_only_if_it_has_no_data() -> None:
    view = builders.masters(1)["master-1"]
    view = altered(view, config=replace(etcd_of(view), data="/srv/etcd/data", member_path="/srv/etcd/data/member"))
    files = ("/srv/etcd/ca.pem", "/srv/kubernetes/ca.pem", "/etc/ssl/certs/ca.pem", "/var/lib/kubelet/x.yaml")
    assert consolidate_paths((*files, "", "a b"), view) == (
        "/etc/ssl/certs/ca.pem",
        "/srv/etcd/ca.pem",
        "/srv/kubernetes",
        "/var/lib/kubelet/x.yaml",
    )
