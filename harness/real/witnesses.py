"""What the hosts themselves tell about a run: their mount tables and their journals. Times are those of `now_s`."""

import json
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from harness.commands import run
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster

SAMPLE_S = 0.2
KUBELET_RETRY_S = 15.0
"""kubelet retries a failed pod after 10 s, plus a jitter of up to 50 %."""
MountSamples = list[tuple[float, set[str]]]
"""When the mount tables were read, and which hosts had the volume."""


@contextmanager
def watch_mounts(real: RealCluster, volume: str, hosts: Sequence[str]) -> Iterator[MountSamples]:
    """Yield a list that grows during the block. ``volume`` is a PersistentVolume of the type `local`."""
    tables = {host: _mount_table(real, host) for host in hosts}
    mount_point = f"/kubernetes.io~local-volume/{volume} "
    samples: MountSamples = []
    is_done = threading.Event()

    def sample() -> None:
        while not is_done.wait(SAMPLE_S):
            mounted = {host for host, table in tables.items() if mount_point in table.read_text()}
            samples.append((now_s(), mounted))

    with ThreadPoolExecutor() as pool:
        sampler = pool.submit(sample)
        try:
            yield samples
        finally:
            is_done.set()
    sampler.result()


def _mount_table(real: RealCluster, host: str) -> Path:
    pid = run(["docker", "inspect", "--format", "{{.State.Pid}}", real.machines.container(host)]).strip()
    return Path("/proc", pid, "mountinfo")


def command_times(real: RealCluster, host: str) -> list[float]:
    """Return when the host ran a command through sudo, as it does with every script of the product."""
    return [at_s for at_s, message in _journal(real, host, "SYSLOG_IDENTIFIER=sudo") if "COMMAND=" in message]


def kubelet_stop_times(real: RealCluster, host: str) -> list[float]:
    either_unit = ("UNIT=kubelet.service", "UNIT=kublr-kubelet.service")
    return [at_s for at_s, _ in _journal(real, host, *either_unit, "JOB_TYPE=stop")]


def authorizer_wait_s(real: RealCluster, host: str, pod_uid: str, since_s: float) -> float:
    """Return how long a pod waited because kubelet saw it before the Node authorizer did.

    That race can delay any pod with a PVC. Only one retry counts, because a lasting denial has another cause.
    """
    denied_s = None
    for at_s, message in _journal(real, host, "SYSLOG_IDENTIFIER=kubelet"):
        if at_s < since_s or pod_uid not in message:
            continue
        if "Error syncing pod" in message and "no relationship found" in message:
            denied_s = denied_s or at_s
        elif denied_s and "VerifyControllerAttachedVolume started" in message and "kubernetes.io/csi/" in message:
            return min(at_s - denied_s, KUBELET_RETRY_S)
    return 0.0


def _journal(real: RealCluster, host: str, *matches: str) -> Iterator[tuple[float, str]]:
    lines = real.machines.exec(host, ["journalctl", "--output=json", "--all", "--output-fields=MESSAGE", *matches])
    boot_s = time.time() - now_s()
    for line in lines.splitlines():
        entry = json.loads(line)
        yield int(entry["__REALTIME_TIMESTAMP"]) / 1e6 - boot_s, str(entry["MESSAGE"])
