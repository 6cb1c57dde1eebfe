"""A host's facts about its kubelet and API credentials, read with a real shell and openssl."""

import base64
from dataclasses import replace

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.core.hosts.kubelet import parse_kubelet
from orchestrator.core.hosts.start_requirements import read_start_requirements


def kubelet_of(host, arguments, environment_file=""):
    unit = f"ExecStart={{ path=/usr/bin/kubelet ; argv[]=/usr/bin/kubelet {arguments} ; pid=0 }}"
    unit += f"\nEnvironmentFiles={environment_file} (ignore_errors=yes)" if environment_file else ""
    (host.root / "unit").write_text(unit)
    host.program("systemctl", f'case "$*" in *ExecStart,*) cat "{host.root}/unit" ;; esac')
    values = {"state": host.state, "hosts": host.root / "hosts", "kubelet": "kubelet.service", "units": ()}
    # In a network namespace of its own, the probe ignores any kubelet that runs on this machine.
    isolated = replace(host, shell=("unshare", "--map-root-user", "--net", *host.shell))
    return parse_kubelet(isolated.facts("observe/host.sh", **values))


@pytest.mark.e2e
def test_stopped_kubelet_is_read_from_its_unit_and_files(host):
    (host.root / "config").write_text("containerRuntimeEndpoint: unix:///run/containerd/containerd.sock\n")
    (host.root / "flags").write_text('# --hostname-override=comment\nARGS="--hostname-override=ip-7 --v=2"\n')
    kubelet = kubelet_of(host, f"--config {host.root}/config $ARGS", host.root / "flags")
    assert (kubelet.configured_for, kubelet.configured_name) == ("containerd", "ip-7")


@pytest.mark.e2e
def test_flag_overrides_the_configuration_and_a_variable_is_unknown(host):
    (host.root / "config").write_text("containerRuntimeEndpoint: unix:///run/containerd/containerd.sock\n")
    flags = f"--config={host.root}/config --container-runtime-endpoint=unix:///run/cri-dockerd.sock"
    kubelet = kubelet_of(host, f"{flags} --hostname-override=${{NODE}}")
    assert (kubelet.configured_for, kubelet.configured_name) == ("docker", "")


@pytest.mark.e2e
def test_certificate_is_found_relative_to_the_kubeconfig(host):
    CertificateAuthority.new("ca").issue(host.root / "client", ["worker"])
    (host.root / "kubeconfig").write_text("users:\n- user:\n    client-certificate: client.crt\n")
    certificate = kubelet_of(host, f"--kubeconfig={host.root}/kubeconfig").certificate
    assert certificate.path == f"{host.root}/kubeconfig"
    assert certificate.ends.endswith("GMT")


def test_first_kubeconfig_with_credentials_is_the_login(host):
    data = base64.b64encode(b"secret").decode()
    (host.root / "no-key").write_text(f"client-certificate-data: {data}\nclient-key: /absent\n")
    (host.root / "good").write_text(f"client-certificate-data: {data}\nclient-key-data: {data}\n")
    paths = [str(host.root / name) for name in ("absent", "no-key", "good", "unasked")]
    result = host.look("observe/needs.sh", needs="\n".join(f"login {path}" for path in paths))
    logins = read_start_requirements(
        host.facts("observe/needs.sh", needs="\n".join(f"login {path}" for path in paths))
    ).logins
    assert [(path, bool(fault)) for path, fault in logins] == [(paths[0], True), (paths[1], True), (paths[2], False)]
    assert "secret" not in result.stdout + result.stderr


def test_controllers_start_even_if_the_api_server_never_gets_ready(host):
    host.program("curl", "exit 7")
    result = host.act("api/wait.sh", port=6443, seconds=0, addresses=("127.0.0.1",))
    assert (result.returncode, "start anyway" in result.stdout) == (0, True)


@pytest.mark.e2e
def test_ca_bundle_is_read_inline_or_from_its_file_without_a_key(host):
    bundle = CertificateAuthority.new("old").pem + CertificateAuthority.new("new").pem
    (host.root / "ca.crt").write_bytes(bundle + b"-----BEGIN PRIVATE KEY-----\nsecret\n")
    expected = {
        "certificate-authority: ca.crt": bundle.decode().strip(),
        f"certificate-authority-data: {base64.b64encode(bundle).decode()}": bundle.decode().strip(),
        "certificate-authority: missing.crt": "",
        "certificate-authority: ca.crt\n- cluster:\n    server: https://other": "",
    }
    for setting, authorities in expected.items():
        (host.root / "kubeconfig").write_text(f"clusters:\n- cluster:\n    server: https://api\n    {setting}\n")
        assert kubelet_of(host, f"--kubeconfig={host.root}/kubeconfig").authorities == authorities


@pytest.mark.e2e
def test_reset_host_has_neither_a_kubeconfig_nor_one_to_bootstrap_from(host):
    flags = (
        f"--bootstrap-kubeconfig={host.root}/bootstrap --kubeconfig={host.root}/kubeconfig --config={host.root}/config"
    )
    reset = replace(kubelet_of(host, flags), running_on=())
    assert reset.is_reset
    assert replace(reset, running_on=("containerd",)).is_reset
    assert not replace(reset, running_on=("containerd",), lacks_config=False).is_reset
    for unknown in ("", "--kubeconfig=$FILE", "--kubeconfig=relative"):
        assert not kubelet_of(host, unknown).lacks_kubeconfig
    for name in ("bootstrap", "kubeconfig"):
        (host.root / name).touch()
        assert not kubelet_of(host, flags).lacks_kubeconfig
        (host.root / name).unlink()
