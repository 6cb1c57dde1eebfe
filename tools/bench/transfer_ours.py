"""The product's side of `make bench-transfer`: copy one file to all hosts with its adapters, bypassing the CLI.

`python -m tools.bench.transfer_ours FILE SHA256 fan-out|alone HOST...` prints the measurements as JSON. It runs as a
separate process, so that its memory and CPU time do not include the benchmark's.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import os
import resource
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.compression import CompressionTuner, compressed_frames
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.declared import Paths, Policies
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionResult
from orchestrator.core.model.plan import Push
from orchestrator.core.scripts import Scripts
from orchestrator.core.transfer.relay import (
    Relay,
    TransferCompression,
    TransferFacts,
    keyscan_type,
    parse_transfer_facts,
    plan_relay,
)
from orchestrator.engine.transfer import TransferManager
from orchestrator.ports import PushSource, Remote
from tests.e2e.lab.commands import LabError, run
from tests.e2e.lab.lab import Lab
from tools.bench.memory import anonymous_bytes
from tools.bench.transfer_file import Sample

RUN, ATTEMPT = "20260101t000000z-0000", "1-000000"
STATE = Paths.model_fields["state"].default
TARGET_PATH = f"{STATE}/{RUN}/snapshot.db"
TICK_S, SAMPLE_S = 0.01, 0.05


@dataclass(slots=True)
class TransferMetrics:
    """What the process measures about itself.

    ``took_s`` is the time from the first connection to the last verification. ``lag_s`` is the longest time that the
    event loop kept a ready task waiting. ``cpu_s`` is the CPU time, including child processes.
    """

    took_s: float = 0.0
    lag_s: float = 0.0
    cpu_s: float = 0.0


def copy_bytes(sample: Sample) -> int:
    """Return the size of one copy as the product compresses it, which is the minimum that must cross the link."""

    async def count() -> int:
        return sum(
            [
                len(chunk)
                async for chunk, _ in compressed_frames(
                    FileSource(sample.path), 0, TransferCompression.ZSTD, CompressionTuner()
                )
            ]
        )

    return asyncio.run(count())


async def distribute(lab: Lab, hosts: Sequence[str], file: Path, *, fan_out: bool, sha256: str = "") -> TransferMetrics:
    """Copy a file to all hosts and verify it there. Raises LabError on failure.

    A restore already knows ``sha256`` from reading the snapshot. If it is not given, the file is read an extra time.
    """
    sha256 = sha256 or await asyncio.to_thread(_sha256, file)
    metrics = TransferMetrics()
    async with _connect(lab, hosts) as (pool, remotes):  # not timed: a restore does this while planning
        relay = await _relay(lab, pool, remotes)
    if not fan_out:
        relay = relay.model_copy(update={"links": ()})
    elif len(relay.links) != len(hosts) * (len(hosts) - 1):
        raise LabError(f"not every host can forward to every other host: {relay.refused}")
    async with _timed(metrics), _connect(lab, hosts) as (pool, remotes):
        await asyncio.gather(*map(_settle, remotes.values()))
        await _distribute(pool, relay, list(remotes), file, sha256)
    return metrics


@asynccontextmanager
async def _connect(lab: Lab, hosts: Sequence[str]) -> AsyncIterator[tuple[ConnectionPool, dict[str, Remote]]]:
    """Open new connections to all hosts."""
    async with ConnectionPool(_inventory(lab, hosts), read_templates(), None) as pool:
        opened = await pool.open(hosts)
        if refused := [output.detail for output in opened.failures.values()]:
            raise LabError("; ".join(refused))
        yield pool, opened.remotes


async def _settle(remote: Remote) -> None:
    settled = await remote.settle(RUN, ATTEMPT, 60)
    if not settled.ok:
        raise LabError(f"{remote.name}: {settled.detail}")


async def _relay(lab: Lab, pool: ConnectionPool, remotes: Mapping[str, Remote]) -> Relay:
    """Probe the links between the hosts, as the product does before it makes a plan."""
    endpoints = {name: ((lab.addresses[name], 22),) for name in remotes}
    keys = {name: pool.public_key(name) for name in remotes}
    text = Scripts(read_templates())["observe/transfer.sh"]

    async def probe_links(remote: Remote) -> TransferFacts:
        others = [name for name in remotes if name != remote.name]
        peers = tuple(word for name in others for word in (name, lab.addresses[name], "22", keyscan_type(keys[name])))
        script = Script(file="observe/transfer.sh", values={"peers": peers})
        return parse_transfer_facts((await remote.query(script.command(text))).text)

    facts = await asyncio.gather(*map(probe_links, remotes.values()))
    return plan_relay(dict(zip(remotes, facts, strict=True)), endpoints, keys)


async def _distribute(pool: ConnectionPool, relay: Relay, hosts: Sequence[str], file: Path, sha256: str) -> None:
    source = FileSource(file)
    transfers = TransferManager(relay, pool.make_distributor(relay), ATTEMPT, lambda note: print(note, file=sys.stderr))

    async def opened() -> PushSource:
        return source

    async def send_to(name: str) -> None:
        push = Push(path=TARGET_PATH, sha256=sha256, size_bytes=source.size_bytes)
        outcome = await transfers.copy_to(name, push, opened, lambda done, total: None)
        if outcome.result is not ActionResult.DONE:
            raise LabError(f"{name}: {outcome.result.name}: {outcome.detail}")

    try:
        await asyncio.gather(*map(send_to, hosts))
    finally:
        await transfers.close()


def _inventory(lab: Lab, hosts: Sequence[str]) -> Inventory:
    """Return an inventory in which all hosts are masters with root login, whatever they are in the lab."""
    masters = [
        Host(
            name=name,
            role=Role.MASTER,
            address=lab.addresses[name],
            node=name,
            user="root",
            key=str(lab.folder / "id_ed25519"),
            known_hosts=(str(lab.folder / "known_hosts"),),
            config="none",
        )
        for name in hosts
    ]
    policies = Policies()
    return Inventory(format=1, cluster="bench", distribution="kublr", policies=policies, hosts=tuple(masters))


@asynccontextmanager
async def _timed(metrics: TransferMetrics) -> AsyncIterator[None]:
    """Time the block, and record the largest wake-up delay of a task that repeatedly sleeps for TICK_S."""

    async def tick() -> None:
        while True:
            slept = time.monotonic()
            await asyncio.sleep(TICK_S)
            metrics.lag_s = max(metrics.lag_s, time.monotonic() - slept - TICK_S)

    started, ticking = time.monotonic(), asyncio.create_task(tick())
    try:
        yield
    finally:
        metrics.took_s = time.monotonic() - started
        ticking.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await ticking


def _sha256(file: Path) -> str:
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()


@dataclass(frozen=True, slots=True)
class ChildUsage:
    """The measurements of one child process, and the peak of its anonymous memory."""

    metrics: TransferMetrics
    anonymous_bytes: int


def run_on_dedicated_cpu(lab: Lab, hosts: Sequence[str], sample: Sample) -> ChildUsage:
    """Run the transfer with the product pinned to the first CPU and the hosts to the others. Raises LabError."""
    first, *others = sorted(os.sched_getaffinity(0))
    if not others:
        raise LabError("this machine has only one CPU, so none would be left for the hosts")
    containers = [lab.container(host) for host in hosts]
    update = ["docker", "update", "--cpuset-cpus"]
    run([*update, ",".join(map(str, others)), *containers])
    try:
        return run_in_child(hosts, sample, fan_out=True, before=("taskset", "-c", str(first)))
    finally:
        run([*update, ",".join(map(str, (first, *others))), *containers])


def run_in_child(hosts: Sequence[str], sample: Sample, *, fan_out: bool, before: Sequence[str] = ()) -> ChildUsage:
    """Run `distribute` in a child process, on the lab that the environment selects. Raises LabError."""
    mode = "fan-out" if fan_out else "alone"
    argv = [*before, sys.executable, "-m", "tools.bench.transfer_ours", str(sample.path), sample.sha256, mode, *hosts]
    peak = 0
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        while process.poll() is None:
            peak = max(peak, anonymous_bytes(process.pid))
            time.sleep(SAMPLE_S)
        stdout, stderr = (stream.read().decode() for stream in (process.stdout, process.stderr) if stream)
    if process.returncode:
        raise LabError(f"{' '.join(argv)}: exit {process.returncode}\n{stderr}")
    return ChildUsage(TransferMetrics(**json.loads(stdout)), peak)


def _cpu_s(who: int) -> float:
    usage = resource.getrusage(who)
    return usage.ru_utime + usage.ru_stime


def main() -> int:
    file, sha256, mode, *hosts = sys.argv[1:]
    transfer = distribute(Lab.from_environment(), hosts, Path(file), fan_out=mode == "fan-out", sha256=sha256)
    try:
        metrics = asyncio.run(transfer)
    except LabError as error:
        print(error, file=sys.stderr)
        return 1
    metrics.cpu_s = sum(map(_cpu_s, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)))
    print(json.dumps(asdict(metrics)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
