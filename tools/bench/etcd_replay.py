"""The peer of `snapshot replay`: a real etcd that applies the same entries."""

import http.client
import os
import subprocess
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from orchestrator.adapters.local_socket import UnixHttpConnection
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.replay.confirmation import FINISHED_URL, WAL_FILE, detach_from_cluster, wal_frames
from tools.bench.usage import SAMPLE_S, ProcessUsage, anonymous_bytes

_PEER_SOCKET = "peer:0"
_TIMEOUT_S = 300.0


def _prepare_data_directory(directory: Path, base: Path, requests: Sequence[bytes]) -> None:
    """Write the data directory with which the product lets a real etcd confirm a replay."""
    for name in ("snap", "wal"):
        (directory / "member" / name).mkdir(parents=True)
    database = open_snapshot(base).database
    with (directory / "member/snap/db").open("wb") as file:
        file.write(database.buffer[: database.meta.size_bytes])
        meta_pages = detach_from_cluster(database, file.write)
        file.seek(0)
        file.write(meta_pages)
    with (directory / "member/wal" / WAL_FILE).open("wb") as file:
        file.writelines(wal_frames(requests))
    os.sync()  # otherwise etcd's first fsync would pay for these writes


def _has_finished(directory: Path) -> bool:
    with closing(UnixHttpConnection(directory / _PEER_SOCKET, _TIMEOUT_S)) as connection:
        try:
            connection.request("GET", "/members")
            return FINISHED_URL.encode() in connection.getresponse().read()
        except OSError, http.client.HTTPException:
            return False


def measure_etcd(etcd: Path, directory: Path, base: Path, requests: Sequence[bytes]) -> ProcessUsage:
    """Measure etcd from its start until it has applied the requests. Raises RuntimeError if it does not."""
    _prepare_data_directory(directory, base, requests)
    argv = [
        str(etcd), "--data-dir=.", "--quota-backend-bytes=100000000000",
        f"--listen-peer-urls=unix://{_PEER_SOCKET}", "--listen-client-urls=unix://client:0",
        "--advertise-client-urls=unix://client:0",
    ]  # fmt: skip
    log = directory / "log"
    peak_bytes = 0
    before = os.times()
    started_s = time.monotonic()
    with log.open("wb") as output, subprocess.Popen(argv, cwd=directory, env={}, stderr=output) as process:
        try:
            while not _has_finished(directory):
                if process.poll() is not None or time.monotonic() > started_s + _TIMEOUT_S:
                    raise RuntimeError(f"etcd has not applied the WAL:\n{log.read_text()[-2000:]}")
                peak_bytes = max(peak_bytes, anonymous_bytes(process.pid))
                time.sleep(SAMPLE_S)
            wall_s = time.monotonic() - started_s
            peak_bytes = max(peak_bytes, anonymous_bytes(process.pid))
        finally:
            process.kill()
    after = os.times()
    cpu_s = after.children_user + after.children_system - before.children_user - before.children_system
    return ProcessUsage(wall_s, cpu_s, peak_bytes)
