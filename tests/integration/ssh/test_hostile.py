"""A host behind a real sshd that floods a stream or leaves it silent: each call ends, and names it."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.adapters.source import FileSource
from orchestrator.adapters.ssh.fleet import Fleet
from orchestrator.core.model.outcome import Command, Ended, Failure, Output
from orchestrator.ports import HostError, Remote
from tests.integration.ssh.conftest import HASTE, TEXTS, host, inventory
from tests.integration.ssh.sshd import Sshd


@asynccontextmanager
async def hostile(sshd: Sshd, folder: Path, functions: str = "") -> AsyncIterator[Remote]:
    """A host on which these shell functions take the place of ours."""
    texts = {**TEXTS, "host.sh": f"{TEXTS['host.sh']}\n{functions}"}
    hosts, patience = inventory(host(sshd, state=folder / "state")), replace(HASTE, stalled_s=0.5)
    async with asyncio.timeout(120), Fleet(hosts, texts, None, patience=patience) as fleet:
        remote = (await fleet.open(["master-1"]))["master-1"]
        assert not isinstance(remote, Output), remote
        assert (await remote.settle("run", "1-aaaa", 5)).ok
        yield remote
        assert (await remote.look(Command(("echo", "hello")))).text == "hello\n"


@pytest.mark.parametrize("text", ["yes", "yes >&2", "yes | head -n 1000000"])
async def test_endless_answer_is_cut_off(sshd: Sshd, tmp_path: Path, text: str) -> None:
    async with hostile(sshd, tmp_path) as remote:
        output = await remote.look(Command(("look.sh",), text))
    assert (output.exit_code, output.failure) == (None, Failure.TOO_LONG)


async def test_only_a_look_that_expects_much_gets_it(sshd: Sshd, tmp_path: Path) -> None:
    look = Command(("head", "-c", "10000000", "/dev/zero"))
    async with hostile(sshd, tmp_path) as remote:
        assert (await remote.look(look)).failure is Failure.TOO_LONG
        assert (await remote.look(replace(look, file_bytes=11_000_000))).stdout == bytes(10_000_000)


@pytest.mark.parametrize(
    "receive", ["cat >/dev/null; yes", "cat >/dev/null; yes >&2", "while echo; do sleep 0.2; done"]
)
async def test_push_ends_if_the_host_floods_or_takes_nothing(sshd: Sshd, tmp_path: Path, receive: str) -> None:
    (tmp_path / "source").write_bytes(bytes(6_000_000))
    async with hostile(sshd, tmp_path, f"receive() {{ {receive}; }}") as remote:
        outcome = await remote.push(FileSource(tmp_path / "source"), f"{tmp_path}/state/run/file", "", "1-aaaa")
    assert outcome.ended is Ended.LOST


async def test_file_that_never_ends_is_given_up(sshd: Sshd, tmp_path: Path) -> None:
    """With a pipe in the place of its plan, one master held up `status` and `resume` for ever."""
    os.mkfifo(pipe := tmp_path / "plan.json")
    with pipe.open("r+b", buffering=0):
        async with hostile(sshd, tmp_path) as remote:
            with pytest.raises(HostError, match=r"master-1: cannot read .*no data"):
                _ = [chunk async for chunk in remote.read(str(pipe))]
