"""The passwords for sudo. Any host can say that it needs one, so the operator decides which host gets which."""

from __future__ import annotations

import getpass
import os
import sys
from pathlib import Path

from orchestrator.app.session.terminal import ask_secret
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.errors import LoginError, suggest_external

FILE = "ORCHESTRATOR_SUDO_PASSWORD_FILE"
"""Names a folder with a file for each host, or one file: for the hosts with `sudo: password`, or else for all."""

_LINE_BYTES = 4096


class SudoPasswords:
    """Asks on the terminal for each host. Hosts with `sudo: password` and the same user share one answer."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._shared: dict[str, str] = {}  # by user
        self._last = ""

    async def of(self, name: str) -> str:
        """Return the password for this host. Raises LoginError."""
        host = self._inventory.host(name)
        if place := os.environ.get(FILE):
            return _read(self._file(Path(place), host))
        if host.sudo is not Sudo.PASSWORD:
            return await self._ask(host)
        if _user(host) not in self._shared:
            self._shared[_user(host)] = await self._ask(host)
        return self._shared[_user(host)]

    def _file(self, place: Path, host: Host) -> Path:
        if place.is_dir():
            return place / host.name
        if host.sudo is not Sudo.PASSWORD and any(it.sudo is Sudo.PASSWORD for it in self._inventory.hosts):
            raise LoginError(
                f"{host.name}: sudo needs a password, but {place} is for the hosts with `sudo: password`; "
                "if this host has the same password, give it that setting in the inventory"
            )
        return place

    async def _ask(self, host: Host) -> str:
        if not sys.stdin.isatty():
            raise LoginError(
                f"{host.name}: sudo needs a password, but there is no terminal to ask on; "
                f"set {FILE} to a file that only you can read"
            )
        again = " (Enter repeats the last one)" if self._last else ""
        typed = await ask_secret(f"sudo password for {_user(host)} on {host.name}{again}: ")
        if typed is None:
            raise LoginError(f"{host.name}: sudo needs a password, but none was typed")
        self._last = typed or self._last
        return self._last


def _user(host: Host) -> str:
    return host.user or getpass.getuser()


def _read(path: Path) -> str:
    """Return a private file's first line, without a BOM: sudo would count each further line as a failed login."""
    try:
        mode = path.stat().st_mode
        with path.open("rb") as file:
            password = file.readline(_LINE_BYTES).decode("utf-8-sig").rstrip("\n").partition("\r")[0]
    except (OSError, UnicodeDecodeError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not text"
        raise LoginError(f"cannot read the sudo password from {path}: {why}") from error
    if mode & 0o077:
        raise LoginError(f"{path} is readable by other users", suggest_external("chmod", "600", str(path)))
    if not password or "\0" in password:
        why = "it is not text" if password else "its first line is empty"
        raise LoginError(f"cannot read the sudo password from {path}: {why}")
    return password
