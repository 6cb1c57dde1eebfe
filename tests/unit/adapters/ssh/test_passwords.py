"""A sudo password is tried on one host before it is sent to the others."""

import asyncio
from functools import partial

import pytest

from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.passwords import PasswordGate, WrongPasswordError
from orchestrator.core.model.outcome import Failure


async def authenticate(gate: PasswordGate, host: str, ask, attempt) -> None:
    async with gate.trial(host, "ops", partial(ask, host)) as password:
        await attempt(host, password)


@pytest.mark.parametrize(
    ("passwords", "sent", "accepted"),
    [
        ({"a": "wrong", "b": "wrong", "c": "wrong"}, "a", ""),
        ({"a": "right", "b": "right", "c": "right"}, "abc", "abc"),
        ({"a": "wrong", "b": "right", "c": "wrong"}, "ab", "b"),
        ({"down": "right", "b": "right"}, "downb", "b"),
    ],
)
async def test_wrong_password_reaches_one_host(passwords: dict[str, str], sent: str, accepted: str) -> None:
    tried: list[str] = []

    async def ask(host: str) -> str:
        return passwords[host]

    async def attempt(host: str, password: str) -> None:
        tried.append(host)
        await asyncio.sleep(0)
        if host == "down":
            raise SshError(Failure.UNREACHABLE, host)
        if password != "right":
            raise WrongPasswordError(Failure.SUDO, host)

    gate = PasswordGate("sudo", Failure.SUDO)
    logins = (authenticate(gate, host, ask, attempt) for host in passwords)
    errors = await asyncio.gather(*logins, return_exceptions=True)
    assert "".join(tried) == sent
    assert "".join(host for host, error in zip(passwords, errors, strict=True) if error is None) == accepted


async def test_host_with_its_own_account_gets_a_wrong_password_once() -> None:
    tried: list[str] = []

    async def ask(_: str) -> str:
        return "shared"

    async def attempt(host: str, _: str) -> None:
        tried.append(host)
        if host == "b":
            raise WrongPasswordError(Failure.SUDO, host)

    gate = PasswordGate("sudo", Failure.SUDO)
    logins = (authenticate(gate, host, ask, attempt) for host in "abbca")
    errors = await asyncio.gather(*logins, return_exceptions=True)
    assert "".join(tried) == "abca"
    assert [error is None for error in errors] == [True, False, False, True, True]
