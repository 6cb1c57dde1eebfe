"""Becoming root with real sudo, as users that these tests create and remove. Needs root."""

import asyncio
import os
import shutil
import subprocess
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from harness.sshd import Sshd, add_user, remove_user
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.ports import Remote
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, check_every_operation, host, inventory
from tests.support.logins import log_in_all

pytestmark = pytest.mark.e2e

PASSWORD = 'it\'s $ecret; "grüße" \\n'
NO_PASSWORD, WITH_PASSWORD, PTY, NO_RIGHTS, SHELL, TTY, FAILLOCK, LOGGED = (
    f"orch-{kind}-{os.getpid()}" for kind in ("free", "password", "pty", "nobody", "shell", "tty", "counted", "logged")
)
"""Login names that no other test run on this machine uses."""
IO_LOG = Path(tempfile.gettempdir()) / LOGGED
RULES = {
    NO_PASSWORD: "{name} ALL=(ALL) NOPASSWD: ALL\n",
    WITH_PASSWORD: "{name} ALL=(ALL) ALL\n",
    PTY: "Defaults:{name} use_pty\n{name} ALL=(ALL) ALL\n",
    NO_RIGHTS: "# {name} may nothing\n",
    SHELL: "{name} ALL=(ALL) ALL, NOPASSWD: /bin/sh, /usr/bin/sh\n",
    TTY: "Defaults:{name} requiretty\n{name} ALL=(ALL) NOPASSWD: ALL\n",
    FAILLOCK: "Defaults:{name} pam_service={name}\n{name} ALL=(ALL) ALL\n",
    LOGGED: f"Defaults:{{name}} log_output, iolog_dir={IO_LOG}\n{{name}} ALL=(ALL) NOPASSWD: ALL\n",
}
ATTEMPT = "1-aaaa"


@pytest.fixture(scope="module", autouse=True)
def users() -> Iterator[None]:
    for name, rule in RULES.items():
        add_user(name, PASSWORD, rule)
    yield
    for name in RULES:
        remove_user(name)
    shutil.rmtree(IO_LOG, ignore_errors=True)


@asynccontextmanager
async def login(
    sshd: Sshd, user: str, password: str | None = PASSWORD, *, sudo: Sudo = Sudo.AUTO, state: Path = Path("/x")
) -> AsyncIterator[tuple[Remote | Output, list[str]]]:
    """Log in. Yield the result and the names of the hosts that prompted for a password."""
    asked: list[str] = []

    async def ask(name: str) -> str:
        asked.append(name)
        return password or ""

    declared = host(sshd, user=user, sudo=sudo, state=state)
    async with ConnectionPool(inventory(declared), TEXTS, ask if password else None, timeouts=SHORT_TIMEOUTS) as pool:
        yield (await log_in_all(pool, ["master-1"]))["master-1"], asked


async def whoami(remote: Remote | Output, *, as_root: bool = True) -> str:
    assert not isinstance(remote, Output), remote.detail
    return (await remote.query(Command(("id", "-un"), as_root=as_root))).text.strip()


@pytest.mark.parametrize(
    ("user", "asked"),
    [("root", []), (NO_PASSWORD, []), (WITH_PASSWORD, ["master-1"]), (PTY, ["master-1"]), (SHELL, [])],
    ids=["root", "free", "password", "pty", "shell"],
)
async def test_login_becomes_root(sshd: Sshd, user: str, asked: list[str]) -> None:
    """If sudo starts a shell without a password, a password sent anyway would run as that shell's first command."""
    async with login(sshd, user) as (remote, asked_for):
        assert await whoami(remote) == "root"
        assert await whoami(remote, as_root=False) == user
        assert asked_for == asked


async def test_sudo_never_is_respected(sshd: Sshd) -> None:
    async with login(sshd, NO_PASSWORD, sudo=Sudo.NEVER) as (remote, asked):
        assert await whoami(remote) == NO_PASSWORD
        assert asked == []


@pytest.mark.parametrize(
    ("user", "password", "reason"),
    [
        (WITH_PASSWORD, "wrong", "master-1"),
        (WITH_PASSWORD, None, "needs a password"),
        (NO_RIGHTS, PASSWORD, NO_RIGHTS),
    ],
    ids=["wrong password", "no password", "no rights"],
)
async def test_sudo_refusal_is_reported(sshd: Sshd, user: str, password: str | None, reason: str) -> None:
    async with login(sshd, user, password) as (output, _):
        assert isinstance(output, Output)
        assert output.failure is Failure.SUDO
        assert reason in output.detail
        assert PASSWORD not in output.detail


async def test_rights_revoked_later_are_reported(sshd: Sshd) -> None:
    async with login(sshd, NO_PASSWORD) as (remote, _):
        assert not isinstance(remote, Output)
        rules = Path(f"/etc/sudoers.d/{NO_PASSWORD}")
        text = rules.read_text()
        try:
            rules.write_text("# nothing\n")
            assert (await remote.query(Command(("true",)))).failure is Failure.SUDO
        finally:
            rules.write_text(text)


@pytest.mark.parametrize("user", [NO_PASSWORD, WITH_PASSWORD], ids=["free", "password"])
async def test_sudo_warning_is_not_a_refusal(sshd: Sshd, user: str) -> None:
    """On every call, sudo warns about a file that it skips, just as it warns about an unresolvable hostname."""
    async with login(sshd, user) as (remote, _):
        assert not isinstance(remote, Output), remote.detail
        skipped = Path(f"/etc/sudoers.d/{user}-skipped")
        skipped.write_text("# everybody can write here\n")
        skipped.chmod(0o666)
        try:
            warned = subprocess.run(["sudo", "-n", "true"], capture_output=True, text=True, check=True)
            assert warned.stderr.startswith("sudo: ")
            for code in (0, 1):
                output = await remote.query(Command(("x.sh",), f"exit {code}"))
                assert (output.failure, output.exit_code, output.stderr) == (None, code, b"")
        finally:
            skipped.unlink()


@pytest.mark.parametrize("user", [NO_PASSWORD, WITH_PASSWORD, PTY], ids=["free", "password", "pty"])
async def test_every_operation_works_through_sudo(sshd: Sshd, user: str, tmp_path: Path) -> None:
    async with login(sshd, user, state=tmp_path / "state") as (remote, _):
        await check_every_operation(remote, tmp_path)


async def test_download_is_complete_with_log_output(sshd: Sshd, tmp_path: Path) -> None:
    """With an I/O log, sudo drops the output that it has not passed on when its command exits."""
    data = bytes(range(256)) * 32_000
    (tmp_path / "file").write_bytes(data)
    async with login(sshd, LOGGED) as (remote, _):
        for _ in range(5):
            received = b""
            async for chunk in remote.read(str(tmp_path / "file")):
                received += chunk
                await asyncio.sleep(0.005)
            assert received == data
    assert list(IO_LOG.rglob("stdout"))


@pytest.mark.parametrize("user", [WITH_PASSWORD, PTY], ids=["password", "pty"])
async def test_password_appears_nowhere(
    sshd: Sshd, user: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("DEBUG")
    state = tmp_path / "state"
    captured = ""
    async with login(sshd, user, state=state) as (remote, _):
        assert not isinstance(remote, Output), remote.detail
        await remote.settle("run", ATTEMPT, 5)
        action_task = asyncio.create_task(
            remote.run_action("stop.x", ATTEMPT, Command(("x.sh",), "env; sleep 0.5; env"))
        )
        probe_task = asyncio.create_task(remote.query(Command(("x.sh",), "env; sleep 0.5")))
        for _ in range(8):
            await asyncio.sleep(0.05)
            captured += subprocess.run(["ps", "axeww"], capture_output=True, text=True, check=True).stdout
        captured += (await action_task).log + (await probe_task).text
    assert "stop.x" in captured and "sudo -k -S" in captured, "ps ran while the commands were running"
    captured += "".join(file.read_text(errors="replace") for file in state.rglob("*") if file.is_file())
    assert PASSWORD not in captured + caplog.text + sshd.log


async def test_requiretty_is_reported_without_password_prompt(sshd: Sshd) -> None:
    async with login(sshd, TTY) as (output, asked):
        assert isinstance(output, Output) and output.failure is Failure.SUDO
        assert f"Defaults:{TTY} !requiretty" in output.detail
        assert asked == []


@pytest.fixture
def faillock_directory(tmp_path: Path) -> Iterator[Path]:
    """The directory in which pam_faillock counts the failed logins of one user with a dedicated PAM service."""
    service = Path(f"/etc/pam.d/{FAILLOCK}")
    service.write_text(
        f"auth requisite pam_faillock.so preauth dir={tmp_path} nodelay\n"
        "auth sufficient pam_unix.so nodelay\n"
        f"auth [default=die] pam_faillock.so authfail dir={tmp_path} nodelay\n"
        "account required pam_permit.so\nsession required pam_permit.so\n"
    )
    yield tmp_path
    service.unlink()


async def test_mistyped_password_does_not_lock_the_account(sshd: Sshd, faillock_directory: Path) -> None:
    async def ask(_: str) -> str:
        return "mistyped"

    hosts = [host(sshd, name=f"master-{number}", user=FAILLOCK) for number in (1, 2, 3)]
    async with ConnectionPool(inventory(*hosts), TEXTS, ask, timeouts=SHORT_TIMEOUTS) as pool:
        outputs = await log_in_all(pool, [master.name for master in hosts])
    details = [output.detail for output in outputs.values() if isinstance(output, Output)]
    assert sum("sudo refused the password" in detail for detail in details) == 1
    assert sum("was not sent" in detail for detail in details) == 2
    failures = subprocess.run(
        ["faillock", "--dir", faillock_directory, "--user", FAILLOCK], capture_output=True, check=True
    )
    assert failures.stdout.count(b" V\n") == 1
    async with login(sshd, FAILLOCK) as (remote, _):
        assert await whoami(remote) == "root"
