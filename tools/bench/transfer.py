"""`make bench-transfer`: copy one file to three masters over a slow link, with the product and with other tools.

    SIZE      size of the file in bytes (1,000,000,000)
    MBIT_S    speed of the laptop's link (50)

The baselines send only a slice, and their results are scaled up. LAB and LAB_SUBNET select the lab. The lab is removed
at the end, or reset if it was already up.

The tools do different amounts of work, and only the product resumes after a broken connection:

- orchestrator compresses, flushes and hashes. It knows the file's sha256 beforehand, as a restore does.
- scp runs one process per host, all at once. It does not compress, flush or hash.
- Ansible's `copy` runs one fork per host, with pipelining. It uses `ssh -C` and compares SHA-1, without a flush.

After each round, outside the measured time, the benchmark compares the sha256 on every host.
"""

import asyncio
import os
import shutil
import signal
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.commands import LabError, each, run
from harness.lab.hosts import MASTERS
from harness.lab.lab import Lab
from tools.bench import ansible_setup, transfer_baselines
from tools.bench.machine import describe_machine, load_average, shaped
from tools.bench.transfer_file import SCALE, Sample, samples
from tools.bench.transfer_ours import STATE, TARGET_PATH, copy_bytes, distribute

Variant = Callable[[Lab, Sequence[str], Sample], float | None]
"""Copies the file. It returns its own time if a part of the call must not count."""

HOSTS = [master.name for master in MASTERS]
REQUIRED_BINARIES = ("scp", "ssh", "tc", "zstd")
STOP_SERVICES = ("systemctl", "stop", "kublr", "kublr-kubelet", "docker.socket", "docker", "containerd")


def bridge(lab: Lab) -> str:
    return f"br-{lab.name}"


def sent_bytes(lab: Lab) -> int:
    """Return what this machine has sent to the hosts so far; in large segments, the headers count once."""
    return int(Path(f"/sys/class/net/{bridge(lab)}/statistics/tx_bytes").read_text())


def product(lab: Lab, hosts: Sequence[str], sample: Sample) -> float:
    return asyncio.run(distribute(lab, hosts, sample))


def run_round(lab: Lab, variant: Variant, sample: Sample) -> tuple[float, int]:
    """Copy one file to every master and verify it there. Return the seconds and the bytes sent. Raises LabError."""
    clear = f"rm -rf {STATE}/*; mkdir -p -m 700 {TARGET_PATH.rpartition('/')[0]}"
    each(HOSTS, lambda host: lab.exec(host, ["sh", "-euc", clear]))
    os.sync()
    before, started_s = sent_bytes(lab), time.monotonic()
    took_s = variant(lab, HOSTS, sample) or time.monotonic() - started_s
    sent = sent_bytes(lab) - before
    for host in HOSTS:
        if sample.sha256 not in (output := lab.exec(host, ["sha256sum", TARGET_PATH])):
            raise LabError(f"{host}: the file differs from the one that was sent: {output}")
    each(HOSTS, lambda host: lab.exec(host, ["sh", "-euc", clear]))
    return took_s, sent


def require_binaries() -> None:
    """Raise LabError if this machine lacks a binary that the benchmark needs."""
    if missing := [binary for binary in REQUIRED_BINARIES if shutil.which(binary) is None]:
        raise LabError(f"not on this machine: {', '.join(missing)} (Debian: iproute2, openssh-client, zstd)")


def prepare_host(lab: Lab, host: str) -> None:
    """Prepare a host: stop its services, install zstd, and mount a tmpfs on the state directory.

    Only the minimal host lacks zstd. Unlike real hosts, the lab's hosts share one disk, which would penalize the tools
    that flush.
    """
    lab.exec(host, STOP_SERVICES)
    run(["docker", "cp", str(shutil.which("zstd")), f"{lab.container(host)}:/usr/bin/zstd"])
    lab.exec(host, ["sh", "-euc", f"mkdir -p {STATE}; mountpoint -q {STATE} || mount -t tmpfs state {STATE}"])


def measure(lab: Lab, size_bytes: int, mbit_s: int) -> None:
    """Run the whole benchmark on a running lab, and print its results."""
    whole, part = samples(size_bytes)
    ansible_setup.install(lab, MASTERS)
    each(HOSTS, lambda host: prepare_host(lab, host))
    print(f"file: {size_bytes:,} bytes; one compressed copy: {copy_bytes(whole):,}; link: {mbit_s} Mbit/s")
    print(f"versions: {transfer_baselines.versions()}\n")
    print("| variant | time | bytes over the link |\n| --- | --: | --: |")
    load_before = load_average()
    with shaped(bridge(lab), mbit_s):
        for name, variant, sample, scale in (
            ("orchestrator", product, whole, 1),
            (f"scp to each, scaled x{SCALE}", transfer_baselines.scp, part, SCALE),
            (f"Ansible copy, scaled x{SCALE}", transfer_baselines.ansible, part, SCALE),
        ):
            took_s, sent = run_round(lab, variant, sample)
            print(f"| {name} | {took_s * scale:.1f} s | {sent * scale / 1e6:,.0f} MB |", flush=True)
    print(f"\n{describe_machine(load_before)}")


def main() -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # remove the shaping on SIGTERM too
    lab = Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        require_binaries()
        lab.up()
        measure(lab, int(os.environ.get("SIZE") or 1_000_000_000), int(os.environ.get("MBIT_S") or 50))
    except LabError as error:
        print(f"error: {error}\nnext: make lab-down, then make bench-transfer", file=sys.stderr)
        return 1
    if was_up:
        lab.reset()
    else:
        lab.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
