"""Becoming root with real sudo, as users that these tests create and remove. Needs root."""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from orchestrator.adapters.ssh.fleet import Fleet
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.ports import Remote
from tests.integration.ssh.conftest import HASTE, TEXTS, host, inventory, use_every_verb
from tests.integration.ssh.sshd import Sshd, add_user, remove_user

pytestmark = pytest.mark.e2e

PASSWORD = 'it\'s $ecret; "grüße" \\n'
FREE, PASSWORDED, PTY, NOBODY, SHELL, TTY, COUNTED = (
    f"orch-{kind}-{os.getpid()}" for kind in ("free", "password", "pty", "nobody", "shell", "tty", "counted")
)
"""Login names that no other test run on this machine uses."""
RULES = {
    FREE: "{name} ALL=(ALL) NOPASSWD: ALL\n",
    PASSWORDED: "{name} ALL=(ALL) ALL\n",
    PTY: "Defaults:{name} use_pty\n{name} ALL=(ALL) ALL\n",
    NOBODY: "# {name} may nothing\n",
    SHELL: "{name} ALL=(ALL) ALL, NOPASSWD: /bin/sh, /usr/bin/sh\n",
    TTY: "Defaults:{name} requiretty\n{name} ALL=(ALL) NOPASSWD: ALL\n",
    COUNTED: "Defaults:{name} pam_service={name}\n{name} ALL=(ALL) ALL\n",
}
ATTEMPT = "1-aaaa"


@pytest.fixture(scope="module", autouse=True)
def users() -> Iterator[None]:
    for name, rule in RULES.items():
        add_user(name, PASSWORD, rule)
    yield
    for name in RULES:
        remove_user(name)


@asynccontextmanager
async def login(
    sshd: Sshd, user: str, password: str | None = PASSWORD, *, sudo: Sudo = Sudo.AUTO, state: Path = Path("/x")
) -> AsyncIterator[tuple[Remote | Output, list[str]]]:
    """Log in; yield the result and the hosts for which a password was asked."""
    asked: list[str] = []

    async def ask(name: str) -> str:
        asked.append(name)
        return password or ""

    declared = host(sshd, user=user, sudo=sudo, state=state)
    async with Fleet(inventory(declared), TEXTS, ask if password else None, patience=HASTE) as fleet:
        yield (await fleet.open(["master-1"]))["master-1"], asked


async def who(remote: Remote | Output, *, as_root: bool = True) -> str:
    assert not isinstance(remote, Output), remote.detail
    return (await remote.look(Command(("id", "-un"), as_root=as_root))).text.strip()


@pytest.mark.parametrize(
    ("user", "asked"),
    [("root", []), (FREE, []), (PASSWORDED, ["master-1"]), (PTY, ["master-1"]), (SHELL, [])],
    ids=["root", "free", "password", "pty", "shell"],
)
async def test_login_becomes_root(sshd: Sshd, user: str, asked: list[str]) -> None:
    """Where sudo asks for no password to start a shell, a password would be that shell's first command."""
    async with login(sshd, user) as (remote, asked_for):
        assert await who(remote) == "root"
        assert await who(remote, as_root=False) == user
        assert asked_for == asked


async def test_sudo_never_is_respected(sshd: Sshd) -> None:
    async with login(sshd, FREE, sudo=Sudo.NEVER) as (remote, asked):
        assert await who(remote) == FREE
        assert asked == []


@pytest.mark.parametrize(
    ("user", "password", "why"),
    [
        (PASSWORDED, "wrong", "master-1"),
        (PASSWORDED, None, "needs a password"),
        (NOBODY, PASSWORD, NOBODY),
    ],
    ids=["wrong password", "no password", "no rights"],
)
async def test_sudo_refusal_is_reported(sshd: Sshd, user: str, password: str | None, why: str) -> None:
    async with login(sshd, user, password) as (output, _):
        assert isinstance(output, Output)
        assert output.failure is Failure.SUDO
        assert why in output.detail
        assert PASSWORD not in output.detail


async def test_rights_revoked_later_are_reported(sshd: Sshd) -> None:
    async with login(sshd, FREE) as (remote, _):
        assert not isinstance(remote, Output)
        rules = Path(f"/etc/sudoers.d/{FREE}")
        text = rules.read_text()
        try:
            rules.write_text("# nothing\n")
            assert (await remote.look(Command(("true",)))).failure is Failure.SUDO
        finally:
            rules.write_text(text)


@pytest.mark.parametrize("user", [FREE, PASSWORDED], ids=["free", "password"])
async def test_a_warning_of_sudo_is_not_a_refusal(sshd: Sshd, user: str) -> None:
    """At every call sudo warns of a file that it skips, as it does of a host's name that does not resolve."""
    async with login(sshd, user) as (remote, _):
        assert not isinstance(remote, Output), remote.detail
        skipped = Path(f"/etc/sudoers.d/{user}-skipped")
        skipped.write_text("# everybody can write here\n")
        skipped.chmod(0o666)
        try:
            warned = subprocess.run(["sudo", "-n", "true"], capture_output=True, text=True, check=True)
            assert warned.stderr.startswith("sudo: ")
            for code in (0, 1):
                output = await remote.look(Command(("x.sh",), f"exit {code}"))
                assert (output.failure, output.exit_code, output.stderr) == (None, code, b"")
        finally:
            skipped.unlink()


@pytest.mark.parametrize("user", [FREE, PASSWORDED, PTY], ids=["free", "password", "pty"])
async def test_every_verb_works_through_sudo(sshd: Sshd, user: str, tmp_path: Path) -> None:
    async with login(sshd, user, state=tmp_path / "state") as (remote, _):
        await use_every_verb(remote, tmp_path)


@pytest.mark.parametrize("user", [PASSWORDED, PTY], ids=["password", "pty"])
async def test_password_appears_nowhere(
    sshd: Sshd, user: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("DEBUG")
    state = tmp_path / "state"
    seen = ""
    async with login(sshd, user, state=state) as (remote, _):
        assert not isinstance(remote, Output), remote.detail
        await remote.settle("run", ATTEMPT, 5)
        acting = asyncio.create_task(remote.act("stop.x", ATTEMPT, Command(("x.sh",), "env; sleep 0.5; env")))
        looking = asyncio.create_task(remote.look(Command(("x.sh",), "env; sleep 0.5")))
        for _ in range(8):
            await asyncio.sleep(0.05)
            seen += subprocess.run(["ps", "axeww"], capture_output=True, text=True, check=True).stdout
        seen += (await acting).log + (await looking).text
    assert "stop.x" in seen and "sudo -k -S" in seen, "we looked while they ran"
    seen += "".join(file.read_text(errors="replace") for file in state.rglob("*") if file.is_file())
    assert PASSWORD not in seen + caplog.text + sshd.log


async def test_requiretty_is_named_and_no_password_is_asked_for(sshd: Sshd) -> None:
    async with login(sshd, TTY) as (output, asked):
        assert isinstance(output, Output) and output.failure is Failure.SUDO
        assert f"Defaults:{TTY} !requiretty" in output.detail
        assert asked == []


@pytest.fixture
def tally(tmp_path: Path) -> Iterator[Path]:
    """The directory in which pam_faillock counts the failures of one user, who has a PAM service of their own."""
    service = Path(f"/etc/pam.d/{COUNTED}")
    service.write_text(
        f"auth requisite pam_faillock.so preauth dir={tmp_path} nodelay\n"
        "auth sufficient pam_unix.so nodelay\n"
        f"auth [default=die] pam_faillock.so authfail dir={tmp_path} nodelay\n"
        "account required pam_permit.so\nsession required pam_permit.so\n"
    )
    yield tmp_path
    service.unlink()


async def test_mistyped_password_does_not_lock_the_account(sshd: Sshd, tally: Path) -> None:
    async def ask(_: str) -> str:
        return "mistyped"

    hosts = [host(sshd, name=f"master-{number}", user=COUNTED) for number in (1, 2, 3)]
    async with Fleet(inventory(*hosts), TEXTS, ask, patience=HASTE) as fleet:
        outputs = await fleet.open([master.name for master in hosts])
    details = [output.detail for output in outputs.values() if isinstance(output, Output)]
    assert sum("sudo refused the password" in detail for detail in details) == 1
    assert sum("was not sent" in detail for detail in details) == 2
    failures = subprocess.run(["faillock", "--dir", tally, "--user", COUNTED], capture_output=True, check=True)
    assert failures.stdout.count(b" V\n") == 1
    async with login(sshd, COUNTED) as (remote, _):
        assert await who(remote) == "root"
