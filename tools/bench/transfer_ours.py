"""The product's side of `make bench-transfer`: copy one file to all hosts with its adapters, bypassing the CLI."""

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from harness.commands import LabError
from harness.lab.lab import Lab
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
from tools.bench.transfer_file import Sample

RUN, ATTEMPT = "20260101t000000z-0000", "1-000000"
STATE = Paths.model_fields["state"].default
TARGET_PATH = f"{STATE}/{RUN}/snapshot.db"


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


async def distribute(lab: Lab, hosts: Sequence[str], sample: Sample) -> float:
    """Copy a file to all hosts, and return the seconds from the first connection to the last verification."""
    async with _connect(lab, hosts) as (pool, remotes):  # not timed: a restore does this while planning
        relay = await _relay(lab, pool, remotes)
    if len(relay.links) != len(hosts) * (len(hosts) - 1):
        raise LabError(f"not every host can forward to every other host: {relay.refused}")
    started_s = time.monotonic()
    async with _connect(lab, hosts) as (pool, remotes):
        await asyncio.gather(*map(_settle, remotes.values()))
        await _distribute(pool, relay, list(remotes), sample.path, sample.sha256)
    return time.monotonic() - started_s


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
