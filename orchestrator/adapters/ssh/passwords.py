"""Tries each sudo password on one host first: hosts that share accounts add up the failures, and then lock them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from orchestrator.adapters.ssh.connection import NoAnswerError
from orchestrator.core.model.outcome import Failure


class WrongPasswordError(NoAnswerError):
    """sudo has not accepted a password."""

    def __init__(self, detail: str) -> None:
        super().__init__(Failure.SUDO, detail)


class PasswordGate:
    """Hands out the passwords that ``ask`` returns for a host's name, with one prompt at a time."""

    def __init__(self, ask: Callable[[str], Awaitable[str]]) -> None:
        self._ask = ask
        self._lock = asyncio.Lock()
        self._accepted: set[tuple[str, str]] = set()
        self._refused_by: dict[tuple[str, str], str] = {}

    async def authenticate(self, host: str, user: str, attempt: Callable[[str], Awaitable[None]]) -> None:
        """Call ``attempt`` with the host's password, unless the first host has refused it. Raises NoAnswerError."""
        async with self._lock:
            password = await self._ask(host)
            login = (user, password)
            if first := self._refused_by.get(login):
                raise NoAnswerError(Failure.SUDO, f"{host}: the sudo password was not sent, because {first} refused it")
            if login not in self._accepted:
                try:
                    await attempt(password)
                except WrongPasswordError:
                    self._refused_by[login] = host
                    raise
                self._accepted.add(login)
                return
        await attempt(password)
