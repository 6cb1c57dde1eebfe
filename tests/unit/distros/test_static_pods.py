"""Identifying the control plane components among static pods, and reporting conflicts between them."""

import pytest

from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod, manifest_names
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.distros.static_pods import read_pods
from tests.unit.distros.pods import MANIFEST_DIR, part, pod_facts
from tests.unit.distros.recordings import host


def read(files: dict[str, str], **facts: str) -> tuple[dict[str, ControlPlaneComponent | None], tuple[Finding, ...]]:
    pods, findings = read_pods(host(), pod_facts(files) | facts)
    return {pod.file: pod.component for pod in pods}, findings


def container(text: str) -> str:
    return f"kind: Pod\nmetadata: {{namespace: kube-system}}\nspec: {{containers: [{{{text}}}]}}"


HAPROXY = part("haproxy", "-f", "/etc/haproxy/kube-apiserver.cfg", "--secure-port=8443") + "# before kube-apiserver\n"


@pytest.mark.parametrize(
    ("text", "component"),
    [
        (part("kube-apiserver"), ControlPlaneComponent.API_SERVER),
        (part("/usr/local/bin/kube-scheduler"), ControlPlaneComponent.SCHEDULER),
        (part("etcd", namespace="other"), None),
        (part("etcd", namespace=""), None),
        (HAPROXY, None),
        (
            container("name: a, command: [/go-runner, --log-file=/x, /bin/kube-apiserver, --v=2]"),
            ControlPlaneComponent.API_SERVER,
        ),
        (
            container("name: a, command: [/hyperkube, kube-controller-manager]"),
            ControlPlaneComponent.CONTROLLER_MANAGER,
        ),
        (container("name: a, command: [/hyperkube, apiserver, --v=2]"), ControlPlaneComponent.API_SERVER),
        (
            container('name: a, command: [/bin/sh, -ec, "ulimit -n 9; exec /bin/etcd --name=a"]'),
            ControlPlaneComponent.ETCD,
        ),
        (container('name: a, command: [sh, -c, "etcdctl --cacert /pki/etcd snapshot save x"]'), None),
        (container("name: kube-scheduler, image: x"), ControlPlaneComponent.SCHEDULER),
        (container("name: etcd, command: [/start.sh]"), ControlPlaneComponent.ETCD),
        (
            container("name: a, command: [agent], env: [{name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: b}]"),
            ControlPlaneComponent.ETCD,
        ),
        (container("name: etcd, command: [etcd-backup]"), None),
        (container("name: kms}, {name: a, command: [kube-apiserver]"), ControlPlaneComponent.API_SERVER),
    ],
)
def test_component_is_identified_by_container_command(text: str, component: ControlPlaneComponent | None) -> None:
    parts, findings = read({"any.name~": text})
    assert (parts, findings) == ({"any.name~": component}, ())


def test_pod_flags_and_ports_are_parsed() -> None:
    text = part("kube-apiserver", "--client-ca-file=/pki/ca.crt", more="\n    ports: [{containerPort: 6443}]")
    text += "    volumeMounts: [{name: a, mountPath: /pki/}]\n  volumes: [{name: a, hostPath: {path: /etc/pki}}]\n"
    (pod,), _ = read_pods(host(), pod_facts({"a": text}))
    flags = (("client-ca-file", "/etc/pki/ca.crt"),)
    assert pod == StaticPod(
        f"{MANIFEST_DIR}/a",
        ControlPlaneComponent.API_SERVER,
        "kube-apiserver",
        "kube-system",
        ("",),
        flags,
        frozenset((6443,)),
        ("/etc/pki/ca.crt",),
        container="main",
    )


def test_duplicate_manifest_is_reported_and_moved_too() -> None:
    scheduler = part("kube-scheduler")
    pods, (duplicate,) = read_pods(host(), pod_facts({"a-copy": scheduler, "kube-scheduler.yaml": scheduler}))
    assert manifest_names(pods, ControlPlaneComponent.SCHEDULER) == ("a-copy", "kube-scheduler.yaml")
    assert (duplicate.name, duplicate.severity, duplicate.host) == ("static-pod-twice", Severity.BLOCK, "master-1")
    assert f"{MANIFEST_DIR}/kube-scheduler.yaml and {MANIFEST_DIR}/a-copy" in duplicate.what
    assert f"mv -n {MANIFEST_DIR}/a-copy /etc/kubernetes/" in duplicate.remedy


def test_port_conflict_with_control_plane_is_reported() -> None:
    more = "\n    ports: [{containerPort: 2379}]"
    (finding,) = read({"x": part("other", more=more)})[1]
    assert (finding.name, finding.can_override) == ("static-pod-port", True)
    assert read({"x": part("other", more=more.replace("2379", "80"))})[1] == ()
    api_port = "\n    ports: [{containerPort: 7443}]"
    (finding,) = read({"api": part("kube-apiserver", more=api_port), "x": part("other", more=api_port)})[1]
    assert "port 7443" in finding.what


@pytest.mark.parametrize("text", ["a: [", "", "- 1", "kind: List\nspec: {}", "kind: Pod\nspec: 1", "\t"])
def test_file_that_kubelet_ignores_is_a_warning(text: str) -> None:
    parts, (ignored,) = read({"notes.txt": text})
    assert (parts, ignored.name, ignored.severity) == ({}, "static-pod-ignored", Severity.WARN)
    assert f"{MANIFEST_DIR}/notes.txt" in ignored.what


@pytest.mark.parametrize(
    "spec", ["{containers: 1}", "{containers: [1, {}], volumes: [1, {hostPath: 1}]}", "{containers: [{env: {a: b}}]}"]
)
def test_malformed_spec_does_not_raise(spec: str) -> None:
    assert read({"x": f"kind: Pod\nmetadata: []\nspec: {spec}"}) == ({"x": None}, ())


def test_only_first_yaml_document_is_read() -> None:
    assert read({"x": f"{part('etcd')}---\n{part('kube-apiserver')}"})[0] == {"x": ControlPlaneComponent.ETCD}


def test_moved_manifest_counts_only_if_component_is_missing() -> None:
    aside_directory = f"{MANIFEST_DIR}.kr-20261218-ab"
    etcd, api = part("etcd"), part("kube-apiserver")
    pods, findings = read_pods(
        host(),
        pod_facts(
            {
                "api.yaml": api,
                f"{aside_directory}/old.yaml": api,
                f"{aside_directory}/etcd.yaml": etcd,
                f"{aside_directory}/other": HAPROXY,
            }
        ),
    )
    assert ([pod.path for pod in pods], findings) == ([f"{MANIFEST_DIR}/api.yaml", f"{aside_directory}/etcd.yaml"], ())


def test_unread_manifest_blocks() -> None:
    (finding,) = read({}, unread_pods=f"{MANIFEST_DIR}/huge\n")[1]
    assert (finding.name, finding.severity) == ("static-pod-unread", Severity.BLOCK)
