"""Queries of a host's own member and API server: the values that the scripts need, and parsers for the responses."""

import re
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import api_addresses
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.etcd.members import Range, ResponseError, parse_range
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory

MAX_NAMES_BYTES = 24 << 20
"""The memory limit for the names that are collected from all pages of a paginated etcd range request."""


class NameBudget:
    """Tracks the memory used by collected names, because a faulty host could report millions of them."""

    def __init__(self) -> None:
        self.used_bytes = 0

    def charge(self, name: str, entry_bytes: int) -> None:
        """Count a name plus ``entry_bytes`` of related data. Raises ``ResponseError`` if the limit is exceeded."""
        self.used_bytes += len(name) * (1 if name.isascii() else 4) + entry_bytes
        if self.used_bytes > MAX_NAMES_BYTES:
            raise ResponseError(f"the names in its keys take more than {MAX_NAMES_BYTES >> 20} MiB")


def peer_values(etcd: EtcdConfig) -> dict[str, str]:
    tls = etcd.peer_tls
    return {
        "peer_url": etcd.peer_url,
        "peer_address": etcd.address,
        "peer_ca": tls.ca,
        "peer_cert": tls.cert,
        "peer_key": tls.key,
    }


def client_values(etcd: EtcdConfig) -> dict[str, str]:
    """Return the script values for queries on the client port, or on etcd's HTTP-only port if there is one.

    The script falls back to the peer certificate if etcd's server certificate is not valid for client authentication.
    """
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


def api_values(host: Host, facts: HostFacts, run: str) -> ScriptValues:
    """Return the script values for queries to the host's API server.

    The script keeps private files in that run's directory.
    """
    return {
        "port": str(facts.api.port),
        "private": f"{host.paths.state}/{run}",
        "kubeconfig": host.paths.kubeconfig,
        "addresses": api_addresses(host, facts),
    }


def read_range(stdout: bytes) -> Range:
    """Parse etcd's response to a range request. Raises ``ResponseError``."""
    return parse_range(read_response_body(stdout))


def read_response_body(stdout: bytes) -> str:
    """Return the body of etcd's response, which may be compressed.

    Raises ``ResponseError``, with the member's own message if it refused the request.
    """
    decompressed = b"".join(decompress_output(memoryview(stdout), MAX_OUTPUT_BYTES))
    if estimate_parse_memory(decompressed) > MAX_PARSE_MEMORY_BYTES:
        raise ResponseError(MEMORY_LIMIT_MESSAGE)
    response = parse_http(decompressed.decode("utf-8", "replace"))
    if not response.status:
        raise ResponseError("no response on its client port")
    if response.status != 200:
        raise ResponseError(f"its response is HTTP {response.status}: {' '.join(response.body.split())[:200]}")
    return response.body


@dataclass(frozen=True, slots=True)
class RawHttpResponse:
    """An HTTP response. Status 0 means that there was no response. Header names are in lower case."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: str = ""


def parse_http(text: str) -> RawHttpResponse:
    """Parse a response as `curl --include` and `openssl s_client` print it. Any other text gives status 0."""
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    lines = head.splitlines()
    match = re.match(r"HTTP/\S+ (\d{3})", lines[0]) if lines else None
    if not match:
        return RawHttpResponse()
    pairs = (line.partition(":") for line in lines[1:])
    headers = {name.strip().lower(): value.strip() for name, _, value in pairs}
    return RawHttpResponse(int(match[1]), headers, body)


_GZIP_MAGIC, _GZIP_WINDOW = b"\x1f\x8b", 31
_CHUNK_BYTES = 1 << 10
"""How much input is decompressed at a time. Deflate expands by at most 1032 to 1, so this gives about a megabyte."""


def decompress_output(output: memoryview, max_bytes: int) -> Iterator[bytes]:
    """Yield in small pieces the output that a host has compressed for a slow connection (`lib/facts/maybe_gzip.sh`).

    Plain output, from a host without gzip, is passed through.
    Raises ``ResponseError`` if the output is damaged or expands to more than ``max_bytes``.
    """
    decompressor = OutputDecompressor(max_bytes)
    yield from decompressor.feed(output)


class OutputDecompressor:
    """Does the work of `decompress_output` for output that arrives in parts."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._done_bytes = 0
        self._is_compressed: bool | None = None
        self._zlib = zlib.decompressobj(_GZIP_WINDOW)

    def feed(self, part: memoryview) -> Iterator[bytes]:
        if self._is_compressed is None:
            self._is_compressed = part[:2] == _GZIP_MAGIC
        for start in range(0, len(part), _CHUNK_BYTES):
            if self._zlib.eof:
                return
            chunk = part[start : start + _CHUNK_BYTES]
            try:
                piece = self._zlib.decompress(chunk) if self._is_compressed else bytes(chunk)
            except zlib.error as error:
                raise ResponseError("its response is damaged: it cannot be decompressed") from error
            self._done_bytes += len(piece)
            if self._done_bytes > self._max_bytes:
                raise ResponseError(f"its response has more than {self._max_bytes >> 20} MiB")
            yield piece
