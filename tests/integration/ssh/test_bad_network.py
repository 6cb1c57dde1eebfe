"""Real sshd behind a link that fails, a gateway that loses its host, and slow hosts. Most timeouts are scaled down."""

import asyncio
import os
import signal
from contextlib import ExitStack, asynccontextmanager
from dataclasses import replace
from types import SimpleNamespace

import asyncssh
import pytest

from harness.sshd import Sshd, children
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.session import Session
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.engine.deadline import SharedDeadline, while_reachable
from orchestrator.engine.observe import read_bytes
from tests.integration.ssh.conftest import TEXTS, host, inventory
from tests.support.pam_sshd import PamSshd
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


async def run_a_step(remote, seconds):
    outcome = await while_reachable(remote, remote.run_action("down.wait", ATTEMPT, Command(("sleep", str(seconds)))))
    assert outcome.result is ActionResult.DONE


@pytest.fixture
def pam_sshd(tmp_path, request):
    server = PamSshd.requiring(tmp_path / "sshd", getattr(request, "param", "publickey"))
    yield server
    server.stop()


@pytest.mark.full
async def test_slow_pam_session_costs_no_login(pam_sshd, tmp_path):
    pam_sshd.delay_sessions(6)
    link = Link(0)
    async with connected(pam_sshd, link, tmp_path, has_bastion=True, timeouts=Timeouts()) as (master, _, notes):
        assert pam_sshd.log.count("Accepted publickey") == 3
        assert not notes
        link.change_network()
        await run_a_step(master, 1)
        assert pam_sshd.log.count("Accepted publickey") == 5, "the idle worker has logged in too"


@pytest.mark.full
async def test_bastion_may_block_on_a_name(pam_sshd, sshd, tmp_path, monkeypatch):
    """Suspending the bastion's sshd at the request stands in for a slow name server."""
    open_tunnel = asyncssh.SSHClientConnection.create_connection

    def open_slowly(connection, factory, name, port):
        for session in children(pam_sshd.process.pid) if name == "localhost" else ():
            os.kill(session, signal.SIGSTOP)
            asyncio.get_running_loop().call_later(10, os.kill, session, signal.SIGCONT)
        return open_tunnel(connection, factory, name, port)

    monkeypatch.setattr(asyncssh.SSHClientConnection, "create_connection", open_slowly)
    known = tmp_path / "known"
    known.write_text(sshd.known_hosts.read_text().replace("127.0.0.1", "localhost"))
    hosts = inventory(
        host(pam_sshd, name="gate", role=Role.BASTION),
        host(sshd, jump="gate", state=tmp_path / "state"),
        host(sshd, name="worker-1", role=Role.WORKER, jump="gate", address="localhost", known_hosts=(str(known),)),
    )
    async with ConnectionPool(hosts, TEXTS, None) as pool:
        master = (await pool.open(["master-1"])).remotes["master-1"]
        await master.settle("run", ATTEMPT, 5)
        opened, _ = await asyncio.gather(pool.open(["worker-1"]), run_a_step(master, 10))
    assert list(opened.remotes) == ["worker-1"]
    assert pam_sshd.log.count("Accepted publickey") == 1


@pytest.mark.full
async def test_refused_login_keeps_the_stalled_connection(pam_sshd, tmp_path):
    link = Link(0)
    async with connected(pam_sshd, link, tmp_path, has_bastion=False, timeouts=Timeouts()) as (master, _, _):
        (pam_sshd.directory / "authorized_keys").write_text("")
        link.stall(8.5)
        await run_a_step(master, 1)
    assert pam_sshd.log.count("Failed publickey") == 1


@pytest.mark.full
async def test_stream_starts_again_on_the_new_connection(sshd, tmp_path):
    link = Link(0)
    command = Command(("stream.sh", str(tmp_path / "ran")), 'echo >>"$1"; wc -l <"$1"; sleep 2; echo end')
    async with connected(sshd, link, tmp_path, has_bastion=False, timeouts=Timeouts()) as (master, _, _):
        cluster = SimpleNamespace(command=lambda _: command, sudo_checked={"master-1"})
        cluster.stream = lambda _, *arguments: master.stream(*arguments)

        def stall_once(_done_bytes):
            if (tmp_path / "ran").read_text() == "\n":
                link.stall(10)

        async with downloaded(cluster, "master-1", database_query("/"), progress=stall_once) as path:
            assert path.read_text() == "2\nend\n"


@pytest.mark.full
@pytest.mark.parametrize("pam_sshd", ["publickey,keyboard-interactive"], indirect=True)
async def test_recovered_connection_withdraws_the_prompt(pam_sshd, tmp_path, monkeypatch):
    codes = ["code-1", "code-2", "code-3"]
    unanswered = asyncio.Future()

    async def type_code(*_):
        return codes.pop() if codes else await unanswered

    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("orchestrator.app.session.passwords.ask_secret", type_code)
    link = Link(0)
    hosts = connected(pam_sshd, link, tmp_path, has_bastion=True, timeouts=Timeouts())
    async with Session(quiet=True), hosts as (master, _, _):
        link.stall(8.5)
        await run_a_step(master, 1)
        assert unanswered.cancelled()
