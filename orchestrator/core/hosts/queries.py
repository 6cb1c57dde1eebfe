"""Questions to a host's own member and API server: the values of the scripts, and the answer about keys."""

from __future__ import annotations

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.http import parse_http
from orchestrator.core.hosts.network import api_addresses
from orchestrator.core.hosts.packed import unpack
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.header import Values
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.etcd.members import AnswerError, Range, parse_range
from orchestrator.parse_limit import TOO_HEAVY, WEIGHT_MAX, weight

NAMES_BYTES_MAX = 24 << 20
"""The memory for names that are kept from page to page."""


class Names:
    """Counts the memory for the names that a reader keeps. A host can make up millions of them."""

    def __init__(self) -> None:
        self.used_bytes = 0

    def keep(self, name: str, entry_bytes: int) -> None:
        """Count a name and what is kept with it. Raises ``AnswerError`` if there is no room."""
        self.used_bytes += len(name) * (1 if name.isascii() else 4) + entry_bytes
        if self.used_bytes > NAMES_BYTES_MAX:
            raise AnswerError(f"the names in its keys take more than {NAMES_BYTES_MAX >> 20} MiB")


def peer_values(etcd: EtcdConfig) -> dict[str, str]:
    """The values for questions on the peer port."""
    tls = etcd.peer_tls
    return {
        "peer_url": etcd.peer_url,
        "peer_address": etcd.address,
        "peer_ca": tls.ca,
        "peer_cert": tls.cert,
        "peer_key": tls.key,
    }


def client_values(etcd: EtcdConfig) -> dict[str, str]:
    """The values for questions on the client port, or on the one that etcd keeps for HTTP alone. The peers' certificate
    is tried if the server's is not valid for clients."""
    tls, peer = etcd.client_tls, etcd.peer_tls
    return {
        "client_url": etcd.gateway_url,
        "client_address": etcd.client_address,
        "client_ca": tls.ca,
        "client_cert": tls.cert,
        "client_key": tls.key,
        "peer_cert": peer.cert,
        "peer_key": peer.key,
    }


def api_values(host: Host, view: HostFacts, run: str) -> Values:
    """The values for questions to the host's API server during that run."""
    return {
        "port": str(view.api.port),
        "private": f"{host.paths.state}/{run}",
        "kubeconfig": host.paths.kubeconfig,
        "addresses": api_addresses(host, view),
    }


def read_range(stdout: bytes) -> Range:
    """Parse an answer about keys, packed or not. Raises ``AnswerError`` with the member's own words if it refused."""
    unpacked = b"".join(unpack(memoryview(stdout), MAX_OUTPUT_BYTES))
    if weight(unpacked) > WEIGHT_MAX:
        raise AnswerError(TOO_HEAVY)
    answer = parse_http(unpacked.decode("utf-8", "replace"))
    if not answer.status:
        raise AnswerError("no answer on its client port")
    if answer.status != 200:
        raise AnswerError(f"its answer is HTTP {answer.status}: {' '.join(answer.body.split())[:200]}")
    return parse_range(answer.body)
