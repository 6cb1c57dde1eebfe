"""`make bench-transfer`: copy one file to every master with the product and with other tools.

The link is slow, fast, or unshaped. The lab's five hosts are otherwise idle, and serve as three or five masters. SIZE
is the size of the file (1,000,000,000 bytes). At 50 Mbit/s, every variant except the product with fan-out sends only a
slice, and its results are scaled up. A round that would not finish within MINUTES (25) of the start also uses a slice,
or is skipped: repeated rounds first, then those of the slowest tools. LAB and LAB_SUBNET select the lab. The lab is
removed at the end, or reset if it was already up.

The tools do different amounts of work, and only the product resumes after a broken connection:

- orchestrator compresses, flushes and hashes. It knows the file's sha256 beforehand, as a restore does. With *no
  fan-out*, the masters cannot reach each other, so the laptop streams to each of them.
- scp runs one process per host, all at once. It does not compress, flush or hash.
- Ansible's `copy` runs one fork per host, with pipelining. It uses `ssh -C` and compares SHA-1, without a flush.
- pyinfra's `files.put` uses paramiko's SFTP on all hosts at once. It compares sizes, without a flush.

After each round, outside the measured time, the benchmark compares the sha256 on every host.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from tests.e2e.lab.commands import LabError, each, run
from tests.e2e.lab.hosts import HOSTS
from tests.e2e.lab.lab import Lab
from tools.bench import ansible_setup, transfer_baselines, transfer_ours
from tools.bench.machine import describe_machine, load_average
from tools.bench.transfer_file import SCALE, Sample, compressed_bytes, samples
from tools.bench.transfer_link import (
    FAST,
    SLOW,
    UNSHAPED,
    ConnectionCutter,
    Link,
    measure_throughput,
    require_broken,
    sent_bytes,
    shaped,
)
from tools.bench.transfer_ours import STATE, TARGET_PATH, ChildUsage, run_in_child
from tools.bench.transfer_results import (
    ANSIBLE,
    BASELINES,
    DEDICATED_CPU,
    MASTERS,
    NO_FAN_OUT,
    OURS,
    PYINFRA,
    SCP,
    Results,
    Round,
    ratios,
    table,
    usage_table,
)

Variant = Callable[[Lab, Sequence[str], Sample], ChildUsage | None]
VARIANTS: dict[str, Variant] = {
    OURS: lambda _, hosts, sample: run_in_child(hosts, sample, fan_out=True),
    NO_FAN_OUT: lambda _, hosts, sample: run_in_child(hosts, sample, fan_out=False),
    DEDICATED_CPU: transfer_ours.run_on_dedicated_cpu,
    SCP: transfer_baselines.scp,
    ANSIBLE: transfer_baselines.ansible,
    PYINFRA: transfer_baselines.pyinfra,
}
SET_UP_S = 15.0
QUICK, LENGTHY = (OURS, SCP), (NO_FAN_OUT, ANSIBLE, PYINFRA)
COMPRESSORS = {"zstd -3": ("zstd", "-3", "-c", "-q"), "gzip -6": ("gzip", "-6", "-c")}
REQUIRED_BINARIES = ("gzip", "scp", "ss", "ssh", "taskset", "tc", "zstd")
STOP_SERVICES = ("systemctl", "stop", "kublr", "kublr-kubelet", "docker.socket", "docker", "containerd")


@dataclass(slots=True)
class Bench:
    """One run of the benchmark and its measurements so far."""

    lab: Lab
    whole: Sample
    slice: Sample
    deadline_s: float
    completed: list[Round] = field(default_factory=list)
    durations_s: dict[tuple[str, Link, int], float] = field(default_factory=dict)

    def run_rounds(self, link: Link, variants: Sequence[str]) -> None:
        """Run each variant once with each number of masters, as far as time allows."""
        for turn, masters in enumerate(MASTERS):
            first = (turn + len(self.completed)) % len(
                variants
            )  # the start rotates, because the machine may get busier
            for variant in (*variants[first:], *variants[:first]):
                scale = self.scale_of(variant, link, masters)
                if scale:
                    self._add(variant, link, masters, scale)

    def scale_of(self, variant: str, link: Link, masters: int) -> int:
        """Return 1 for the whole file, SCALE for a slice, or 0 if there is no time even for a slice."""
        left_s, expected_s = self.deadline_s - time.monotonic(), self._expected_s(variant, link, masters)
        is_repeat = (variant, link, masters) in self.durations_s
        if expected_s < left_s and (link is not SLOW or variant == OURS):
            return 1
        return SCALE if expected_s / SCALE + SET_UP_S < left_s and not is_repeat else 0

    def _expected_s(self, variant: str, link: Link, masters: int) -> float:
        """Estimate the time to copy and verify the whole file, or return 0 if there is nothing to estimate from.

        The estimate is the longest earlier round of the variant on this link or the fast link, scaled to ``masters``.
        """
        estimates = [
            lasted_s * masters / known_masters
            for (name, known_link, known_masters), lasted_s in self.durations_s.items()
            if name == variant and known_link in (link, FAST)
        ]
        return max(estimates, default=0.0)

    def _add(self, variant: str, link: Link, masters: int, scale: int) -> None:
        started = time.monotonic()
        self.completed.append(self.run_round(variant, link, masters, scale))
        self.durations_s[variant, link, masters] = (time.monotonic() - started) * scale
        print(self.completed[-1], file=sys.stderr, flush=True)

    def run_round(self, variant: str, link: Link, masters: int, scale: int) -> Round:
        """Copy one file to ``masters`` hosts and verify it on each. Raises LabError."""
        hosts = [host.name for host in HOSTS[:masters]]
        sample = self.whole if scale == 1 else self.slice
        each(hosts, self._clear)
        os.sync()
        before, started = sent_bytes(self.lab), time.monotonic()
        child = VARIANTS[variant](self.lab, hosts, sample)
        took_s, sent = time.monotonic() - started, sent_bytes(self.lab) - before
        each(hosts, lambda host: self._verify(host, sample))
        each(hosts, self._clear)
        took_s = child.metrics.took_s if child else took_s  # a restore's process is already running at that point
        return Round(variant, link, masters, took_s * scale, sent * scale, scale, child)

    def _clear(self, host: str) -> None:
        directory = TARGET_PATH.rpartition("/")[0]
        self.lab.exec(host, ["sh", "-euc", f"rm -rf {STATE}/*; mkdir -p -m 700 {directory}"])

    def _verify(self, host: str, sample: Sample) -> None:
        if sample.sha256 not in (output := self.lab.exec(host, ["sha256sum", TARGET_PATH])):
            raise LabError(f"{host}: the file differs from the one that was sent: {output}")

    def cut(self) -> Round:
        """Run the product over the slow link, and break its connections after half the bytes of an earlier round."""
        variant, masters = OURS, MASTERS[0]
        uncut = next(
            result
            for result in self.completed
            if (result.variant, result.link, result.masters) == (variant, SLOW, masters)
        )
        with ConnectionCutter(self.lab, [host.name for host in HOSTS], int(uncut.sent_bytes / uncut.scale / 2)) as cut:
            cut_round = self.run_round(variant, SLOW, masters, uncut.scale)
        require_broken(cut)
        print(f"cut at 50 %: {cut_round}", file=sys.stderr, flush=True)
        return cut_round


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


def measure(lab: Lab, minutes: float) -> tuple[Results, str]:
    """Run the whole benchmark on a running lab. Return the results and a description of the setup."""
    ends_s = time.monotonic() + 60 * minutes
    whole, part = samples(int(os.environ.get("SIZE", "1_000_000_000")))
    ansible_setup.install(lab, HOSTS)
    transfer_baselines.install_pyinfra()
    each(HOSTS, lambda host: prepare_host(lab, host.name))
    compression_ratios = {
        name: whole.size_bytes / compressed_bytes(whole.path, argv) for name, argv in COMPRESSORS.items()
    }
    copy_bytes = transfer_ours.copy_bytes(whole)
    load_before, reached = load_average(), {}
    bench = Bench(lab, whole, part, ends_s)
    with shaped(lab, SLOW):
        reached[SLOW] = measure_throughput(lab, HOSTS[0].name, 3)
        bench.run_rounds(SLOW, (OURS, NO_FAN_OUT, *BASELINES))
        cut = bench.cut()
    bench.run_rounds(UNSHAPED, (DEDICATED_CPU,))
    for variants in (QUICK, LENGTHY, QUICK):
        for link in (FAST, UNSHAPED):
            with shaped(lab, link):
                reached[link] = measure_throughput(lab, HOSTS[0].name, 3)
                bench.run_rounds(link, variants)
    compression = ", ".join(f"{ratio:.1f} by {compressor}" for compressor, ratio in compression_ratios.items())
    rates = ", ".join(f"{bits_s / 1e6:,.0f} Mbit/s ({link.title})" for link, bits_s in reached.items())
    setup = (
        describe_machine(load_before),
        f"file: {whole.size_bytes:,} bytes; slice: {part.size_bytes:,}; one compressed copy: {copy_bytes:,}",
        f"compression ratio: {compression}",
        f"a plain stream reaches: {rates}",
        f"versions: {', '.join(transfer_baselines.versions().values())}",
    )
    return Results(bench.completed, copy_bytes, cut), "\n".join(setup)


def main() -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # remove the shaping on SIGTERM too
    lab = Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        require_binaries()
        lab.up()
        results, setup = measure(lab, float(os.environ.get("MINUTES", "25")))
    except LabError as error:
        print(f"error: {error}\nnext: make lab-down, then make bench-transfer", file=sys.stderr)
        return 1
    print(setup, table(results), usage_table(results), ratios(results), sep="\n\n")
    if was_up:
        lab.reset()
    else:
        lab.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
