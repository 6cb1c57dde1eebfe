"""Small responses from a host must not cause excessive memory use or endless work."""

import gzip
import json
import subprocess
import sys
import tracemalloc
from base64 import b64encode
from collections.abc import Callable

import pytest

from orchestrator.core.backups.salvage import read_candidate
from orchestrator.core.cost.comparison import KeyComparison, merge_namespaces
from orchestrator.core.cost.live_keys import KEYS_PER_PAGE, MAX_KEYS, KeyPage, check_page_size, read_key_page
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.verification.evidence import KeyStatistics
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.wal import WalError
from orchestrator.frozen import canonical_json
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, estimate_model_memory, estimate_parse_memory
from tests.integration.bombs import BOMBS
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.unit.distros.recordings import recorded
from tests.unit.etcd.wal_files import NAME

KEY = (b"/registry/pods/a/b", 1)


def read_wal(content: bytes) -> object:
    return read_candidate(HostFacts("master-1"), f"{NAME}\n".encode() + content)


@pytest.mark.parametrize("read", [read_key_page, read_wal])
def test_gzip_bomb_takes_little_memory(read: Callable[[bytes], object]) -> None:
    bomb = gzip.compress(b"\xff" * (64 << 20), 1)
    tracemalloc.start()
    try:
        with pytest.raises((ResponseError, WalError)):
            read(bomb)
        assert tracemalloc.get_traced_memory()[1] < 16 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(
    ("keys", "remaining_keys", "keys_read"),
    [(1, 2, 0), (KEYS_PER_PAGE, 10**18, 0), (KEYS_PER_PAGE, KEYS_PER_PAGE + 1, MAX_KEYS)],
)
def test_endless_pagination_is_refused(keys: int, remaining_keys: int, keys_read: int) -> None:
    with pytest.raises(ResponseError):
        check_page_size(KeyPage((KEY,) * keys, 1, b"further", remaining_keys), keys_read)


def test_full_page_and_short_last_page_are_accepted() -> None:
    check_page_size(KeyPage((KEY,) * KEYS_PER_PAGE, 1, b"further", KEYS_PER_PAGE + 1), 0)
    check_page_size(KeyPage((KEY,), 1, None, 1), KEYS_PER_PAGE)


@pytest.mark.full
@pytest.mark.parametrize("name", BOMBS)
def test_heaviest_response_needs_less_than_150_mb(name: str) -> None:
    peak_bytes = int(subprocess.check_output([sys.executable, "-m", "tests.integration.bombs", name]))
    assert peak_bytes < 150_000_000


@pytest.mark.parametrize(
    "string", ['"', "\\", "{ a, b; }", '\\"{' * 30_000], ids=["quote", "backslash", "script", "long"]
)
def test_strings_neither_count_as_models_nor_hide_them(string: str) -> None:
    def model_bytes(value: str) -> int:
        text = json.dumps([value, {}, value, {}]).encode()
        return estimate_model_memory(text) - estimate_parse_memory(text)

    assert model_bytes(string) == model_bytes("") > 0


def test_responses_of_largest_clusters_stay_below_weight_limit() -> None:
    """Kubernetes supports 5,000 Nodes and 10,000 Services. With IPVS, each Service is an address of every host."""
    service = f" |-- 10.100.200.100\n /32 host LOCAL\n{'f' * 32} 04 80 00 80 kube-ipvs0\n"
    node = "10.100.200.100 worker-1000.cluster.example.com worker-1000\n"
    facts = facts_text(recorded("master")) + service * 10_000 + node * 5000 + "# r\u00e9seau"
    assert estimate_parse_memory(facts.encode()) < MAX_PARSE_MEMORY_BYTES * 0.6
    name = "ip-10-100-200-100.eu-central-1.compute.internal"
    cells = [name, "Ready", "<none>", "400d", "v1.34.5", "10.100.200.100", "<none>"]
    row = {"cells": [*cells, "Ubuntu 24.04.1 LTS", "6.8.0-1021-aws", "containerd://1.7.24"], "object": None}
    assert estimate_parse_memory(json.dumps([row] * 5000).encode()) < MAX_PARSE_MEMORY_BYTES * 0.6
    pair = {
        "key": b64encode(b"k" * 250).decode(),
        "create_revision": "9" * 10,
        "mod_revision": "9" * 10,
        "version": "1",
    }
    page = json.dumps({"header": {"revision": "1"}, "kvs": [pair] * KEYS_PER_PAGE}, separators=(",", ":"))
    assert len(read_key_page(f"HTTP/1.1 200 OK\r\n\r\n{page}".encode()).keys) == KEYS_PER_PAGE
    assert (
        estimate_model_memory(canonical_json(builders.plan(builders.inventory(7, 92))).encode())
        < MAX_PARSE_MEMORY_BYTES * 0.6
    )


def test_comparison_refuses_too_many_distinct_names() -> None:
    with pytest.raises(ResponseError, match="names in its keys"):
        add_many(KeyComparison(KeyIndex(), "/registry/", 1).add, b"/registry/kind%d/a")


@pytest.mark.parametrize("key_pattern", [b"kind%d/a", b"minions/%d", b"masterleases/%d", b"leases/kube-node-lease/%d"])
def test_census_refuses_too_many_distinct_names(key_pattern: bytes) -> None:
    with pytest.raises(ResponseError, match="names in its keys"):
        add_many(KeyStatistics("/registry/", 1).add, b"/registry/" + key_pattern)


def test_many_namespaces_are_all_counted() -> None:
    comparison = KeyComparison(KeyIndex(), "/registry/", 1)
    add_many(comparison.add, b"/registry/pods/team-%d/a")
    _, rows = comparison.result(2)
    assert len(rows) < 10_000
    assert [row.created.total for row in merge_namespaces(rows)] == [50_000]


def add_many(add: Callable[[bytes, int], None], key: bytes) -> None:
    for number in range(50_000):
        add(key % number, 2)
