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
    """Obtains sudo passwords for one host at a time, and limits how often a wrong one is sent.

    If the first host rejects a password, no other host gets it. If a later host rejects it, that host has its own
    account, so only that host never gets the password again.

    ``get_password`` takes a host's name and returns its password. It may prompt the operator.
    """

    def __init__(self, get_password: Callable[[str], Awaitable[str]]) -> None:
        self._get_password = get_password
        self._lock = asyncio.Lock()
        self._accepted: set[tuple[str, str]] = set()
        self._refused_by: dict[tuple[str, str], str] = {}
        self._refused_later: set[tuple[str, tuple[str, str]]] = set()

    async def authenticate(self, host: str, user: str, try_password: Callable[[str], Awaitable[None]]) -> None:
        """Call ``try_password`` with the host's password, unless it is known to be wrong for this user.

        While a new password is being tried for the first time, all other hosts wait. Raises SshError.
        """
        async with self._lock:
            password = await self._get_password(host)
            credentials = (user, password)
            refusing_host = host if (host, credentials) in self._refused_later else self._refused_by.get(credentials)
            if refusing_host:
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
        try:
            await try_password(password)
        except WrongPasswordError:
            self._refused_later.add((host, credentials))
            raise
