"""A host queries its own real etcd, which listens on all addresses and verifies peer certificates."""

import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness import snapshots
from harness.certificates import CertificateAuthority
from harness.commands import wait
from orchestrator.core.checks.etcd import check_verification_possible
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_host import read_volume
from tests.integration.templates.host import FakeHost, peer_values, volume_values
from tests.support.builders import inventory, masters


def own_address() -> str:
    """Return a non-loopback address of this machine. Connecting a UDP socket sends nothing."""
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.connect(("192.0.2.1", 9))
        return str(probe.getsockname()[0])


def is_healthy(member: snapshots.Member) -> bool:
    try:
        return snapshots.request(member.client_port, "GET", "/health").status == 200
    except ConnectionError:
        return False


@contextmanager
def running_member(directory: Path, names: Sequence[str]) -> Iterator[dict[str, object]]:
    """Run a member whose peer certificate has these names, and yield the values for the volume query."""
    (member,), ca = snapshots.members("etcd0"), CertificateAuthority.new("ca")
    tls = (directory / "ca.crt", directory / "peer.crt", directory / "peer.key")
    tls[0].write_bytes(ca.pem)
    ca.issue(directory / "peer", names)
    url = f"https://{own_address()}:{member.peer_port}"
    flags = [f"--peer-{name}-file={path}" for name, path in zip(("trusted-ca", "cert", "key"), tls, strict=True)]
    flags += [f"--listen-peer-urls=https://0.0.0.0:{member.peer_port}", "--peer-client-cert-auth"]
    flags += [f"--initial-advertise-peer-urls={url}", f"--initial-cluster=etcd0={url}"]
    with snapshots.start(member, directory / "data", *flags) as process:
        try:
            wait(lambda: is_healthy(member), "etcd")
            yield volume_values(directory / "data", directory, url, member.client_url) | peer_values(url, tls)
        finally:
            process.kill()


def observe(host: FakeHost, values: dict[str, object]) -> HostFacts:
    return read_volume(masters()["master-1"], host.facts("observe/volume.sh", **values))


def test_certificate_need_not_cover_loopback(host: FakeHost, tmp_path: Path) -> None:
    with running_member(tmp_path, [own_address()]) as values:
        assert observe(host, values).member.has_quorum


def test_refusing_member_blocks_but_stopped_member_does_not(host: FakeHost, tmp_path: Path) -> None:
    with running_member(tmp_path, ["10.9.9.9"]) as values:
        (finding,) = check_verification_possible(inventory().masters[0], observe(host, values))
    assert finding.name == "member-refuses"
    assert f"{values['peer_url']}: curl: (60)" in finding.what
    assert not list(check_verification_possible(inventory().masters[0], observe(host, values)))


@pytest.mark.parametrize("requests", [1, 2, 3, 4])
def test_member_that_dies_during_query_does_not_block(host: FakeHost, tmp_path: Path, requests: int) -> None:
    """With damaged data, etcd opens its ports, exits and is restarted. The fake server closes a few connections."""
    with running_member(tmp_path, [own_address()]) as values:
        port = int(str(values["peer_url"]).rpartition(":")[2])

    def hang_up(listening: socket.socket) -> None:
        for _ in range(requests - 1):
            listening.accept()[0].close()
        with listening.accept()[0]:
            listening.close()

    threading.Thread(target=hang_up, args=(socket.create_server(("", port)),), daemon=True).start()
    assert not list(check_verification_possible(inventory().masters[0], observe(host, values)))
