"""The comparison of settings: what counts, what rightly differs, and what is never shown."""

import itertools

import pytest

from orchestrator.core.hosts.flags import extract_flags
from orchestrator.core.model.settings import Aspect
from orchestrator.core.settings.compare import compare
from orchestrator.core.settings.describe import describe_difference
from orchestrator.core.settings.value import (
    API_SERVER,
    ETCD,
    KUBELET,
    MISSING,
    ComponentSettings,
    MasterSettings,
    host_settings,
)
from tests.unit.distros.kubeadm_host import manifest, read


def master(number, flags, component=API_SERVER, version="1.34.3", hashes=None):
    settings = ComponentSettings(version=version, flags=extract_flags(flags.split()))
    return MasterSettings(
        {component: settings}, hashes or {}, frozenset((f"cp-{number}", f"10.0.0.{number}", f"fd00::{number}"))
    )


def described(first, second):
    return [describe_difference(difference, "here", "there") for difference in compare(first, second).differences]


def kubeadm_master(number, edit=str):
    text = manifest(ADDRESS=f"10.30.0.{number}", HOST=f"cp-{number}", INITIAL_CLUSTER=f"cp-{number}=https://a:2380")
    return host_settings(read({"etcd.yaml": edit(text)}))


def test_masters_of_kubeadm_are_equal():
    for first, second in itertools.permutations((1, 2, 11, 110), 2):
        assert described(kubeadm_master(first), kubeadm_master(second)) == []


def test_every_shared_flag_that_is_removed_is_reported():
    own = ("name", "initial-cluster", "initial-cluster-state")
    flags = [name for name, _ in kubeadm_master(1).component(ETCD).flags if name not in own]
    assert len(flags) > 10
    for flag in flags:
        edited = kubeadm_master(2, lambda text, flag=flag: text.replace(f"- --{flag}=", "# "))
        assert flag in [difference.flag for difference in compare(kubeadm_master(1), edited).differences]


@pytest.mark.parametrize(
    ("component", "first", "second"),
    [
        (API_SERVER, "--etcd-servers=https://[fd00::1]:2379", "--etcd-servers=https://[fd00::2]:2379"),
        (API_SERVER, "--etcd-servers=//10.0.0.1,//10.0.0.2", "--etcd-servers=//10.0.0.2,//10.0.0.1"),
        (API_SERVER, "--advertise-address=192.0.2.1", "--advertise-address=192.0.2.2"),
        (API_SERVER, "--enable-admission-plugins=A,B", "--enable-admission-plugins=B --enable-admission-plugins=A"),
        (API_SERVER, "--profiling", "--profiling=true"),
        (ETCD, "--cert-file=/ssl/member-cp-1.pem", "--cert-file=/ssl/member-cp-2.pem"),
        (KUBELET, "--node-ip=10.0.0.1 --v=2", "--v 2"),
    ],
)
def test_what_rightly_differs_is_ignored(component, first, second):
    assert described(master(1, first, component), master(2, second, component)) == []


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("--authorization-mode=Node,RBAC", "--authorization-mode=RBAC,Node"),
        ("--etcd-servers=https://10.0.0.11:2379", "--etcd-servers=https://10.0.0.21:2379"),
        ("--etcd-servers=https://10.0.0.1:2379", "--etcd-servers=https://10.0.0.2:2479"),
        ("--service-account-issuer=https://10.0.0.1", "--service-account-issuer=https://10.0.0.2"),
        ("--bind-address=127.0.0.1", "--bind-address=10.0.0.2"),
    ],
)
def test_what_only_looks_like_a_masters_own_counts(first, second):
    assert len(described(master(1, first), master(2, second))) == 1


def test_versions_come_first():
    assert described(master(1, "--a=1", version="1.33.1"), master(2, "")) == [
        "kube-apiserver is 1.33.1 here, but 1.34.3 there",
        "kube-apiserver has --a=1 here, but not there",
    ]


def test_shared_files_are_compared_by_content():
    flags = "--tls-cert-file=/own --audit-policy-file=/policy --client-ca-file=/ca"
    first = master(1, flags, hashes={"/own": "a", "/policy": "a", "/ca": "a"})
    second = master(2, flags, hashes={"/own": "b", "/policy": "b", "/ca": MISSING})
    assert described(first, second) == [
        "/policy (kube-apiserver --audit-policy-file) has different content here than there",
        "/ca (kube-apiserver --client-ca-file) exists here, but not there",
    ]


def test_what_one_side_lacks_is_not_compared():
    comparison = compare(master(1, "--client-ca-file=/ca", version=""), master(2, "--client-ca-file=/ca"))
    assert comparison.differences == ()
    assert {(API_SERVER, Aspect.VERSION), (API_SERVER, Aspect.FILE), (ETCD, Aspect.FLAG)} <= set(comparison.uncompared)


@pytest.mark.parametrize(
    "flag",
    [
        "--oidc-client-secret=SECRET",
        "--root-password=/SECRET",
        "--etcd-servers=https://root:SECRET@etcd:2379",
        "--oidc-issuer-url=https://login/?a=SECRET",
        "--cloud-options=zone=a,password=SECRET",
        "--vendor=SECRET0123456789abcdef0123456789abcdef",
    ],
)
def test_secret_is_compared_but_never_shown(flag):
    comparison = compare(master(1, flag), master(2, flag.replace("SECRET", "SECRET2")))
    assert len(comparison.differences) == 1
    assert "SECRET" not in repr(comparison)
