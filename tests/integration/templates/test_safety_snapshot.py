"""A safety snapshot from etcd's gateway is either complete or absent."""

import contextlib
import shutil
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness import snapshots
from harness.certificates import CertificateAuthority
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.checks.health import explain_failed_snapshot
from tests.integration.templates.host import FakeHost, ScriptResult, client_values
from tests.support import builders


def take_safety_snapshot(host: FakeHost, url: str, member: object = "") -> ScriptResult:
    return host.act("safeguard/take.sh", member=member, **client_values(url))


def test_gateway_sends_complete_snapshot(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    safety = host.folder / "safety.db"
    with snapshots.running(member, tmp_path / "etcd"):
        for number in range(40):
            snapshots.put(member, f"/registry/pods/{number}", bytes(range(256)) * 64)
        revision = snapshots.call(member, "maintenance/status", {})["header"]["revision"]
        result = take_safety_snapshot(host, member.client_url)
        assert result.returncode == 0, result.stdout + result.stderr
    facts = open_snapshot(safety).facts
    assert (facts.revision, facts.hashed) == (int(revision), True)
    assert safety.stat().st_mode & 0o777 == 0o600
    before = safety.read_bytes()
    assert take_safety_snapshot(host, member.client_url).returncode == 0, "taken once"
    assert safety.read_bytes() == before


def test_unreachable_member_leaves_no_snapshot(host: FakeHost) -> None:
    result = take_safety_snapshot(host, "http://127.0.0.1:1")
    assert result.returncode == 1
    assert "did not send a snapshot" in result.stdout
    assert not (host.folder / "safety.db").exists()


def test_etcdctl_is_used_if_gateway_is_disabled(host: FakeHost, tmp_path: Path) -> None:
    """The script finds etcdctl next to the binary of the etcd that has the data open."""
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "etcd"):
        snapshots.put(member, "/registry/pods/a", b"x")
    with snapshots.running(member, tmp_path / "etcd", "--enable-grpc-gateway=false"):
        result = take_safety_snapshot(host, member.client_url, tmp_path / "etcd/member")
    assert result.returncode == 0, result.stdout + result.stderr
    assert open_snapshot(host.folder / "safety.db").facts.live_keys == 1
    assert (host.folder / "safety.db").stat().st_mode & 0o777 == 0o600


# --- Over TLS -------------------------------------------------------------------------------------------

NEEDED = "awk base64 cat chmod cut env grep head kill mv od openssl printf rm sh sha256sum stat sync tail timeout tr wc"


@contextlib.contextmanager
def running_with_tls(directory: Path) -> Iterator[tuple[snapshots.Member, Path]]:
    """Run a member that requires client certificates. Yield the member and the directory of its certificates."""
    ca = CertificateAuthority.new("ca")
    ca.issue(directory / "peer", ["127.0.0.1"])
    (directory / "ca.crt").write_bytes(ca.pem)
    (member,) = snapshots.members("etcd0")
    client, peer = (url.replace("http:", "https:") for url in (member.client_url, member.peer_url))
    tls = [
        f"--{name}-file={directory}/peer.{name.rpartition('-')[2][:4].replace('cert', 'crt')}"
        for name in ("cert", "key")
    ]
    argv = [
        str(snapshots.ETCD), "--name=etcd0", f"--data-dir={directory}/etcd", f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=etcd0={peer}", "--client-cert-auth", f"--trusted-ca-file={directory}/ca.crt", *tls,
        "--peer-client-cert-auth", f"--peer-trusted-ca-file={directory}/ca.crt", "--quota-backend-bytes=8589934592",
        *(flag.replace("--", "--peer-") for flag in tls), "--log-level=error",
    ]  # fmt: skip
    context = ssl.create_default_context(cafile=directory / "ca.crt")
    context.load_cert_chain(directory / "peer.crt", directory / "peer.key")
    process = subprocess.Popen(argv)
    try:
        deadline = time.monotonic() + 30
        while True:
            with contextlib.suppress(OSError):
                urllib.request.urlopen(f"{client}/health", timeout=2, context=context)
                break
            assert time.monotonic() < deadline
            time.sleep(0.1)
        yield member, directory
    finally:
        process.terminate()
        process.wait(30)


@pytest.mark.parametrize("client", ["curl", "openssl"])
def test_snapshot_over_tls_with_curl_or_openssl(host: FakeHost, tmp_path: Path, client: str) -> None:
    if client == "openssl":
        for name in NEEDED.split():
            path = shutil.which(name)
            assert path
            (host.programs / name).symlink_to(path)
        host = replace(host, environment={"PATH": str(host.programs)})
    with running_with_tls(tmp_path) as (member, pki):
        url = member.client_url.replace("http:", "https:")
        stranger = (pki / "ca.crt", pki / "gone.crt", pki / "gone.key")
        peer = (pki / "ca.crt", pki / "peer.crt", pki / "peer.key")
        result = host.act("safeguard/take.sh", **client_values(url, stranger, peer))
    assert result.returncode == 0, result.stdout + result.stderr
    assert open_snapshot(host.folder / "safety.db").facts.hashed


def test_address_that_the_certificate_lacks_is_named(host: FakeHost, tmp_path: Path) -> None:
    with running_with_tls(tmp_path) as (member, pki):
        url = member.client_url.replace("http://127.0.0.1", "https://localhost")
        tls = (pki / "ca.crt", pki / "peer.crt", pki / "peer.key")
        result = host.act("safeguard/take.sh", member=tmp_path / "etcd/member", **client_values(url, tls, tls))
    assert result.returncode == 1
    assert f"certificate is not valid for {url}" in result.stdout


@pytest.mark.full
def test_etcdctl_that_cannot_connect_gives_up(host: FakeHost, tmp_path: Path) -> None:
    member, stopped = snapshots.members("etcd0", "etcd1")
    with snapshots.running(member, tmp_path / "etcd"):
        result = take_safety_snapshot(host, stopped.client_url, tmp_path / "etcd/member")
    assert result.returncode == 1
    assert "etcdctl cannot connect" in result.stdout


def test_refusal_by_etcds_authentication_is_explained(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "etcd"):
        for words in ("user add root:secret", "auth enable"):
            subprocess.run([snapshots.ETCDCTL, "--endpoints", member.client_url, *words.split()], check=True)
        result = take_safety_snapshot(host, member.client_url, tmp_path / "etcd/member")
    facts = builders.masters(quorum=True)["master-1"]
    assert facts.member.live
    facts = builders.altered(facts, live=replace(facts.member.live, requires_user=True))
    explanation = explain_failed_snapshot(facts, result.stdout)
    assert "user name is empty" in explanation
    assert "--user=root snapshot save" in explanation


def test_no_snapshot_is_requested_from_unresponsive_member(host: FakeHost) -> None:
    host.program("curl", "exit 28")
    result = host.act("safeguard/take.sh", **client_values("http://127.0.0.1:1"))
    assert (result.returncode, "does not respond" in result.stdout) == (1, True)
