"""Tries each sudo password on one host before it is sent to the others.

If hosts share their accounts, the failed attempts on all hosts add up, and a wrong password would lock the account.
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
    """Obtains sudo passwords one host at a time, and never sends a password that a host has rejected.

    ``get_password`` takes a host's name and returns its password. It may prompt the operator.
    """

    def __init__(self, get_password: Callable[[str], Awaitable[str]]) -> None:
        self._get_password = get_password
        self._lock = asyncio.Lock()
        self._accepted: set[tuple[str, str]] = set()
        self._refused_by: dict[tuple[str, str], str] = {}

    async def authenticate(self, host: str, user: str, try_password: Callable[[str], Awaitable[None]]) -> None:
        """Call ``try_password`` with the host's password, unless a host has already rejected it for this user.

        Other hosts wait until the first try of a new password has finished. Raises SshError.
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
