"""The bindings that kubeadm's certificates need."""

from copy import replace

import pytest

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.checks import blockers
from orchestrator.core.checks.bindings import check_bindings, check_snapshot_bindings, issued_subjects
from orchestrator.core.hosts.trust import Certificate, CertificateSubject
from orchestrator.distros.rebuild.archived_host import ArchivedHost
from orchestrator.kubernetes.bindings import Grant
from tests.support import builders
from tests.unit.distros.kubeadm_host import host, read
from tests.unit.distros.pods import part

BUILT_IN = Grant("cluster-admin", "Group", "system:masters")
ADMINS = Grant("cluster-admin", "Group", "kubeadm:cluster-admins")
CLIENT = Grant("system:kubelet-api-admin", "User", "kube-apiserver-kubelet-client")


@pytest.mark.parametrize(
    ("kubeadm", "grants", "broken"),
    [
        ("1.28.15", [], []),
        ("1.29.0", [], ["admin.conf", "logs"]),
        ("1.32.13", [ADMINS], []),
        ("1.34.7", [ADMINS], []),
        ("1.34.8", [ADMINS], ["logs"]),
        ("1.37.0", [ADMINS], ["logs"]),
        ("1.37.0", [CLIENT, ADMINS._replace(role="view")], ["admin.conf"]),
        ("1.37.0", [ADMINS, CLIENT], []),
    ],
)
def test_missing_binding_blocks(kubeadm, grants, broken):
    findings = blockers(
        list(check_bindings(builders.inventory(), "master-1", issued_subjects(kubeadm), [BUILT_IN, *grants]))
    )
    for finding, use in zip(findings, broken, strict=True):
        assert use in finding.what


@pytest.mark.parametrize("grants", [[], [CLIENT._replace(role="our-own")]])
def test_unknown_rights_are_not_checked(grants):
    (finding,) = check_bindings(builders.inventory(), "master-1", [CertificateSubject(CLIENT.name)], grants)
    assert not finding.checked


def test_certificate_of_an_old_kubeadm_needs_nothing():
    subject = CertificateSubject.parse(f"subject=CN={CLIENT.name},O=system:masters")
    assert not list(check_bindings(builders.inventory(), "master-1", [subject], [BUILT_IN]))


def test_archived_certificates_are_checked_too():
    subjects = {host().paths.kubeconfig: f"CN=admin,O={ADMINS.name}", "/client.crt": f"CN={CLIENT.name}"}
    certificates = {path: Certificate(path, "", "", frozenset(), subject) for path, subject in subjects.items()}
    facts = read({"kube-apiserver.yaml": part("kube-apiserver", "--kubelet-client-certificate=/client.crt")})
    facts = ArchivedHost(host(), FileTree(()), certificates.get).amend_facts(facts)
    cluster = replace(builders.inventory(), hosts=(host(),))
    assert len(blockers(list(check_snapshot_bindings(cluster, [facts], [BUILT_IN])))) == 2
