"""Real sshd behind a link that fails, a gateway that loses its host, and a slow sudo. The timeouts are scaled down."""

import asyncio
import os
import signal
from contextlib import ExitStack, asynccontextmanager
from dataclasses import replace

import pytest

from harness.sshd import Sshd, children
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.engine.deadline import SharedDeadline, while_reachable
from orchestrator.engine.observe import read_bytes
from tests.integration.ssh.conftest import TEXTS, host, inventory
from tools.bench.link import Link

QUICK = Timeouts(ping_s=0.7, join_s=1)
ATTEMPT = "1-aaaa"
NAMES = ("master-1", "worker-1")


@asynccontextmanager
async def connected(sshd, link, directory, *, has_bastion, timeouts=QUICK):
    """Yield the master, the worker, and the notes for the operator."""
    with ExitStack() as proxies:

        def distant(name, **settings):
            port = proxies.enter_context(link.proxy("127.0.0.1", sshd.port))
            known_hosts = directory / f"known-{name}"
            known_hosts.write_text(sshd.known_hosts.read_text().replace(f":{sshd.port} ", f":{port} "))
            return host(sshd, name=name, port=port, known_hosts=(str(known_hosts),), **settings)

        def behind_bastion(name, **settings):
            files = (str(sshd.known_hosts), str(directory / f"known-{name}"))  # equal endpoints would share a login
            return host(sshd, name=name, jump="gate", known_hosts=files, **settings)

        declare = behind_bastion if has_bastion else distant
        hosts = inventory(
            distant("gate", role=Role.BASTION),
            declare("master-1", state=directory / "master-1"),
            declare("worker-1", state=directory / "worker-1", role=Role.WORKER),
        )
        notes = []
        async with ConnectionPool(hosts, TEXTS, None, timeouts=timeouts, note=notes.append) as pool:
            master, worker = (await pool.open(NAMES)).remotes.values()
            for remote in (master, worker):
                assert (await remote.settle("run", ATTEMPT, 5)).ok
            yield master, worker, notes


@pytest.mark.parametrize("has_bastion", [False, True], ids=["direct", "bastion"])
async def test_steps_and_transfers_survive_a_network_change(sshd, tmp_path, has_bastion):
    link = Link(0)
    data = os.urandom(300_000)
    (tmp_path / "file").write_bytes(data)
    step = Command(("act.sh", str(tmp_path / "ran")), 'echo once >>"$1"')
    async with connected(sshd, link, tmp_path, has_bastion=has_bastion) as (master, worker, notes):
        link.change_network()
        outcome, pushed, read = await asyncio.gather(
            while_reachable(worker, worker.run_action("down.workloads", ATTEMPT, step)),
            master.push(FileSource(tmp_path / "file"), f"{tmp_path}/master-1/run/copy", "", ATTEMPT),
            while_reachable(master, read_bytes(master, str(tmp_path / "file"))),
        )
    assert outcome.result is ActionResult.DONE
    assert (tmp_path / "ran").read_text() == "once\n"
    assert pushed.result is ActionResult.DONE
    assert read == data
    assert "laptop's connection was lost" in notes[0]


async def test_replies_may_queue_behind_a_download(sshd, tmp_path):
    link = Link(0, down_mbit_s=3)
    data = os.urandom(2_000_000)
    (tmp_path / "file").write_bytes(data)
    timeouts = replace(QUICK, connect_timeout_s=3.5)
    async with connected(sshd, link, tmp_path, has_bastion=True, timeouts=timeouts) as (master, worker, notes):
        logins = sshd.log.count("Accepted publickey")
        download = asyncio.ensure_future(read_bytes(master, str(tmp_path / "file")))
        while not download.done():
            for output in await asyncio.gather(*(remote.query(Command(("true",))) for remote in (master, worker))):
                assert output.exit_code == 0
        assert await download == data
        assert sshd.log.count("Accepted publickey") == logins
        assert not notes


async def test_connection_is_replaced_if_only_pings_get_replies(public_directory):
    """A suspended shell behind a working sshd stands in for a gateway that has lost the host."""
    server = Sshd.make(public_directory / "gateway")
    declared = inventory(host(server, role=Role.WORKER))
    with ExitStack() as cleanup:
        cleanup.callback(server.stop)
        async with ConnectionPool(declared, TEXTS, None, timeouts=replace(QUICK, connect_timeout_s=3)) as pool:
            remote = (await pool.open(["master-1"])).remotes["master-1"]
            await remote.query(Command(("true",)))
            shell = server.process.pid
            while children(shell):
                shell = children(shell)[-1]
            os.kill(shell, signal.SIGSTOP)
            cleanup.callback(os.kill, shell, signal.SIGKILL)
            assert (await remote.query(Command(("echo", "there")))).text == "there\n"
        assert server.log.count("Accepted publickey") == 2


async def test_slow_sudo_does_not_count_against_a_worker(public_directory, tmp_path, monkeypatch):
    programs = public_directory / "slow-programs"
    programs.mkdir()
    stand_ins = {"id": "echo 1000", "sudo": "sleep 3; PATH=${PATH#*:} exec sh -s"}
    for name, text in stand_ins.items():
        (programs / name).write_text(f"#!/bin/sh\n{text}\n")
        (programs / name).chmod(0o755)
    options = f'ForceCommand PATH={programs}:$PATH; eval "$SSH_ORIGINAL_COMMAND"\n'
    server = Sshd.make(public_directory / "slow", options=options)
    monkeypatch.setattr(Connection, "login", property(lambda _: "admin", lambda *_: None), raising=False)
    declared = inventory(host(server, role=Role.WORKER, sudo=Sudo.AUTO, state=tmp_path / "state"))
    try:
        async with ConnectionPool(declared, TEXTS, None, timeouts=QUICK) as pool:
            deadline = SharedDeadline(2.5, is_held_up=pool.is_held_up)
            remote = (await deadline.wait("master-1", pool.open(["master-1"]))).remotes["master-1"]
            settling = while_reachable(remote, remote.settle("run", ATTEMPT, 5))
            assert (await deadline.wait("master-1", settling)).ok
        assert server.log.count("Accepted publickey") == 1
    finally:
        server.stop()
