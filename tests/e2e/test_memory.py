"""The laptop's memory use does not grow with the snapshot, because the file is memory-mapped and streamed."""

import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import yaml

from harness.snapshots import make_snapshot
from harness.sshd import Sshd, login_name
from tools.bench.machine import SNAPSHOTS
from tools.bench.usage import measure_command

HOSTS = ("master-1", "master-2", "master-3")
MAX_BYTES, MAX_SPREAD = 150_000_000, 1.10
KEYS = 105_000  # with 3000-byte values this is the lab tests' snapshot, so it is created only once
_INVENTORY = {
    "format": 1,
    "cluster": "bench",
    "distribution": "kublr",
    "policies": {"volumes": "none"},
    "defaults": {"user": login_name(), "config": "none"},
}


@contextmanager
def three_hosts() -> Iterator[Path]:
    """Yield the inventory of three hosts on loopback; their files are removed after the block."""
    with tempfile.TemporaryDirectory(prefix="orchestrator-bench-") as name, ExitStack() as servers:
        directory = Path(name)
        directory.chmod(0o755)  # the login user must be able to read the keys
        hosts = {}
        for host in HOSTS:
            server = Sshd.make(directory / host)
            servers.callback(server.stop)
            hosts[host] = {
                "address": "127.0.0.1",
                "port": server.port,
                "key": str(server.key),
                "known_hosts": [str(server.known_hosts)],
                "paths": {"state": str(directory / host / "state")},
            }
        inventory = directory / "inventory.yml"
        inventory.write_text(yaml.safe_dump(_INVENTORY | {"masters": {"hosts": hosts}}))
        yield inventory


def test_memory_does_not_grow_with_snapshot() -> None:
    small, large = (make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=value_bytes) for value_bytes in (130, 3000))
    assert large.stat().st_size > 15 * small.stat().st_size
    # glibc keeps freed buffers in an arena for each thread, which adds a few megabytes at random.
    peaks, environment = {}, os.environ | {"MALLOC_ARENA_MAX": "1"}
    for snapshot in (small, large):
        with three_hosts() as inventory:
            argv = [sys.executable, "-m", "tools.bench.laptop", str(inventory), str(snapshot)]
            peaks[snapshot] = measure_command(argv, environment).anonymous_bytes
    assert peaks[large] < MAX_BYTES
    assert max(peaks.values()) / min(peaks.values()) < MAX_SPREAD
