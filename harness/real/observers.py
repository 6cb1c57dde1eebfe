"""Observers of a run: a probe of every API server and control plane process, and client-go informers."""

import json
import os
import signal
import subprocess
import sys
import time
from base64 import b64decode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from harness.commands import LabError, run, wait
from harness.lab.hosts import Host
from harness.real.cluster import RealCluster
from harness.real.hosts import REPOSITORY, TIMEOUT_S
from harness.real.outage import CONTROL_PLANE, Summary, read
from harness.real.probe import ObservedProcess, Processes

AGREES_WITHIN_S = 300.0
"""How long an informer may take to converge on a busy machine. client-go's longest backoff is 30 s, and up to twice
that with jitter. A client that has not noticed the restore never converges."""


@dataclass(slots=True)
class Probe:
    """A probe whose log and summary are stored in ``folder``. ``summary`` is set once the probe has stopped."""

    folder: Path
    summary: Summary | None = None


@contextmanager
def probe(real: RealCluster, name: str) -> Iterator[Probe]:
    """Run the probe for the duration of the block."""
    folder = real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-{name}"
    folder.mkdir(parents=True)
    hosts = [
        f"{host.name}={real.api_endpoint(host.name) if host in real.hosts.servers else ''}:{pid}"
        for pid, host in _hosts_by_init_pid(real).items()
    ]
    log = folder / "probe.jsonl"
    command = [sys.executable, "-m", "harness.real.probe", str(log), *hosts]
    process = subprocess.Popen(command, cwd=REPOSITORY)
    probe = Probe(folder)
    try:
        wait(lambda: log.exists() and '"found"' in log.read_text(), "first scan by the probe", TIMEOUT_S)
        yield probe
    finally:
        process.terminate()
        process.wait()
        with log.open() as lines:
            probe.summary = read(lines)
        (folder / "summary.txt").write_text(probe.summary.text())
        print(probe.summary.text(), file=sys.stderr, flush=True)


def _hosts_by_init_pid(real: RealCluster) -> dict[int, Host]:
    """Return the control plane hosts, keyed by the PID that their init process has on this machine."""
    inspect = ["docker", "inspect", "--format", "{{.State.Pid}}"]
    return {int(run([*inspect, real.machines.container(host.name)])): host for host in real.hosts.control}


def first_starts(real: RealCluster) -> dict[str, int]:
    """Return when the layout's ``starts_with`` process has started, by host, in clock ticks."""
    return {process.host: int(process.start) for process in _processes(real, (real.layout.starts_with,))}


def outlived(real: RealCluster, killed_starts: Mapping[str, int] | None = None) -> list[str]:
    """Return the control plane processes that survived from before the restore.

    These are older than the layout's ``starts_with`` process on their host or, if the host has none, on every host.
    ``killed_starts`` has the ``first_starts`` of the hosts on which a test has killed that process since the restore.
    """
    starts = first_starts(real) | dict(killed_starts or {})
    earliest = min(starts.values(), default=0)
    return [
        f"{process.program} {process.pid} on {process.host}"
        for process in _processes(real, CONTROL_PLANE)
        if int(process.start) < starts.get(process.host, earliest)
    ]


def _processes(real: RealCluster, programs: tuple[str, ...]) -> list[ObservedProcess]:
    roots = {pid: host.name for pid, host in _hosts_by_init_pid(real).items()}
    return sorted(Processes(roots, programs).look())


@dataclass(slots=True)
class Informer:
    """A client-go informer that watches one API server. While stopped, it neither reads events nor responds."""

    real: RealCluster
    host: str
    kinds: tuple[str, ...] = ("v1/configmaps", "v1/pods", "apps/v1/deployments")
    _process: subprocess.Popen[bytes] | None = field(default=None)

    def start(self) -> None:
        log = (self.real.folder / "runs" / f"informer-{self.host}-{os.getpid()}.log").open("ab")
        server = f"https://{self.real.api_endpoint(self.host)}"
        command = [str(self.real.folder / "bin" / "informer"), str(self.real.folder / "admin.conf"), server]
        self._process = subprocess.Popen(
            [*command, *self.kinds], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
        )
        log.close()

    def end(self) -> None:
        if self._process:
            self._process.kill()
            self._process.communicate()

    def stop(self) -> None:
        """Send SIGSTOP, to simulate a client that is suspended or whose network stalls."""
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal(signal.SIGCONT)

    def cached_objects(self) -> dict[str, dict[str, str]]:
        """Return `UID RESOURCE_VERSION` of every cached object, by kind and `namespace/name`."""
        process = self._process
        assert process and process.stdin and process.stdout
        process.stdin.write(b"\n")
        process.stdin.flush()
        line = process.stdout.readline()
        if not line:
            raise LabError(f"the informer on {self.host} has ended with {process.wait()}")
        held: dict[str, dict[str, str]] = json.loads(line)
        return held

    def _signal(self, number: signal.Signals) -> None:
        assert self._process
        os.kill(self._process.pid, number)


@contextmanager
def informers(real: RealCluster, *hosts: str) -> Iterator[list[Informer]]:
    """Start one informer against each of the hosts, and wait until their caches are filled."""
    (real.folder / "runs").mkdir(parents=True, exist_ok=True)
    started = [Informer(real, host) for host in hosts]
    try:
        for informer in started:
            informer.start()
        for informer in started:
            informer.cached_objects()
        yield started
    finally:
        for informer in started:
            informer.end()


def stored(real: RealCluster, kind: str, host: str) -> dict[str, str]:
    """Return the resourceVersion (etcd's mod revision) of each object of a kind, by `namespace/name`."""
    prefix = f"/registry/{kind.rpartition('/')[2]}/"
    pairs = real.etcdctl("get", "--prefix", "--keys-only", prefix, host=host).get("kvs", ())
    return {b64decode(pair["key"]).decode().removeprefix(prefix): str(pair["mod_revision"]) for pair in pairs}


def differences(real: RealCluster, informer: Informer, host: str = "") -> list[str]:
    """Return how the informer's cache differs from etcd: deleted, missing and outdated objects."""
    mismatches = []
    for kind, objects in informer.cached_objects().items():
        cached, in_etcd = {key: entry.split()[-1] for key, entry in objects.items()}, stored(real, kind, host)
        mismatches += [f"ghost {kind} {key}" for key in sorted(cached.keys() - in_etcd.keys())]
        mismatches += [f"missing {kind} {key}" for key in sorted(in_etcd.keys() - cached.keys())]
        mismatches += [
            f"old {kind} {key}" for key in sorted(cached.keys() & in_etcd.keys()) if cached[key] != in_etcd[key]
        ]
    return mismatches


def unsettled(informer: Informer) -> list[str]:
    """Wait for the informer's cache to match etcd, and return the differences that remain on timeout."""
    mismatches = ["never compared"]

    def agrees() -> bool:
        mismatches[:] = differences(informer.real, informer)
        return not mismatches

    try:
        informer.real.wait(agrees, f"informer on {informer.host} that shows what etcd holds", AGREES_WITHIN_S)
    except LabError:
        return mismatches
    return []
