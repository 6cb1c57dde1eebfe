"""Checking what the control plane needs to start again, on this machine and with real certificates."""

import base64
import subprocess
from pathlib import Path

from orchestrator.core.checks.node import check_start_requirements
from orchestrator.core.checks.trust import check_certificate_expiry
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.start_requirements import (
    KUBELET_KUBECONFIG,
    format_requirements,
    qualified_image_name,
    read_start_requirements,
)
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.finding import Severity
from tests.integration.templates.host import FakeHost


def certificate(path: Path, days: int) -> bytes:
    subject = ("-subj", "/CN=test", "-days", str(days))
    key = str(path.with_suffix(".key"))
    argv = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    subprocess.run([*argv, *subject, "-keyout", key, "-out", str(path)], check=True, capture_output=True)
    return path.read_bytes()


def with_runtime(host: FakeHost, *images: str) -> None:
    """Simulate containerd with these images as the only runtime."""
    host.program("systemctl", "echo inactive && echo active && echo inactive")
    host.program("ctr", "\n".join(f"echo {image}" for image in images) or ":")


def test_certificates_are_read_from_files_and_kubeconfigs(host: FakeHost) -> None:
    with_runtime(host)
    for name, days in (("fine.crt", 100), ("soon.crt", 20)):
        certificate(host.root / name, days)
    inside = base64.b64encode((host.root / "soon.crt").read_bytes()).decode()
    (host.root / "inside.conf").write_text(f"users:\n- user:\n    client-certificate-data: {inside}\n")
    (host.root / "named.conf").write_text(f"    client-certificate: {host.root}/fine.crt\n")
    (host.root / "cut.crt").write_text("-----BEGIN CERTIFICATE-----\n")
    lines = [f"certificate {host.root}/{name}" for name in ("fine.crt", "soon.crt", "cut.crt", "absent.crt")]
    lines += [f"kubeconfig {host.root}/{name}" for name in ("inside.conf", "named.conf")]
    requirements = read_start_requirements(host.facts("observe/needs.sh", needs="\n".join(lines)))
    states = {Path(entry.path).name: entry.state for entry in requirements.certificates}
    assert states == {"fine.crt": "", "soon.crt": "soon", "cut.crt": "unread", "inside.conf": "soon", "named.conf": ""}
    assert all(entry.ends.endswith("GMT") for entry in requirements.certificates if entry.state != "unread")


def test_servers_are_read_from_kubeconfigs(host: FakeHost) -> None:
    with_runtime(host)
    path = host.root / "scheduler.conf"
    path.write_text("clusters:\n- cluster:\n    server: https://10.0.0.1:6443\nusers:\n- user:\n    token: secret\n")
    requirements = read_start_requirements(
        host.facts("observe/needs.sh", needs=f"kubeconfig {path}\nkubeconfig {host.root}/absent")
    )
    assert requirements.servers == ((str(path), "https://10.0.0.1:6443"),)


def test_missing_files_and_images_are_reported(host: FakeHost) -> None:
    with_runtime(host, "registry.k8s.io/etcd:3.5.1", "docker.io/library/own:1")
    images = ("registry.k8s.io/etcd:3.5.1", "own:1", "registry.k8s.io/gone:1")
    lines = [f"image {image} {qualified_image_name(image)}" for image in images]
    lines += [f"file {host.root}/state", f"file {host.root}/gone.yaml"]
    requirements = read_start_requirements(host.facts("observe/needs.sh", needs="\n".join(lines)))
    assert (requirements.missing_files, requirements.missing_images) == (
        (f"{host.root}/gone.yaml",),
        ("registry.k8s.io/gone:1",),
    )
    host.program("ctr", "exit 1")  # the runtime cannot list its images
    assert read_start_requirements(host.facts("observe/needs.sh", needs="\n".join(lines))).missing_images == ()


def test_hung_runtime_is_not_queried_for_images(host: FakeHost) -> None:
    with_runtime(host)
    requirements = read_start_requirements(
        host.facts("observe/needs.sh", needs="image own:1 own:1", hung="docker containerd")
    )
    assert (requirements.missing_images, [call for call in host.calls if call.startswith("ctr")]) == ((), [])


def test_image_is_not_missing_if_only_the_other_runtime_answers(host: FakeHost) -> None:
    """Docker's containerd also runs, but has none of Docker's images."""
    with_runtime(host)
    host.program("systemctl", "echo active && echo active && echo inactive")
    host.program("docker", "exit 124")  # as if it had taken too long
    for hung in ("", "docker"):
        assert (
            read_start_requirements(host.facts("observe/needs.sh", needs="image own:1 own:1", hung=hung)).missing_images
            == ()
        )


def test_findings_name_the_component_with_the_requirement() -> None:
    flags = (("tls-cert-file", "/pki/a.crt"), ("kubeconfig", "/etc/c.conf"), ("etcd-certfile", "/pki/old.crt"))
    pod = StaticPod("/m/a", ControlPlaneComponent.API_SERVER, images=("api:1",), flags=flags, files=("/etc/enc.yaml",))
    lines = format_requirements([pod, StaticPod("/m/b", None, images=("other:1",))]).splitlines()
    assert lines == [
        f"kubeconfig {KUBELET_KUBECONFIG}",
        "file /etc/enc.yaml",
        "image api:1 docker.io/library/api:1",
        *(f"hash {path}" for _, path in flags),
        "certificate /pki/a.crt",
        "kubeconfig /etc/c.conf",
        "certificate /pki/old.crt",
    ]
    certificates = (
        "/etc/c.conf\tunread\t\t\n"
        "/pki/a.crt\tsoon\tJan 1 00:00:00 2027 GMT\t\n"
        "/pki/old.crt\texpired\tJan 1 00:00:00 2025 GMT\t"
    )
    facts = {"missing_needs": "file /etc/enc.yaml\nimage api:1", "needed_certificates": certificates}
    master = HostFacts("m1", pods=(pod,), needs=read_start_requirements(facts))
    findings = list(check_start_requirements(Host(name="m1", role=Role.MASTER, address="10.0.0.1", node="m1"), master))
    assert [(finding.name, finding.severity) for finding in findings] == [
        ("missing-file", Severity.BLOCK),
        ("missing-image", Severity.BLOCK),
        ("certificate-unread", Severity.BLOCK),
    ]
    assert all("kube-apiserver" in finding.what and finding.remedy for finding in findings)
    expired, soon = check_certificate_expiry({"m1": master})
    assert ("/pki/old.crt (Jan 1 00:00:00 2025 GMT)" in expired.what, soon.severity) == (True, Severity.WARN)


def test_image_names_are_qualified_as_in_containerd() -> None:
    assert qualified_image_name("etcd") == "docker.io/library/etcd:latest"
    assert qualified_image_name("calico/node:v3") == "docker.io/calico/node:v3"
    assert qualified_image_name("localhost:5000/a") == "localhost:5000/a:latest"
    assert qualified_image_name("registry.k8s.io/etcd:3.5@sha256:01") == "registry.k8s.io/etcd@sha256:01"


def test_error_of_the_daemon_is_not_a_missing_image(host: FakeHost) -> None:
    host.program("systemctl", "echo inactive && echo inactive && echo active")
    host.program("crictl", 'case $* in *gone*) echo "no such image" ;; *) echo "rpc error" ;; esac >&2; exit 1')
    found = read_start_requirements(host.facts("observe/needs.sh", needs="image gone gone\nimage own own"))
    assert (found.missing_images, bool(found.unknown_images)) == (("gone",), True)
