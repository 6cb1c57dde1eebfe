"""What the logins of one command share, so that the operator is not asked the same thing twice.

A command may connect several times: `init` does, and so does every use of an SFTP store. The scope is a context
variable because a store is opened from its location alone. This module does not load the SSH library.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from orchestrator.adapters.liveness import LivenessMonitor
from orchestrator.adapters.ssh.login_slots import (
    FIRST_GREETING_S,
    MAX_CONCURRENT_LOGINS,
    MAX_LOGIN_SLOT_S,
    MAX_PROXIED_LOGINS,
    LoginSlots,
)
from orchestrator.adapters.ssh.passwords import PasswordGate
from orchestrator.adapters.uplink import UplinkGate
from orchestrator.core.model.outcome import Failure

if TYPE_CHECKING:
    from orchestrator.adapters.ssh.route import Endpoint


class Operator(Protocol):
    """The source of whatever a login needs besides a key. A method raises LoginError if it has no answer."""

    async def password(self, endpoint: Endpoint, *, is_second_factor: bool) -> str: ...

    def forget_password(self, endpoint: Endpoint) -> bool:
        """Stop reusing a typed password for this host. Return whether there was one."""

    async def answer(self, endpoint: Endpoint, question: str) -> str:
        """Ask a host's own question. The answer may be a one-time code, so it is never remembered."""

    def tell(self, endpoint: Endpoint, text: str) -> None: ...

    def withdraw(self, endpoint: Endpoint) -> None:
        """Remove the prompt of a login that is no longer needed."""

    async def aclose(self) -> None:
        """Withdraw a prompt that is still open."""


class SharedConnection(Protocol):
    """A connection that outlives its users. The scope only closes it."""

    async def close(self) -> None: ...


@dataclass
class LoginScope:
    """Without an ``operator``, only keys can log in. ``connections`` are those to bastions and stores."""

    operator: Operator | None = None
    connections: dict[Endpoint, SharedConnection] = field(default_factory=dict)
    uplink: UplinkGate = field(default_factory=UplinkGate)
    slots: LoginSlots = field(default_factory=lambda: LoginSlots(MAX_CONCURRENT_LOGINS, FIRST_GREETING_S))
    proxy_slots: LoginSlots = field(default_factory=lambda: LoginSlots(MAX_PROXIED_LOGINS, MAX_LOGIN_SLOT_S))
    _gates: dict[Endpoint | None, PasswordGate] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.monitor = LivenessMonitor(self.uplink)

    def gate_for(self, endpoint: Endpoint) -> PasswordGate:
        """Return the gate that the cluster's hosts share. A bastion or a store has its own accounts and gate."""
        owner = None if endpoint.is_in_cluster else endpoint
        return self._gates.setdefault(owner, PasswordGate("SSH", Failure.LOGIN))

    async def aclose(self) -> None:
        """Close the connections, each bastion after those that lead through it."""
        while self.connections:
            bastions = {endpoint.via for endpoint in self.connections}
            farthest = self.connections.keys() - bastions
            await asyncio.gather(*(self.connections.pop(endpoint).close() for endpoint in farthest))


_current: ContextVar[LoginScope | None] = ContextVar("login_scope", default=None)


@contextlib.asynccontextmanager
async def share_logins(operator: Operator) -> AsyncIterator[None]:
    outer = _current.get()
    async with contextlib.aclosing(operator), contextlib.aclosing(LoginScope(operator)) as scope:
        _current.set(scope)
        try:
            yield
        finally:
            _current.set(outer)


def current_scope(cleanup: contextlib.AsyncExitStack) -> LoginScope:
    """Return the command's scope. Outside of a command, return a new one that ends with ``cleanup``."""
    scope = _current.get()
    if scope is None:
        scope = LoginScope()
        cleanup.push_async_callback(scope.aclose)
    return scope
