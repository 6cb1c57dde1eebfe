"""A password comes from a real terminal, or from a file that only its owner can read."""

import asyncio
import os
import pty
import termios
import tty
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.config import HostSettings
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.app.session.passwords import LoginPrompts
from orchestrator.app.session.sudo import PASSWORD_FILE_ENV_VAR, SudoPasswords
from orchestrator.core.inventory.declared import Sudo
from orchestrator.errors import LoginError
from tests.support.builders import inventory

CTRL_D = "\x04"


@dataclass
class Keyboard:
    """The operator's side of the terminal that is standard input."""

    window: int

    @property
    def echoes(self) -> bool:
        return bool(termios.tcgetattr(self.window)[tty.LFLAG] & termios.ECHO)

    async def start_prompt(self, passwords: SudoPasswords, host: str) -> asyncio.Task[str]:
        prompt = asyncio.create_task(passwords.password_for(host))
        await asyncio.sleep(0)
        assert not prompt.done(), "no prompt was shown"
        assert not self.echoes
        return prompt

    async def answer(self, passwords: SudoPasswords, host: str, keys: str) -> str:
        prompt = await self.start_prompt(passwords, host)
        os.write(self.window, keys.encode())
        return await prompt


@pytest.fixture
def keyboard(monkeypatch: pytest.MonkeyPatch) -> Iterator[Keyboard]:
    window, child_fd = pty.openpty()
    monkeypatch.delenv(PASSWORD_FILE_ENV_VAR, raising=False)
    with os.fdopen(child_fd) as stdin:
        monkeypatch.setattr("sys.stdin", stdin)
        yield Keyboard(window)
    os.close(window)


async def test_each_host_gets_its_own_prompt(keyboard: Keyboard) -> None:
    passwords = SudoPasswords(inventory())
    assert await keyboard.answer(passwords, "master-1", " of masters \n") == " of masters "
    assert await keyboard.answer(passwords, "master-2", "\n") == " of masters "
    assert await keyboard.answer(passwords, "worker-1", "of workers\n") == "of workers"
    with pytest.raises(LoginError, match="worker-2: sudo needs a password, but none was typed"):
        await keyboard.answer(passwords, "worker-2", CTRL_D)


def declared_for_masters() -> SudoPasswords:
    usual = inventory()
    masters = (host.model_copy(update={"sudo": Sudo.PASSWORD}) for host in usual.masters)
    return SudoPasswords(usual.model_copy(update={"hosts": (*masters, *usual.workers)}))


async def test_only_declared_hosts_share_a_password(keyboard: Keyboard) -> None:
    passwords = declared_for_masters()
    assert await keyboard.answer(passwords, "master-1", "shared\n") == "shared"
    assert await keyboard.answer(passwords, "worker-1", "its own\n") == "its own"
    assert await passwords.password_for("master-2") == "shared"


async def test_interrupt_cancels_prompt_and_restores_echo(keyboard: Keyboard) -> None:
    prompt = await keyboard.start_prompt(SudoPasswords(inventory()), "master-1")
    prompt.cancel()
    await asyncio.wait([prompt])
    assert keyboard.echoes


def endpoint(name: str) -> Endpoint:
    return Endpoint(name, name, "", (), (), HostSettings(user="ops"), (), (), None, is_in_cluster=True)


async def start_login(prompts: LoginPrompts, host: str) -> asyncio.Task[str]:
    login = asyncio.create_task(prompts.answer(endpoint(host), "Code:"))
    for _ in range(10):
        await asyncio.sleep(0)
    return login


async def test_login_prompt_outlasts_its_host_but_not_the_command(keyboard: Keyboard) -> None:
    prompts = LoginPrompts(QuietReporter())
    first = await start_login(prompts, "m1")
    first.cancel()
    second = await start_login(prompts, "m2")
    os.write(keyboard.window, b"for m1\n")
    await asyncio.sleep(0.05)
    assert second.cancel(), "it got the answer for m1"
    await prompts.aclose()
    assert keyboard.echoes


@pytest.mark.parametrize(("keys", "limit_s"), [(CTRL_D, 120), ("", 0)])
async def test_one_declined_login_prompt_declines_the_rest(
    keyboard: Keyboard, monkeypatch: pytest.MonkeyPatch, keys: str, limit_s: int
) -> None:
    monkeypatch.setattr("orchestrator.app.session.passwords._PROMPT_S", limit_s)
    prompts = LoginPrompts(QuietReporter())
    logins = [await start_login(prompts, host) for host in ("m1", "m2")]
    os.write(keyboard.window, keys.encode())
    for login in logins:
        with pytest.raises(LoginError, match="none was typed"):
            await asyncio.wait_for(login, 5)


@pytest.mark.usefixtures("keyboard")
def test_quiet_shows_the_instructions_of_a_login(monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[str] = []
    monkeypatch.setattr("orchestrator.app.session.passwords.show_on_terminal", shown.append)
    LoginPrompts(QuietReporter()).tell(endpoint("m1"), "Approve 42")
    assert shown == ["(ops on m1) Approve 42\n"]


async def read(monkeypatch: pytest.MonkeyPatch, location: Path, host: str = "master-1") -> str:
    monkeypatch.setenv(PASSWORD_FILE_ENV_VAR, str(location))
    return await SudoPasswords(inventory()).password_for(host)


def private(path: Path, text: str) -> Path:
    path.touch(mode=0o600)
    path.write_text(text)
    return path


async def test_password_is_read_from_its_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    path = private(tmp_path / "password", "secret\n")
    assert await read(monkeypatch, path) == "secret"
    path.chmod(0o640)
    with pytest.raises(LoginError, match="readable by other users"):
        await read(monkeypatch, path)


async def test_only_declared_hosts_get_the_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv(PASSWORD_FILE_ENV_VAR, str(private(tmp_path / "password", "secret\n")))
    assert await declared_for_masters().password_for("master-2") == "secret"
    with pytest.raises(LoginError, match="is for the hosts with `sudo: password`"):
        await declared_for_masters().password_for("worker-1")


async def test_directory_gives_each_host_its_own_password(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    private(tmp_path / "master-1", "secret\n")
    assert await read(monkeypatch, tmp_path) == "secret"
    with pytest.raises(LoginError, match="worker-1: No such file or directory"):
        await read(monkeypatch, tmp_path, "worker-1")


async def test_binary_password_file_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "key").write_bytes(b"\xff\xd8\xff\xe0")
    with pytest.raises(LoginError, match="not text"):
        await read(monkeypatch, tmp_path / "key")


@pytest.mark.parametrize("text", ["\ufeffs\u00e9cret ", "s\u00e9cret \r\n", "\ufeffs\u00e9cret \n\n# a note\n"])
async def test_only_first_line_without_bom_is_used(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, text: str) -> None:
    assert await read(monkeypatch, private(tmp_path / "password", text)) == "s\u00e9cret "


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le"])
@pytest.mark.parametrize("rest", ["", "\r\n", "\r\na note\r\n"])
async def test_password_file_from_powershell(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, encoding: str, rest: str
) -> None:
    password = "s\u4e0acret"  # one of its bytes is that of LF
    file = private(tmp_path / "password", "")
    file.write_bytes(f"\ufeff{password}{rest}".encode(encoding))
    assert await read(monkeypatch, file) == password


async def test_empty_password_is_not_sent(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    with pytest.raises(LoginError, match="first line is empty"):
        await read(monkeypatch, private(tmp_path / "password", "\nsecret\n"))
