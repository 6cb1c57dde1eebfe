"""Which files kubelet runs, which parts they are, and what is wrong among them."""

from __future__ import annotations

import pytest

from orchestrator.core.hosts.static_pods import ControlPlaneComponent, StaticPod, manifest_names
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.distros.static_pods import read_pods
from tests.unit.distros.pods import FOLDER, part, pod_facts
from tests.unit.distros.recordings import host


def read(files: dict[str, str], **facts: str) -> tuple[dict[str, ControlPlaneComponent | None], tuple[Finding, ...]]:
    pods, findings = read_pods(host(), pod_facts(files) | facts)
    return {pod.file: pod.part for pod in pods}, findings


def container(text: str) -> str:
    return f"kind: Pod\nmetadata: {{namespace: kube-system}}\nspec: {{containers: [{{{text}}}]}}"


HAPROXY = part("haproxy", "-f", "/etc/haproxy/kube-apiserver.cfg", "--secure-port=8443") + "# before kube-apiserver\n"


@pytest.mark.parametrize(
    ("text", "found"),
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
def test_a_part_is_known_by_what_its_container_starts(text: str, found: ControlPlaneComponent | None) -> None:
    parts, findings = read({"any.name~": text})
    assert (parts, findings) == ({"any.name~": found}, ())


def test_flags_and_ports_of_a_pod() -> None:
    text = part("kube-apiserver", "--client-ca-file=/pki/ca.crt", more="\n    ports: [{containerPort: 6443}]")
    text += "    volumeMounts: [{name: a, mountPath: /pki/}]\n  volumes: [{name: a, hostPath: {path: /etc/pki}}]\n"
    (pod,), _ = read_pods(host(), pod_facts({"a": text}))
    flags = (("client-ca-file", "/etc/pki/ca.crt"),)
    assert pod == StaticPod(
        f"{FOLDER}/a",
        ControlPlaneComponent.API_SERVER,
        "kube-apiserver",
        "kube-system",
        ("",),
        flags,
        frozenset((6443,)),
        ("/etc/pki/ca.crt",),
    )


def test_a_copy_is_found_and_moved_with_the_rest() -> None:
    scheduler = part("kube-scheduler")
    pods, (twice,) = read_pods(host(), pod_facts({"a-copy": scheduler, "kube-scheduler.yaml": scheduler}))
    assert manifest_names(pods, ControlPlaneComponent.SCHEDULER) == ("a-copy", "kube-scheduler.yaml")
    assert (twice.name, twice.severity, twice.host) == ("static-pod-twice", Severity.BLOCK, "master-1")
    assert f"{FOLDER}/kube-scheduler.yaml and {FOLDER}/a-copy" in twice.what
    assert f"mv -n {FOLDER}/a-copy /etc/kubernetes/" in twice.remedy


def test_a_pod_in_the_way_of_the_control_plane() -> None:
    more = "\n    ports: [{containerPort: 2379}]"
    (finding,) = read({"x": part("other", more=more)})[1]
    assert (finding.name, finding.can_override) == ("static-pod-port", True)
    assert read({"x": part("other", more=more.replace("2379", "80"))})[1] == ()
    own = "\n    ports: [{containerPort: 7443}]"
    (finding,) = read({"api": part("kube-apiserver", more=own), "x": part("other", more=own)})[1]
    assert "port 7443" in finding.what


@pytest.mark.parametrize("text", ["a: [", "", "- 1", "kind: List\nspec: {}", "kind: Pod\nspec: 1", "\t"])
def test_what_kubelet_does_not_run_is_told(text: str) -> None:
    parts, (ignored,) = read({"notes.txt": text})
    assert (parts, ignored.name, ignored.severity) == ({}, "static-pod-ignored", Severity.WARN)
    assert f"{FOLDER}/notes.txt" in ignored.what


@pytest.mark.parametrize(
    "spec", ["{containers: 1}", "{containers: [1, {}], volumes: [1, {hostPath: 1}]}", "{containers: [{env: {a: b}}]}"]
)
def test_nothing_in_a_file_ends_the_program(spec: str) -> None:
    assert read({"x": f"kind: Pod\nmetadata: []\nspec: {spec}"}) == ({"x": None}, ())


def test_of_several_documents_kubelet_reads_the_first() -> None:
    assert read({"x": f"{part('etcd')}---\n{part('kube-apiserver')}"})[0] == {"x": ControlPlaneComponent.ETCD}


def test_files_that_a_run_has_moved_away_count_where_the_folder_has_none() -> None:
    away = f"{FOLDER}.kr-20261218-ab"
    etcd, api = part("etcd"), part("kube-apiserver")
    pods, findings = read_pods(
        host(),
        pod_facts({"api.yaml": api, f"{away}/old.yaml": api, f"{away}/etcd.yaml": etcd, f"{away}/other": HAPROXY}),
    )
    assert ([pod.path for pod in pods], findings) == ([f"{FOLDER}/api.yaml", f"{away}/etcd.yaml"], ())


def test_a_file_that_was_not_read_blocks() -> None:
    (finding,) = read({}, unread_pods=f"{FOLDER}/huge\n")[1]
    assert (finding.name, finding.severity) == ("static-pod-unread", Severity.BLOCK)
