"""The bindings that kubeadm's certificates need."""

import pytest

from orchestrator.core.checks import blockers
from orchestrator.core.checks.bindings import check_bindings, issued_subjects
from orchestrator.core.hosts.trust import Subject
from orchestrator.kubernetes.bindings import Grant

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
    findings = blockers(list(check_bindings("a", issued_subjects(kubeadm), [BUILT_IN, *grants])))
    for finding, use in zip(findings, broken, strict=True):
        assert use in finding.what


@pytest.mark.parametrize("grants", [[], [CLIENT._replace(role="our-own")]])
def test_unknown_rights_are_not_checked(grants):
    (finding,) = check_bindings("a", [Subject(CLIENT.name)], grants)
    assert not finding.checked


def test_certificate_of_an_old_kubeadm_needs_nothing():
    subject = Subject.parse(f"subject=CN={CLIENT.name},O=system:masters")
    assert not list(check_bindings("a", [subject], [BUILT_IN]))
