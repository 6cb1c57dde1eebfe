"""When a host behind a real sshd floods or stalls a stream, every call still returns and reports the failure."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.model.outcome import ActionResult, Command, Failure, Output
from orchestrator.ports import HostReadError, Remote
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, host, inventory


@asynccontextmanager
async def hostile_host(sshd: Sshd, directory: Path, functions: str = "") -> AsyncIterator[Remote]:
    """Connect to a host on which the given shell functions override those in host.sh."""
    texts = {**TEXTS, "host.sh": f"{TEXTS['host.sh']}\n{functions}"}
    hosts, timeout = inventory(host(sshd, state=directory / "state")), replace(SHORT_TIMEOUTS, stall_s=0.5)
    async with asyncio.timeout(120), ConnectionPool(hosts, texts, None, timeouts=timeout) as pool:
        remote = (await pool.open(["master-1"])).remotes["master-1"]
        assert not isinstance(remote, Output), remote
        assert (await remote.settle("run", "1-aaaa", 5)).ok
        yield remote
        assert (await remote.query(Command(("echo", "hello")))).text == "hello\n"


@pytest.mark.parametrize("text", ["yes", "yes >&2", "yes | head -n 1000000"])
async def test_endless_output_is_cut_off(sshd: Sshd, tmp_path: Path, text: str) -> None:
    async with hostile_host(sshd, tmp_path) as remote:
        output = await remote.query(Command(("look.sh",), text))
    assert (output.exit_code, output.failure) == (None, Failure.TOO_LONG)


async def test_large_output_is_accepted_only_if_expected(sshd: Sshd, tmp_path: Path) -> None:
    probe = Command(("head", "-c", "10000000", "/dev/zero"))
    async with hostile_host(sshd, tmp_path) as remote:
        assert (await remote.query(probe)).failure is Failure.TOO_LONG
        assert (await remote.query(replace(probe, file_bytes=11_000_000))).stdout == bytes(10_000_000)


@pytest.mark.parametrize(
    "receive", ["cat >/dev/null; yes", "cat >/dev/null; yes >&2", "while echo; do sleep 0.2; done"]
)
async def test_push_fails_if_host_floods_or_stops_reading(sshd: Sshd, tmp_path: Path, receive: str) -> None:
    (tmp_path / "source").write_bytes(bytes(6_000_000))
    async with hostile_host(sshd, tmp_path, f"receive() {{ {receive}; }}") as remote:
        outcome = await remote.push(FileSource(tmp_path / "source"), f"{tmp_path}/state/run/file", "", "1-aaaa")
    assert outcome.result is ActionResult.LOST


async def test_read_of_stalled_file_times_out(sshd: Sshd, tmp_path: Path) -> None:
    """A master with a FIFO in place of its plan must not block `status` and `resume` forever."""
    os.mkfifo(pipe := tmp_path / "plan.json")
    with pipe.open("r+b", buffering=0):
        async with hostile_host(sshd, tmp_path) as remote:
            with pytest.raises(HostReadError, match=r"master-1: cannot read .*no data"):
                _ = [chunk async for chunk in remote.read(str(pipe))]
