"""Real etcd on loopback, and real snapshots of a chosen size made with it.

The values are pseudo-random but known: ``known_keys`` yields every key and value in a snapshot of
``make_snapshot``, so a restored cluster can be checked key by key.
"""

import base64
import contextlib
import http.client
import json
import os
import random
import shlex
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from hashlib import sha256
from itertools import islice
from pathlib import Path
from threading import Lock
from typing import Any

from harness import programs
from harness.ports import free_ports
from harness.real.build import build_etcd

PREFIX = "/registry/"
BINARIES = programs.find_etcd() or programs.debian_etcd_directory(programs.DEFAULT_ETCD)
"""The default etcd, which `python -m harness.programs` provides. An import must not download it."""
ETCD, ETCDCTL, ETCDUTL = BINARIES / "etcd", BINARIES / "etcdctl", BINARIES / "etcdutl"

_RESOURCES = ("pods", "configmaps", "events", "secrets", "endpointslices")
_BATCH_BYTES = 512 * 1024
_BATCH_PUTS = 128  # etcd's own limit for one transaction
_CONNECTIONS = 4
OTHER_SOCKET = "other:0"
DEFAULT_TIMEOUT_FLAGS = ("--heartbeat-interval=100", "--election-timeout=1000")
"""etcd's default timeouts, for clusters whose leader must not change while the machine is busy."""
_START_TIMEOUT_S = 30.0
_HISTORY = 1  # increase this when ``_fill`` changes, to invalidate cached snapshots

Operation = dict[str, object]


@dataclass(frozen=True, slots=True)
class Member:
    """One member of a cluster on loopback with plain HTTP."""

    name: str
    client_port: int
    peer_port: int
    peer_address: str = "127.0.0.1"

    @property
    def client_url(self) -> str:
        return f"http://127.0.0.1:{self.client_port}"

    @property
    def peer_url(self) -> str:
        return f"http://{self.peer_address}:{self.peer_port}"


@dataclass(frozen=True, slots=True)
class EtcdResponse:
    """An HTTP response: status, body, and the cluster id from etcd's header."""

    status: int
    body: str
    cluster_id: str


def members(*names: str) -> tuple[Member, ...]:
    """Return members on ports that are free at the moment."""
    ports = free_ports(2 * len(names))
    return tuple(
        Member(name, *pair) for name, pair in zip(names, zip(ports[::2], ports[1::2], strict=True), strict=True)
    )


def initial_cluster(cluster: Iterable[Member]) -> str:
    return ",".join(f"{member.name}={member.peer_url}" for member in cluster)


@dataclass(frozen=True, slots=True)
class Tools:
    """The binaries of one etcd version. ``status`` is the one that has `snapshot status` and `restore`."""

    etcd: Path = ETCD
    etcdctl: Path = ETCDCTL
    status: Path = ETCDUTL
    is_old: bool = False


INSTALLED_VERSION = programs.etcd_version(BINARIES)
"""The version of the default etcd."""
VERSIONS = ("3.4.23", "3.5.16", "3.6.16", "3.7.3")
"""One release of each minor version in use."""
EVERY_VERSION = tuple(dict.fromkeys((INSTALLED_VERSION, *VERSIONS)))


def tools_of(version: str) -> Tools:
    """Return the binaries of one of EVERY_VERSION or `programs.CONDA_VERSIONS`.

    Packaged versions are downloaded once, and newer ones are built once from Go modules. Raises MissingProgramError or
    LabError.
    """
    if version == INSTALLED_VERSION:
        binaries = programs.provide_etcd()
    elif version in programs.CONDA_VERSIONS:
        binaries = programs.conda_etcd(version)
        return Tools(binaries / "etcd", binaries / "etcdctl", binaries / "etcdctl", is_old=True)
    elif version in programs.DEBIAN_SUITES:
        binaries = programs.packaged_etcd(version)
    else:
        built = build_etcd(version)
        return Tools(built["etcd"], built["etcdctl"], built["etcdutl"])
    tool = binaries / "etcdutl"
    return Tools(binaries / "etcd", binaries / "etcdctl", tool if tool.exists() else binaries / "etcdctl")


class EtcdExitedError(RuntimeError):
    """An etcd process exited unexpectedly. The message contains the end of its log."""

    def __init__(self, member: Member, log: Path) -> None:
        super().__init__(f"etcd {member.name} has ended:\n{log.read_text()[-2000:]}")


def start(
    member: Member, data_dir: Path, *flags: str, cluster: tuple[Member, ...] = (), tools: Tools = Tools()
) -> subprocess.Popen[bytes]:
    """Start an etcd process, which logs to a file next to its data directory."""
    newer_flags = () if tools.is_old else ("--unsafe-no-fsync", "--log-level=warn")
    argv = [
        str(tools.etcd), f"--name={member.name}", f"--data-dir={data_dir}",
        f"--listen-client-urls={member.client_url}", f"--advertise-client-urls={member.client_url}",
        f"--listen-peer-urls={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}",
        f"--initial-cluster={initial_cluster(cluster or (member,))}",
        *newer_flags, "--quota-backend-bytes=8589934592", "--max-request-bytes=16777216",
        "--heartbeat-interval=20", "--election-timeout=200", *flags,
    ]  # fmt: skip
    with _log_of(data_dir).open("ab") as out:
        return subprocess.Popen(argv, stdout=out, stderr=out)


def unresponsive_binaries(directory: Path) -> Path:
    """Create a directory of etcd binaries with which a rehearsal hangs until the test stops it.

    This etcd listens on `OTHER_SOCKET`, which the laptop does not query, and omits the log that a host waits for.
    """
    directory.mkdir()
    (directory / "etcdutl").symlink_to(BINARIES / "etcdutl")
    (directory / "etcd").write_text(
        f'#!/bin/sh\nexec {shlex.quote(str(ETCD))} "$@" --listen-peer-urls=unix://{OTHER_SOCKET} 2>/dev/null\n'
    )
    (directory / "etcd").chmod(0o755)
    return directory


def _log_of(data_dir: Path) -> Path:
    return data_dir.with_name(data_dir.name + ".log")


@contextlib.contextmanager
def running(
    member: Member, data_dir: Path, *flags: str, cluster: tuple[Member, ...] = (), tools: Tools = Tools()
) -> Iterator[Member]:
    """Run an etcd process for the duration of the block, which starts once the peer port responds.

    Raises EtcdExitedError if etcd exits early. The port can respond just before etcd panics over its data.
    """
    process, log = start(member, data_dir, *flags, cluster=cluster, tools=tools), _log_of(data_dir)
    try:
        _wait_for(member, process, log)
        yield member
    except (ConnectionError, http.client.HTTPException) as error:
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(timeout=_START_TIMEOUT_S)
            raise EtcdExitedError(member, log) from error
        raise
    finally:
        process.kill() if len(cluster) > 1 else process.terminate()
        try:
            process.wait(timeout=_START_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            raise


def _wait_for(member: Member, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + _START_TIMEOUT_S
    while True:
        with contextlib.suppress(OSError, http.client.HTTPException):
            if request(member.peer_port, "GET", "/version").status == 200:
                return
        if process.poll() is not None:
            raise EtcdExitedError(member, log)
        if time.monotonic() > deadline:
            raise RuntimeError(f"etcd {member.name} did not come up:\n{log.read_text()[-2000:]}")
        time.sleep(0.02)


def request(port: int, method: str, path: str, body: object = None) -> EtcdResponse:
    """Send one HTTP request to a port on loopback; a body is sent as JSON."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=_START_TIMEOUT_S)
    with contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body))
        response = connection.getresponse()
        return EtcdResponse(response.status, response.read().decode(), response.getheader("X-Etcd-Cluster-Id", ""))


def hash_kv(member: Member, revision: int = 0) -> EtcdResponse:
    """Query the HashKV on the peer port, which needs no quorum."""
    return request(member.peer_port, "GET", "/members/hashkv", {"revision": revision})


def call(member: Member, method: str, body: object) -> Any:
    """Call the client port's JSON gateway, and repeat until the member has a leader."""
    deadline = time.monotonic() + _START_TIMEOUT_S
    while True:
        with contextlib.suppress(ConnectionError):
            response = request(member.client_port, "POST", f"/v3/{method}", body)
            if response.body.startswith("404 page"):  # etcd before 3.4
                response = request(member.client_port, "POST", f"/v3alpha/{method}", body)
            if response.status == 200:
                return json.loads(response.body)
            if response.status != 503:
                raise RuntimeError(f"{method}: {response.status} {response.body}")
        if time.monotonic() > deadline:
            raise RuntimeError(f"{method}: {member.client_url} has no leader after {_START_TIMEOUT_S} s")
        time.sleep(0.02)


def put(member: Member, key: str, value: bytes, lease: int = 0) -> None:
    call(member, "kv/put", {"key": base64_of(key.encode()), "value": base64_of(value), "lease": lease})


def delete(member: Member, key: str) -> None:
    call(member, "kv/deleterange", {"key": base64_of(key.encode())})


def compact(member: Member, revision: int) -> None:
    """Compact and wait until the pages are free, so that a snapshot shows the compaction as finished."""
    call(member, "kv/compaction", {"revision": revision, "physical": True})


def commit(member: Member) -> None:
    """Make etcd write its pending changes to the database file, for a test that reads the file.

    By itself it does so every 100 ms. Do not rely on SIGTERM: etcd serves clients before it handles that signal.
    """
    call(member, "maintenance/hash", {})


def wait_for_cluster_version(member: Member) -> None:
    """Wait until a new cluster has written its version, which happens shortly after it starts serving.

    Until then, a snapshot lacks the version, and the raft index grows without any client request.
    """
    deadline = time.monotonic() + _START_TIMEOUT_S
    while json.loads(request(member.peer_port, "GET", "/version").body)["etcdcluster"] in ("not_decided", "3.0.0"):
        if time.monotonic() > deadline:
            raise RuntimeError(f"etcd {member.name} has no cluster version after {_START_TIMEOUT_S} s")
        time.sleep(0.02)


def save(member: Member, path: Path, tools: Tools = Tools()) -> Path:
    """Save a snapshot with `etcdctl snapshot save`, with its sha256 trailer."""
    wait_for_cluster_version(member)
    argv = [str(tools.etcdctl), f"--endpoints={member.client_url}", "snapshot", "save", str(path)]
    subprocess.run(argv, check=True, capture_output=True, env={**os.environ, "ETCDCTL_API": "3"})
    return path


def restore(
    snapshot: Path,
    member: Member,
    data_dir: Path,
    token: str,
    cluster: tuple[Member, ...] = (),
    flags: tuple[str, ...] = (),
    tools: Tools = Tools(),
) -> None:
    """Run `etcdutl snapshot restore` for one member."""
    argv = [
        str(tools.status), "snapshot", "restore", str(snapshot), f"--name={member.name}",
        f"--initial-cluster={initial_cluster(cluster or (member,))}", f"--initial-cluster-token={token}",
        f"--initial-advertise-peer-urls={member.peer_url}", f"--data-dir={data_dir}", *flags,
    ]  # fmt: skip
    subprocess.run(argv, check=True, capture_output=True, env=os.environ | {"ETCDCTL_API": "3"})


def status(snapshot: Path, tools: Tools = Tools()) -> Any:
    """Return the output of `etcdutl snapshot status`: hash, revision, totalKey, totalSize."""
    argv = [str(tools.status), "snapshot", "status", str(snapshot), "--write-out=json"]
    environment = {**os.environ, "ETCDCTL_API": "3"}
    return json.loads(subprocess.run(argv, check=True, capture_output=True, env=environment).stdout)


def key_of(index: int, prefix: str = PREFIX) -> str:
    return f"{prefix}{_RESOURCES[index % len(_RESOURCES)]}/namespace-{index % 97}/object-{index:07d}"


def value_of(index: int, value_bytes: int) -> bytes:
    """Return seeded bytes that compress about five times, like Kubernetes objects."""
    block = random.Random(index).randbytes(value_bytes // 5 + 1)
    return (block * 5)[:value_bytes]


def known_keys(keys: int, value_bytes: int, prefix: str = PREFIX) -> Iterator[tuple[str, bytes]]:
    """Yield every key below the prefix, with its value, in a snapshot of ``make_snapshot``."""
    for index in range(keys):
        yield key_of(index, prefix), value_of(index, value_bytes)


def make_snapshot(directory: Path, *, keys: int, value_bytes: int, prefix: str = PREFIX) -> Path:
    """Return a snapshot of about keys * value_bytes, which is generated once and cached in the directory.

    The snapshot has a history: one key in fifty was written twice, and as many other keys were written and then
    deleted. Half of each kind happened before the compacted revision, and half after it.
    """
    digest = sha256(f"{_HISTORY} {prefix}".encode()).hexdigest()[:8]
    path = directory / f"etcd-{keys}x{value_bytes}-{digest}.db"
    if path.exists():
        return path
    directory.mkdir(parents=True, exist_ok=True)
    workdir = Path(tempfile.mkdtemp(prefix="etcd-", dir=directory))
    try:
        (member,) = members("maker")
        with running(member, workdir / "data"):
            _fill(member, keys, value_bytes, prefix)
            save(member, workdir / "snapshot.db").rename(path)
    finally:
        shutil.rmtree(workdir)
    return path


def _fill(member: Member, keys: int, value_bytes: int, prefix: str) -> None:
    doomed = [f"{prefix}doomed/object-{index:07d}" for index in range(0, keys, 50)]
    twice = [key_of(index, prefix) for index in range(0, keys, 50)]
    early, late = slice(0, None, 2), slice(1, None, 2)
    write_all(member, (put_operation(key, b"doomed") for key in doomed), 64)
    write_all(member, (put_operation(key, b"overwritten") for key in twice[early]), 64)
    write_all(member, (delete_operation(key) for key in doomed[early]), 64)
    compacted = call(member, "kv/range", {"key": base64_of(b"none")})["header"]["revision"]
    write_all(member, (put_operation(key, b"overwritten") for key in twice[late]), 64)
    everything = known_keys(keys, value_bytes, prefix)
    write_all(member, (put_operation(key, value) for key, value in everything), value_bytes)
    write_all(member, (delete_operation(key) for key in doomed[late]), 64)
    compact(member, int(compacted))


def write_all(member: Member, operations: Iterator[Operation], operation_bytes: int) -> None:
    """Send the operations in large transactions over several connections."""
    size = max(1, min(_BATCH_PUTS, _BATCH_BYTES // operation_bytes))
    batches = iter(lambda: list(islice(operations, size)), [])
    batch_lock = Lock()

    def send() -> None:
        connection = http.client.HTTPConnection("127.0.0.1", member.client_port, timeout=_START_TIMEOUT_S)
        with contextlib.closing(connection):
            while True:
                with batch_lock:
                    batch = next(batches, None)
                if batch is None:
                    return
                connection.request("POST", "/v3/kv/txn", json.dumps({"success": batch}))
                response = connection.getresponse()
                if b'"succeeded":true' not in response.read():
                    raise RuntimeError(f"a batch of puts: HTTP status {response.status}")

    with ThreadPoolExecutor(_CONNECTIONS) as pool:
        for sender in [pool.submit(send) for _ in range(_CONNECTIONS)]:
            sender.result()


def put_operation(key: str, value: bytes) -> Operation:
    return {"request_put": {"key": base64_of(key.encode()), "value": base64_of(value)}}


def delete_operation(key: str) -> Operation:
    return {"request_delete_range": {"key": base64_of(key.encode())}}


def base64_of(data: bytes) -> str:
    return base64.b64encode(data).decode()
