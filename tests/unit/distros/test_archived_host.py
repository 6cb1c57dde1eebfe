"""The facts that are predicted from an archive equal those of a host that has the files."""

import time
from base64 import b64encode
from dataclasses import replace
from functools import partial

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.adapters.certificates import read_certificate
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.checks.rebuild.hosts import check_archived_endpoint, check_same_machine, needs_rebuilding
from orchestrator.core.checks.trust import check_certificate_expiry
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView
from orchestrator.distros import KUBEADM, SYSTEMD
from orchestrator.distros.rebuild.archived_host import ArchivedHost
from tests.support.builders import altered
from tests.unit.distros import kubeadm_host, systemd_host

UNIT = "/etc/systemd/system/etcd.service"
DAY_S = 24 * 3600


def tree_of(texts, *links):
    return FileTree(
        [*links, *(HostFile(path, FileKind.FILE, 0o600, content=text.encode()) for path, text in texts.items())]
    )


def predict(distro, host, texts, printed, *, after_days=0, **second):
    tree = tree_of(texts)
    archived = ArchivedHost(host, tree, partial(read_certificate, tree, now_s=time.time() + after_days * DAY_S))
    assuming = replace(distro, assumed_files={host.name: archived})
    return assuming.read_volume(assuming.read_host(host, {"hostname": host.name, **printed}, 0.0), second)


def predict_kubeadm(texts, **second):
    manifests = {"etcd.yaml": kubeadm_host.manifest(), **kubeadm_host.CONTROL_PLANE_MANIFESTS}
    texts = texts | {f"/etc/kubernetes/manifests/{name}": text for name, text in manifests.items()}
    return predict(KUBEADM, kubeadm_host.host(), texts, {"units": kubeadm_host.RUNNING}, **second)


def test_only_what_the_archive_lacks_too_is_missing():
    facts = predict_kubeadm({"/etc/a": ""}, missing_needs="file /etc/a\nfile /etc/b", missing_certificates="/etc/a")
    assert facts.member.config == kubeadm_host.read().member.config
    assert facts.needs.missing_files == ("/etc/b",)
    assert not facts.member.missing_certificates


@pytest.mark.parametrize("is_packaged", [True, False])
def test_unit_is_read_from_the_package_or_the_archive(is_packaged):
    texts = {"/etc/default/etcd": systemd_host.text("etcd.default")}
    printed = {"owner": "101:102", "units": "Id=etcd.service\nLoadState=not-found"}
    if is_packaged:
        printed |= {"units": "Id=etcd.service", "etcd_unit": systemd_host.DEBIAN, "etcd_environment_1": "ETCD_NAME=x"}
    else:
        texts[UNIT] = systemd_host.text("etcd.service")
    member = predict(SYSTEMD, systemd_host.host(), texts, printed).member
    assert member.config == systemd_host.read().member.config
    assert member.manifest_sha256 == systemd_host.read().member.manifest_sha256


def test_drop_in_names_a_configuration_file():
    texts = {
        f"{UNIT}.d/10.conf": systemd_host.text("config.conf"),
        "/etc/etcd/etcd.conf.yml": systemd_host.text("etcd.conf.yml"),
    }
    facts = predict(SYSTEMD, systemd_host.host(), texts, {"units": "Id=etcd.service", "etcd_unit": systemd_host.DEBIAN})
    assert facts.member.config.wal_dir == "/mnt/master-pd/etcd/wal"


@pytest.mark.parametrize("path", ["/etc/kubernetes/pki/etcd/peer.crt", "/etc/kubernetes/pki/etcd/ca.crt"])
def test_expired_certificate_blocks(path):
    texts = {path: CertificateAuthority.new("etcd").pem.decode()}
    assert not list(check_certificate_expiry({"cp-2": predict_kubeadm(texts)}))
    (finding,) = check_certificate_expiry({"cp-2": predict_kubeadm(texts, after_days=100)})
    assert f"expired certificates: {path}" in finding.what


def test_kubeconfig_leads_through_a_linked_directory():
    texts = {"/k/conf": "    client-certificate: pki/a.pem", "/k/ssl/a.pem": CertificateAuthority.new("a").pem.decode()}
    link = HostFile("/k/pki", FileKind.LINK, 0o777, target="ssl")
    assert read_certificate(tree_of(texts, link), "/k/conf", 0).subject == "CN=a"
    assert read_certificate(tree_of(texts), "/k/conf", 0).state == "unread"


def test_other_address_and_name_block():
    data = b64encode(CertificateAuthority.new("system:node:cp-2").pem).decode()
    facts = predict_kubeadm({"/etc/kubernetes/kubelet.conf": f"    client-certificate-data: {data}"})
    same = altered(facts, own_addresses=frozenset({"10.30.0.12"}))
    assert not list(check_same_machine(kubeadm_host.host(), same, ""))
    other = altered(facts, own_addresses=frozenset({"10.30.0.99"}), hostname="new")
    address, name = check_same_machine(kubeadm_host.host(), other, "")
    assert "10.30.0.12" in address.what
    assert "is called new" in name.what


def test_configured_master_keeps_its_files_but_a_packaged_etcd_does_not():
    states = {"/etc/default/etcd": FileState.DIFFERENT}
    assert not needs_rebuilding(systemd_host.host(), systemd_host.read(), states)
    assert needs_rebuilding(systemd_host.host(), systemd_host.read(etcd_environment_1=""), states)


def test_endpoint_must_resolve_and_not_respond():
    url = "https://api:6443"
    silent = EndpointView(url, frozenset({"10.0.0.1"}))
    views = {"a": silent, "b": replace(silent, addresses=frozenset()), "c": replace(silent, answering=frozenset({url}))}
    found = {finding.host: finding.name for finding in check_archived_endpoint(views, ())}
    assert found == {"b": "api-endpoint", "c": "old-cluster"}


@pytest.mark.parametrize(("missing", "is_blamed"), [("/etc/a", False), ("", True)])
def test_member_is_not_blamed_for_queries_that_lack_the_archives_certificates(missing, is_blamed):
    facts = predict_kubeadm({"/etc/a": ""}, serves_only_api="yes", missing_certificates=missing)
    assert facts.member.serves_only_api == is_blamed
