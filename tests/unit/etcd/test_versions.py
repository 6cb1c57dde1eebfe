"""Versions as etcd, Kubernetes' distributions and their images write them."""

import pytest

from orchestrator.etcd.versions import kubernetes_minor, printed_version, split_version


@pytest.mark.parametrize(
    ("text", "numbers"),
    [
        ("3.5.16", (3, 5, 16)),
        ("3.6.0-rc.0", (3, 6, 0)),
        ("3.5", (3, 5, 0)),
        ("v1.30.2-eks-1", (1, 30, 2)),
        ("v1.31.0+k3s1", (1, 31, 0)),
        ("latest", None),
    ],
)
def test_leading_version(text, numbers):
    assert split_version(text) == numbers


@pytest.mark.parametrize(
    ("text", "printed", "minor"),
    [
        ("Kubernetes v1.30.2-eks-1", "1.30.2", 30),
        ("v1.31.0+k3s1", "1.31.0", 31),
        ("10.1.2.3:5000/v1.2/kube-apiserver:v1.29.4", "1.29.4", 29),
        ("mirror/v2.0.1/kube-apiserver:v1.29.4", "2.0.1", 29),
        ("dev1.2.corp/kube-apiserver:v1.30.2", "1.30.2", 30),
        ("kubeadm.k8s.io/v1beta4", "", 0),
        ("3.5.16", "", 0),
    ],
)
def test_version_within_a_text(text, printed, minor):
    assert printed_version(text) == printed
    assert kubernetes_minor(text) == minor
