"""Obtain sudo passwords from files or from the terminal.

A compromised host could ask for a password just to learn it, so the operator decides which host gets which password.
"""

import getpass
import os
import sys
from contextlib import nullcontext
from pathlib import Path

from orchestrator.adapters.file_status import is_directory
from orchestrator.app.session.passwords import read_password
from orchestrator.app.session.terminal import ask_secret
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.errors import LoginError
from orchestrator.ports import Reporter

PASSWORD_FILE_ENV_VAR = "ORCHESTRATOR_SUDO_PASSWORD_FILE"  # noqa: S105 - the name of a variable
"""The environment variable that names a directory with one password file per host, or a single password file.

A single file applies to the hosts with `sudo: password`, or to all hosts if none has that setting.
"""


class SudoPasswords:
    """The source of each host's sudo password.

    Without a password file, the operator is prompted once per host. One prompt serves all hosts that have both
    `sudo: password` and the same user.
    """

    def __init__(self, inventory: Inventory, reporter: Reporter | None = None) -> None:
        self._suspended = reporter.suspended if reporter else nullcontext
        self._inventory = inventory
        self._shared: dict[str, str] = {}  # by user
        self._last = ""
        self.asking_hosts: set[str] = set()

    async def password_for(self, name: str) -> str:
        """Return the password for this host. Raises LoginError."""
        host = self._inventory.host(name)
        self.asking_hosts.add(name)
        if location := os.environ.get(PASSWORD_FILE_ENV_VAR):
            return read_password(self._password_file(Path(location), host), "sudo")
        if host.sudo is not Sudo.PASSWORD:
            return await self._prompt(host)
        if _login_user(host) not in self._shared:
            self._shared[_login_user(host)] = await self._prompt(host)
        return self._shared[_login_user(host)]

    def _password_file(self, location: Path, host: Host) -> Path:
        if is_directory(location):
            return location / host.name
        if host.sudo is not Sudo.PASSWORD and any(other.sudo is Sudo.PASSWORD for other in self._inventory.hosts):
            raise LoginError(
                f"{host.name}: sudo needs a password, but {location} is for the hosts with `sudo: password`; "
                "if this host has the same password, give it that setting in the inventory"
            )
        return location

    async def _prompt(self, host: Host) -> str:
        if not sys.stdin.isatty():
            raise LoginError(
                f"{host.name}: sudo needs a password, but there is no terminal for a prompt; "
                f"set {PASSWORD_FILE_ENV_VAR} to a file that only you can read"
            )
        hint = " (Enter repeats the last one)" if self._last else ""
        with self._suspended():  # a run may log in to a worker while it shows its progress
            typed = await ask_secret(f"sudo password for {_login_user(host)} on {host.name}{hint}: ")
        if typed is None:
            raise LoginError(f"{host.name}: sudo needs a password, but none was typed")
        self._last = typed or self._last
        return self._last


def _login_user(host: Host) -> str:
    return host.user or getpass.getuser()
