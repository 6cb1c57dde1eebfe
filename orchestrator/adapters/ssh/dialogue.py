"""Answers what a host asks for besides a key: a password, or keyboard-interactive questions (RFC 4256).

SSH verifies the host key before any login method, so only a trusted host gets to ask.
"""

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from functools import partial
from typing import override

import asyncssh

from orchestrator.adapters.liveness import LoginStage
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck
from orchestrator.adapters.ssh.old_hosts import adapt_rsa_signatures
from orchestrator.adapters.ssh.passwords import WrongPasswordError
from orchestrator.adapters.ssh.ping import call_on_bytes
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.adapters.ssh.scope import LoginScope, Operator
from orchestrator.core.model.login import Asking, LoginMethod, LoginState, SentPassword
from orchestrator.core.model.outcome import Failure
from orchestrator.core.timeouts import APPROVAL_S
from orchestrator.errors import LoginError

_REBOOT_NOTICE = re.compile(r"System is (booting up|going down)")
"""What systemd makes pam_nologin say while it refuses even the right password."""
_MAX_CHALLENGES = 20


class LoginDialogue(HostKeyCheck):
    """The client's side of one login. asyncssh calls the methods whose names end in `_requested` or `_received`.

    ``state`` decides what is answered. ``key_sufficed`` says that an earlier login to this host needed only a key.
    Each stage of the login may take ``stage_s``, without the time of the operator.
    """

    def __init__(self, endpoint: Endpoint, scope: LoginScope, stage_s: float, *, key_sufficed: bool) -> None:
        super().__init__(endpoint)
        self.state = LoginState(endpoint.settings.user, key_sufficed)
        self.stage = LoginStage.DIALING
        self.on_greeting: Callable[[], None] = lambda: None
        self.offered_keys: Sequence[asyncssh.SSHKeyPair] = ()
        self._scope = scope
        self._password_trial = contextlib.AsyncExitStack()
        self._challenges = 0
        self._deadline: asyncio.Timeout | None = None
        # The ssh_config's ConnectTimeout may only extend our timeout: OpenSSH applies it to just a part of the login.
        self._stage_s = max(stage_s, endpoint.settings.connect_timeout)
        self._approval_s = max(APPROVAL_S, self._stage_s)

    @contextlib.asynccontextmanager
    async def time_limit(self) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(self._stage_s) as self._deadline:
                yield
        finally:
            self._deadline = None

    @contextlib.asynccontextmanager
    async def authenticating(self) -> AsyncIterator[None]:
        """Raise SshError if the answers were not accepted."""
        async with self._password_trial:
            try:
                async with self.time_limit():
                    yield
            except (asyncssh.Error, OSError) as error:
                self._raise_verdict(error)
                raise

    @contextlib.contextmanager
    def asking_agent(self) -> Iterator[None]:
        """Do not count this time as dialing: a password manager's ssh-agent waits until it is unlocked."""
        self.stage = LoginStage.AGENT
        self._allow(self._approval_s)
        yield
        self.stage = LoginStage.DIALING
        self._allow(self._stage_s)

    def postpone(self, seconds: float) -> None:
        if self._deadline and (when_s := self._deadline.when()):
            self._allow(when_s + seconds - asyncio.get_running_loop().time())

    @override
    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        def on_bytes() -> None:
            if self.stage is LoginStage.ACCEPTED and conn.get_extra_info("server_version"):
                self.stage = LoginStage.GREETED
                self._allow(self._stage_s)
                self.on_greeting()

        super().connection_made(conn)
        self.stage = LoginStage.ACCEPTED
        self._allow(self._stage_s)
        call_on_bytes(conn, on_bytes)

    def _raise_verdict(self, error: Exception) -> None:
        label = self.endpoint.label
        if interruption := self.state.why_interrupted():
            raise SshError(Failure.UNREACHABLE, f"{label}: {interruption}") from error
        # At MaxAuthTries, sshd reports a protocol error.
        is_denied = isinstance(error, asyncssh.PermissionDenied | asyncssh.ProtocolError)
        refusal = self.state.why_refused(is_denied=is_denied)
        if refusal is None:
            return
        if self.state.has_password_stopped_working and self._operator.forget_password(self.endpoint):
            # This kind of failure is retried, and the next login asks.
            raise WrongPasswordError(Failure.UNREACHABLE, f"{label}: {refusal}") from error
        error_class = WrongPasswordError if self.state.password else SshError
        raise error_class(Failure.LOGIN, f"{label}: login refused: {refusal}") from error

    @override
    def begin_auth(self, username: str) -> None:
        assert self.connection is not None
        adapt_rsa_signatures(self.connection, self.offered_keys)

    @override
    def public_key_auth_requested(self) -> None:
        """Record that all keys have been offered, and that the host would take another."""
        self.state.are_keys_refused = True

    @override
    async def password_auth_requested(self) -> str | None:
        self.state.on_password_request()
        if not self.state.may_send_password:
            return None
        with self._answering():
            return await self._password(LoginMethod.PASSWORD)
        return None

    @override
    def kbdint_auth_requested(self) -> str | None:
        """Return "" to start or repeat keyboard-interactive login, and None to decline it."""
        self.state.on_round_request()
        if not self.state.may_start_round:
            return None
        self.state.rounds += 1
        self._allow(self._approval_s)
        return ""

    @override
    async def kbdint_challenge_received(
        self, name: str, instructions: str, lang: str, prompts: Sequence[tuple[str, bool]]
    ) -> list[str] | None:
        self._challenges += 1
        if self._challenges > _MAX_CHALLENGES:
            self.state.refusal = "it does not stop asking questions"
            return None
        notice = f"{name}\n{instructions}".strip()
        if _REBOOT_NOTICE.search(notice):
            self.state.is_rebooting = True
        elif notice and self._scope.operator:
            self._scope.operator.tell(self.endpoint, notice)
        if not prompts:
            return []
        with self._answering():
            return [await self._answer(prompt.strip()) for prompt, _ in prompts]
        return None

    async def _answer(self, prompt: str) -> str:
        if self.state.asks_for_password(prompt):
            return await self._password(LoginMethod.INTERACTIVE)
        self.state.codes += 1
        return await self._operator.answer(self.endpoint, prompt)

    async def _password(self, method: LoginMethod) -> str:
        endpoint = self.endpoint
        user = endpoint.settings.user
        # asyncssh has no public way to tell that the host has accepted a key and wants more.
        is_second_factor = not getattr(self.connection, "_auth_was_trivial", False)
        get_password = partial(self._operator.password, endpoint, is_second_factor=is_second_factor)
        gate = self._scope.gate_for(endpoint)
        trial = gate.trial(endpoint.name, user, get_password)
        password = await self._password_trial.enter_async_context(trial)
        self.state.password = SentPassword(method, has_worked_before=gate.was_accepted(user, password))
        return password

    @property
    def _operator(self) -> Operator:
        if self._scope.operator is None:
            raise LoginError("it asks for more than a key")
        return self._scope.operator

    @contextlib.contextmanager
    def _answering(self) -> Iterator[None]:
        """Stop the clock until there is an answer, and end the login if there is none."""
        self.state.asking = Asking.WAITING  # stays so if the host hangs up, which cancels this task
        self._allow(None)
        try:
            yield
        except LoginError as error:
            self.state.refusal = error.message
        except SshError as error:
            self.state.refusal = error.detail.removeprefix(f"{self.endpoint.name}: ")
        self.state.asking = Asking.DONE
        self._allow(self._approval_s)

    def _allow(self, timeout_s: float | None) -> None:
        """Give the login this much time from now on. None stops the clock."""
        if self._deadline is None or self._deadline.expired():
            return
        if timeout_s is None:
            self._deadline.reschedule(None)
        else:
            self._deadline.reschedule(asyncio.get_running_loop().time() + timeout_s)
