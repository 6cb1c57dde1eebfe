"""Logins that need more than a key, against real sshds: passwords, one-time codes and the operator's own session."""

import asyncio
import signal
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from harness.sshd import Sshd, free_port, login_name
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.stores.sftp import open_sftp
from orchestrator.app.session.passwords import SSH_PASSWORD_FILE_ENV_VAR
from orchestrator.app.session.session import Session
from orchestrator.core.backups.locations import SftpLocation
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.outcome import Command, Failure
from orchestrator.ports import Connections
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, inventory
from tests.support.pam_sshd import CODE_PROMPT, PASSWORD, PamSshd

HOSTS = ("m1", "m2", "m3")
KEY_AND_CODE = "publickey,keyboard-interactive"
TRUE = Command(("true",))


@dataclass
class Laptop:
    """An ssh_config, and an operator who types ``answers`` and then Ctrl-D."""

    home: Path
    cleanup: ExitStack
    monkeypatch: pytest.MonkeyPatch
    answers: list[str] = field(default_factory=list)
    prompts: list[str] = field(default_factory=list)
    typing_s: float = 0

    @property
    def config(self) -> Path:
        return self.home / ".ssh/config"

    async def type(self, prompt: str, _timeout_s: float) -> str | None:
        self.prompts.append(prompt)
        await asyncio.sleep(self.typing_s)
        return self.answers.pop(0) if self.answers else None

    def configure(self, pattern: str, *lines: str) -> None:
        with self.config.open("a") as file:
            print(f"Host {pattern}", *lines, sep="\n", file=file)

    def add(self, pattern: str, server: Sshd, *lines: str) -> None:
        files = (f"IdentityFile {server.key}", f"UserKnownHostsFile {server.known_hosts}")
        self.configure(pattern, "HostName 127.0.0.1", f"Port {server.port}", *files, *lines)

    def serve(self, pattern: str, methods: str, **options) -> PamSshd:
        server = PamSshd.requiring(self.home / str(free_port()), methods, **options)
        self.cleanup.callback(server.stop)
        self.add(pattern, server)
        return server

    def store_password(self, password: str, name: str = "") -> None:
        file = self.home / (name or "password")
        file.touch(0o600)
        file.write_text(f"{password}\n")
        self.monkeypatch.setenv(SSH_PASSWORD_FILE_ENV_VAR, str(self.home if name else file))

    async def open_session(self, name: str) -> subprocess.Popen[bytes]:
        argv = ["ssh", "-F", self.config, "-M", name, "echo; cat"]
        session = self.cleanup.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.cleanup.callback(session.kill)
        assert await asyncio.to_thread(session.stdout.readline)
        return session


@pytest.fixture
def laptop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Laptop]:
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.delenv(SSH_PASSWORD_FILE_ENV_VAR, raising=False)
    with ExitStack() as cleanup:
        laptop = Laptop(tmp_path, cleanup, monkeypatch)
        monkeypatch.setattr("sys.stdin.isatty", lambda: True)
        monkeypatch.setattr("orchestrator.app.session.passwords.ask_secret", laptop.type)
        yield laptop


@asynccontextmanager
async def connect(timeouts: Timeouts = SHORT_TIMEOUTS, sudo: Sudo = Sudo.NEVER) -> AsyncIterator[Connections]:
    hosts = [Host(name=name, role=Role.WORKER, address=name, node=name, sudo=sudo) for name in HOSTS]
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=timeouts) as pool:
        yield await pool.open(HOSTS)


async def failures(**options) -> str:
    async with Session(quiet=True), connect(**options) as connections:
        return "\n".join(f"{output.failure}: {output.detail}" for output in connections.failures.values())


async def query_all(connections: Connections) -> set[Failure | None]:
    outputs = await asyncio.gather(*(connections.query(name, TRUE) for name in HOSTS))
    return {output.failure for output in outputs}


# --- the operator's session ------------------------------------------------------------------------------


async def test_open_session_replaces_the_logins_to_a_chain(laptop: Laptop, sshd: Sshd, public_directory: Path) -> None:
    laptop.configure("gate", "ProxyJump outer", f"ControlPath {public_directory}/%C")
    laptop.configure("m?", "ProxyJump outer,gate")
    laptop.add("*", sshd)
    await laptop.open_session("gate")
    laptop.configure("outer gate", "PubkeyAuthentication no")
    assert await failures() == ""
    laptop.config.write_text(f"Host m3\nPort {free_port()}\n{laptop.config.read_text()}")
    (error,) = (await failures(timeouts=Timeouts(connect_tries=1))).splitlines()
    assert error.startswith("unreachable: m3")
    assert "your ssh session on gate" in error


@pytest.mark.parametrize("fault", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.full)])
async def test_dead_session_is_passed_over(laptop: Laptop, sshd: Sshd, public_directory: Path, fault: int) -> None:
    laptop.add("gate", sshd, f"ControlPath {public_directory}/%r@%h:%p-{fault}")
    laptop.add("m?", sshd, "ProxyJump gate")
    session = await laptop.open_session("gate")
    session.send_signal(fault)
    assert await failures() == ""


# --- second factors --------------------------------------------------------------------------------------


@pytest.mark.e2e
async def test_each_bastion_asks_once_for_the_whole_command(laptop: Laptop, sshd: Sshd) -> None:
    outer = laptop.serve("outer", KEY_AND_CODE, asks_code=True)
    gate = laptop.serve("gate", KEY_AND_CODE, asks_code=True)
    laptop.configure("m2", f"ProxyJump {login_name()}@outer,{login_name()}@gate")
    laptop.add("m? store", sshd, "ProxyJump outer,gate")
    laptop.answers = ["typo", "code-1", "code-2"]
    async with Session(quiet=True):
        for _ in range(2):
            async with open_sftp(SftpLocation("store", "/")), connect() as connections:
                assert not connections.failures
    assert outer.received == ["typo", "code-1"]
    assert gate.received == ["code-2"]
    assert laptop.prompts[-1] == f"({login_name()} on gate) {CODE_PROMPT} "


@pytest.mark.e2e
async def test_lost_bastion_asks_again_until_the_operator_declines(laptop: Laptop, sshd: Sshd) -> None:
    gate = laptop.serve("gate", KEY_AND_CODE)  # like RADIUS, it calls its code a password
    laptop.add("m?", sshd, "ProxyJump gate")
    laptop.store_password(PASSWORD)
    laptop.answers = ["code-1", "code-2"]
    async with Session(quiet=True), connect() as connections:
        gate.kill_sessions()
        laptop.typing_s = 0.1
        impatient = asyncio.create_task(connections.query("m1", TRUE))
        while len(laptop.prompts) < 2 and not impatient.done():
            await asyncio.sleep(0.01)
        impatient.cancel()
        assert await query_all(connections) == {None}
        gate.kill_sessions()
        for _ in range(2):
            assert await query_all(connections) == {Failure.LOGIN}
        assert (await connections.query("m1", TRUE)).is_final
    assert gate.received == ["code-1", "code-2"]
    assert len(laptop.prompts) == 3


@pytest.mark.full
async def test_typing_does_not_count_as_the_time_of_a_login(laptop: Laptop, sshd: Sshd) -> None:
    laptop.serve("gate", KEY_AND_CODE, asks_code=True)
    laptop.add("m?", sshd, "ProxyJump gate")
    laptop.monkeypatch.setattr("orchestrator.adapters.ssh.dialogue.APPROVAL_S", 2)
    laptop.answers = ["code-1"]
    laptop.typing_s = 4.5
    assert await failures(timeouts=Timeouts(connect_timeout_s=2, silent_s=1, ping_s=0.5)) == ""
    assert len(laptop.prompts) == 1


@pytest.mark.e2e
@pytest.mark.parametrize("obstacle", ["BatchMode", "no terminal"])
async def test_without_a_prompt_the_error_names_the_way_in(laptop: Laptop, sshd: Sshd, obstacle: str) -> None:
    gate = laptop.serve("gate", KEY_AND_CODE, asks_code=True)
    laptop.add("m?", sshd, "ProxyJump gate")
    if obstacle == "BatchMode":
        laptop.configure("gate", "BatchMode yes")
    else:
        laptop.monkeypatch.setattr("sys.stdin.isatty", lambda: False)
    errors = await failures()
    assert obstacle in errors
    assert "ControlMaster" in errors
    assert not laptop.prompts
    assert not gate.received


# --- passwords -------------------------------------------------------------------------------------------


@pytest.mark.e2e
@pytest.mark.parametrize(
    ("methods", "options"),
    [("password", ""), ("keyboard-interactive password", ""), ("publickey,password", "MaxAuthTries 1")],
)
async def test_password_is_tried_once_on_one_host(laptop: Laptop, methods: str, options: str) -> None:
    server = laptop.serve("m?", methods, options=options)
    laptop.store_password("wrong")
    errors = await failures()
    assert errors.count("was not accepted") == 1
    assert errors.count("the SSH password was not sent") == 2
    assert server.received == ["wrong"]
    laptop.store_password(PASSWORD)
    assert await failures() == ""
    assert not laptop.prompts


@pytest.mark.e2e
@pytest.mark.parametrize(("sudo", "prompts"), [(Sudo.NEVER, 3), (Sudo.PASSWORD, 1)])
async def test_typed_password_serves_reconnections(laptop: Laptop, sudo: Sudo, prompts: int) -> None:
    server = laptop.serve("m?", "keyboard-interactive")
    laptop.answers = [PASSWORD, "", ""]
    async with Session(quiet=True), connect(sudo=sudo) as connections:
        server.kill_sessions()
        assert await query_all(connections) == {None}
    assert len(laptop.prompts) == prompts


@pytest.mark.full
@pytest.mark.parametrize("methods", [KEY_AND_CODE, "keyboard-interactive", "password"])
async def test_host_that_calls_its_code_a_password(laptop: Laptop, sshd: Sshd, methods: str) -> None:
    server = laptop.serve("m1", methods)
    laptop.add("m2 m3", sshd)
    laptop.answers = ["code-1", "code-2", "code-3"]
    async with Session(quiet=True), connect() as connections:
        for _ in range(2):
            server.kill_sessions()
            assert await query_all(connections) == {None}
    assert server.received == ["code-1", "code-2", "code-3"]


@pytest.mark.e2e
async def test_hosts_that_share_a_prompt_do_not_share_a_code(laptop: Laptop) -> None:
    server = laptop.serve("m?", "keyboard-interactive")
    laptop.answers = ["code-1", "code-2", "code-3"]
    assert await failures(sudo=Sudo.PASSWORD) == ""
    assert server.received == ["code-1", "code-2", "code-3"]


@pytest.mark.full
async def test_password_that_a_bastion_took_is_still_tried_on_one_host(laptop: Laptop) -> None:
    laptop.serve("gate", "password")
    server = laptop.serve("m?", "password")
    laptop.configure("m?", "ProxyJump gate")
    (server.directory / "received").write_text("code-1\n")  # used up, so the hosts refuse it
    laptop.store_password("code-1")
    laptop.answers = ["code-1"]
    assert (await failures()).count("the SSH password was not sent") == 2


@pytest.mark.e2e
async def test_bastion_takes_its_own_file_and_then_a_code(laptop: Laptop, sshd: Sshd) -> None:
    gate = laptop.serve("gate", "password,keyboard-interactive")
    laptop.add("m?", sshd, "ProxyJump gate")
    laptop.store_password(PASSWORD, "gate")
    laptop.answers = ["code-1"]
    assert await failures() == ""
    assert gate.received == [PASSWORD, "code-1"]


@pytest.mark.e2e
async def test_no_password_for_a_host_that_took_a_key_or_is_unknown(laptop: Laptop) -> None:
    server = laptop.serve("m?", "any")
    laptop.store_password(PASSWORD)
    async with Session(quiet=True), connect() as connections:
        (server.directory / "authorized_keys").write_text("")
        server.kill_sessions()
        assert await query_all(connections) == {Failure.LOGIN}
    server.known_hosts.write_text("")
    assert "unknown host key" in await failures()
    assert not server.received


@pytest.mark.e2e
async def test_no_password_on_a_second_connection_to_a_host_that_took_a_key(laptop: Laptop) -> None:
    server = laptop.serve("m?", "any", options="MaxSessions 1")
    laptop.store_password(PASSWORD)
    async with Session(quiet=True), connect() as connections:
        (server.directory / "authorized_keys").write_text("")
        outputs = await asyncio.gather(*(connections.query(HOSTS[0], Command(("sleep", "1"))) for _ in range(2)))
    assert [output.exit_code for output in outputs] == [0, 0]
    assert "Failed publickey" in server.log
    assert not server.received
