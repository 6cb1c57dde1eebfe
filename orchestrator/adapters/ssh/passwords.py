"""Tries each sudo password on one host before the password is sent to the other hosts.

If the hosts share their accounts, failed attempts on all hosts add up. One wrong password could then lock the account.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from orchestrator.adapters.ssh.connection import SshError
from orchestrator.core.model.outcome import Failure


class WrongPasswordError(SshError):
    """A password was rejected by sudo."""

    def __init__(self, detail: str) -> None:
        super().__init__(Failure.SUDO, detail)


class PasswordGate:
    """Obtains sudo passwords for one host at a time, and never sends a password that a host has rejected.

    ``get_password`` takes a host's name and returns its password. It may prompt the operator.
    """

    def __init__(self, get_password: Callable[[str], Awaitable[str]]) -> None:
        self._get_password = get_password
        self._lock = asyncio.Lock()
        self._accepted: set[tuple[str, str]] = set()
        self._refused_by: dict[tuple[str, str], str] = {}

    async def authenticate(self, host: str, user: str, try_password: Callable[[str], Awaitable[None]]) -> None:
        """Call ``try_password`` with the host's password, unless any host has rejected that password for this user.

        While a new password is being tried for the first time, all other hosts wait. Raises SshError.
        """
        async with self._lock:
            password = await self._get_password(host)
            credentials = (user, password)
            if refusing_host := self._refused_by.get(credentials):
                raise SshError(
                    Failure.SUDO, f"{host}: the sudo password was not sent, because {refusing_host} refused it"
                )
            if credentials not in self._accepted:
                try:
                    await try_password(password)
                except WrongPasswordError:
                    self._refused_by[credentials] = host
                    raise
                self._accepted.add(credentials)
                return
        await try_password(password)
