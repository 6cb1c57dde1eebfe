"""The configuration files that each distribution needs to rebuild a master on a new machine."""

from dataclasses import replace

from orchestrator.core.hosts.host_facts import MemberFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.distros import KUBEADM, KUBLR, SYSTEMD
from orchestrator.distros.host_files import config_paths, with_cluster_directories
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


def test_kubeadm_config_paths() -> None:
    paths = config_paths(KUBEADM, kubeadm.host(), kubeadm.read())
    assert set(paths) == {"/etc/kubernetes", *KUBELET, *units("kubelet", "etcd")}


def test_kubespray_config_paths_include_etcd_files() -> None:
    paths = config_paths(KUBEADM, kubeadm.host(), kubespray.read())
    assert {"/etc/etcd.env", "/etc/ssl/etcd/ssl", "/etc/kubernetes"} < set(paths)


def test_systemd_config_paths() -> None:
    paths = config_paths(SYSTEMD, systemd.host(), systemd.read())
    control = units("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet")
    assert set(paths) == {"/etc/kubernetes", "/etc/default/etcd", "/etc/etcd/pki", *KUBELET, *control, *units("etcd")}
    api_host_paths = set(config_paths(SYSTEMD, systemd.host(Role.API), systemd.read(Role.API)))
    assert control < api_host_paths
    assert not units("etcd") & api_host_paths


def test_kublr_config_paths() -> None:
    paths = config_paths(KUBLR, recordings.host(), kublr.read())
    assert set(paths) == {"/etc/kublr", "/etc/kubernetes", *KUBELET, *units("kublr", "kublr-kubelet")}


def test_unconfigured_master_has_default_paths() -> None:
    facts = replace(kubeadm.read(), member=MemberFacts(), pods=())
    assert "/etc/kubernetes" in config_paths(KUBEADM, kubeadm.host(), facts)


def test_parent_directory_is_included_only_without_etcd_data() -> None:
    facts = builders.masters(1)["master-1"]
    facts = altered(facts, config=replace(etcd_of(facts), data="/srv/etcd/data", member_path="/srv/etcd/data/member"))
    files = ("/srv/etcd/ca.pem", "/srv/kubernetes/ca.pem", "/etc/ssl/certs/ca.pem", "/var/lib/kubelet/x.yaml")
    assert with_cluster_directories((*files, "", "a b"), facts) == (
        "/etc/ssl/certs/ca.pem",
        "/srv/etcd/ca.pem",
        "/srv/kubernetes",
        "/var/lib/kubelet/x.yaml",
    )


def test_home_directory_and_pod_volumes_are_not_included() -> None:
    facts = builders.masters(1)["master-1"]
    assert with_cluster_directories(["/home/kubeadmin/ca.crt"], facts) == ("/home/kubeadmin/ca.crt",)
    host = kubeadm.host()
    host = host.model_copy(update={"paths": host.paths.model_copy(update={"manifests": "/var/lib/kubelet/manifests"})})
    paths = config_paths(KUBEADM, host, kubeadm.read())
    assert ("/var/lib/kubelet/manifests" in paths, "/var/lib/kubelet" in paths) == (True, False)
