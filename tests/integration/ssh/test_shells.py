"""Login shells that print a greeting on both streams or are not POSIX shells. Needs root."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.sshd import Sshd, add_user, remove_user
from orchestrator.adapters.ssh.pool import ConnectionPool
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, check_every_operation, host, inventory

pytestmark = pytest.mark.full

SHELLS = {"bash": ".bashrc", "tcsh": ".tcshrc", "fish": ".config/fish/config.fish"}
"""Each login shell, and the startup file that it reads even for a non-interactive command."""
GREETING = "echo 'Welcome to production!'\necho 'act x 1 ended 0' \nsh -c 'echo 42 keys >&2'\n"


def login_of(shell: str) -> str:
    return f"orch-{shell}-{os.getpid()}"


@pytest.fixture(scope="module")
def server(public_directory: Path) -> Iterator[Sshd]:
    """A server whose users share a home directory with a greeting for each shell."""
    new_server = Sshd.make(public_directory / "shells")
    for shell, file in SHELLS.items():
        add_user(login_of(shell), "throw-away", "{name} ALL=(ALL) NOPASSWD: ALL\n", shutil.which(shell) or shell)
        path = new_server.directory / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(GREETING)
    yield new_server
    new_server.stop()
    for shell in SHELLS:
        remove_user(login_of(shell))


@pytest.mark.parametrize("shell", SHELLS)
async def test_every_operation_works_through_any_login_shell(server: Sshd, shell: str, tmp_path: Path) -> None:
    declared = host(server, user=login_of(shell), state=tmp_path / "state")
    async with ConnectionPool(inventory(declared), TEXTS, None, timeouts=SHORT_TIMEOUTS) as pool:
        await check_every_operation((await pool.open(["master-1"])).remotes["master-1"], tmp_path)
