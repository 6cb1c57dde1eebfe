"""Tries each password on one host before the password is sent to the other hosts.

If the hosts share their accounts, failed attempts on all hosts add up. One wrong password could then lock the account.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable

from orchestrator.adapters.ssh.errors import SshError
from orchestrator.core.model.outcome import Failure


class WrongPasswordError(SshError):
    """A password was rejected by sudo or sshd."""


class PasswordGate:
    """Obtains passwords for one host at a time, and limits how often a wrong one is sent.

    If the first host rejects a password, no other host gets it. If a later host rejects it, that host has its own
    account, so only that host never gets the password again.

    ``purpose`` names the password in an error, and ``failure`` is that error's kind.
    """

    def __init__(self, purpose: str, failure: Failure) -> None:
        self._purpose = purpose
        self._failure = failure
        self._lock = asyncio.Lock()
        self._accepted: set[tuple[str, str]] = set()
        self._refused_by: dict[tuple[str, str], str] = {}
        self._refused_later: set[tuple[str, tuple[str, str]]] = set()

    def was_accepted(self, user: str, password: str) -> bool:
        return (user, password) in self._accepted

    @contextlib.asynccontextmanager
    async def trial(self, host: str, user: str, get_password: Callable[[], Awaitable[str]]) -> AsyncIterator[str]:
        """Yield the host's password, unless it is known to be wrong. The block raises WrongPasswordError if it is.

        While a new password is being tried for the first time, all other hosts wait. Raises SshError.
        """
        async with self._lock:
            password = await get_password()
            credentials = (user, password)
            refusing_host = host if (host, credentials) in self._refused_later else self._refused_by.get(credentials)
            if refusing_host:
                raise SshError(
                    self._failure,
                    f"{host}: the {self._purpose} password was not sent, because {refusing_host} refused it",
                )
            if credentials not in self._accepted:
                try:
                    yield password
                except WrongPasswordError:
                    self._refused_by[credentials] = host
                    raise
                self._accepted.add(credentials)
                return
        try:
            yield password
        except WrongPasswordError:
            self._refused_later.add((host, credentials))
            raise
