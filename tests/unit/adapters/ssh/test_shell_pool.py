"""The shells that wait on a host, with a sudo that takes 20 s of virtual time."""

import asyncio
from unittest.mock import Mock

import pytest

from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.interpreter import Interpreter
from orchestrator.adapters.ssh.sessions import ShellPool
from orchestrator.core.model.outcome import Failure
from tests.sim.clock import run_in_virtual_time

SUDO_S = 20


class Host:
    def __init__(self):
        self.shells = []
        self.refuses = False
        self.pool = ShellPool(self._start)

    async def _start(self):
        await asyncio.sleep(SUDO_S)
        if self.refuses:
            raise SshError(Failure.SUDO, "refused")
        self.shells.append(Interpreter(Mock(**{"is_closing.return_value": False}), has_gzip=False))
        return self.shells[-1]


def test_spare_shell_is_taken_at_once_and_replaced_until_the_spares_are_dropped():
    async def scenario():
        host = Host()
        host.pool.keep_spare(2)
        await asyncio.sleep(SUDO_S + 1)
        await asyncio.wait_for(host.pool.take(b""), 1)
        await asyncio.sleep(SUDO_S + 1)
        host.pool.drop()
        await asyncio.sleep(SUDO_S + 1)
        assert [shell.process.channel.abort.called for shell in host.shells] == [False, True, True]

    run_in_virtual_time(scenario())


def test_call_takes_a_shell_that_becomes_free_instead_of_waiting_for_sudo():
    async def scenario():
        host = Host()
        shell = await host.pool.take(b"")
        asyncio.get_running_loop().call_later(1, host.pool.give_back, shell)
        assert await asyncio.wait_for(host.pool.take(b""), 2) is shell

    run_in_virtual_time(scenario())


def test_closed_shell_is_not_taken_and_a_refusal_is_not_remembered():
    async def scenario():
        host = Host()
        broken = await host.pool.take(b"")
        host.pool.give_back(broken)
        broken.process.is_closing.return_value = True
        host.refuses = True
        with pytest.raises(SshError, match="refused"):
            await host.pool.take(b"")
        host.refuses = False
        assert await host.pool.take(b"") is not broken

    run_in_virtual_time(scenario())
