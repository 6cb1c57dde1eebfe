"""Who gets a login slot when, in virtual time."""

import asyncio
from collections.abc import Collection

import pytest

from orchestrator.adapters.ssh.login_slots import LoginSlots
from orchestrator.adapters.ssh.scope import LoginScope
from orchestrator.adapters.uplink import Priority, UplinkGate
from tests.sim.clock import run_in_virtual_time

LOGIN_S = 0.8


async def log_in(slots: LoginSlots, uplink: UplinkGate, priority: Priority, greeting_s: float) -> float:
    """Return when the login got its turn."""
    loop = asyncio.get_running_loop()
    greeted = asyncio.Event()
    async with slots.turn(uplink, "host", priority, greeted.is_set):
        began_s = loop.time()
        await asyncio.sleep(greeting_s)
        greeted.set()
        await asyncio.sleep(LOGIN_S)
    return began_s


async def last_turn_s(dead: Collection[int]) -> float:
    scope = LoginScope()
    began_s = asyncio.get_running_loop().time()
    logins = (log_in(scope.slots, scope.uplink, Priority.WORKER, 30 if n in dead else 0.2) for n in range(200))
    return max(await asyncio.gather(*logins)) - began_s


@pytest.mark.parametrize("dead", [range(50), range(0, 200, 4)], ids=["first", "scattered"])
def test_dead_host_costs_no_more_than_a_healthy_one(dead: range) -> None:
    assert run_in_virtual_time(last_turn_s(dead)) <= 1.05 * run_in_virtual_time(last_turn_s(()))


def test_master_gets_the_next_slot() -> None:
    async def scenario() -> None:
        scope = LoginScope()
        workers = asyncio.gather(*(log_in(scope.slots, scope.uplink, Priority.WORKER, 0.2) for _ in range(200)))
        await asyncio.sleep(0.5)
        await asyncio.wait_for(log_in(scope.slots, scope.uplink, Priority.MASTER, 0.2), 2)
        await workers

    run_in_virtual_time(scenario())


@pytest.mark.parametrize("bastion_login_s", [0.1, 3])
def test_fewer_than_ten_proxies_log_in_to_their_bastion_at_once(bastion_login_s: float) -> None:
    async def scenario() -> list[float]:
        scope = LoginScope()
        logins = (log_in(scope.proxy_slots, scope.uplink, Priority.WORKER, bastion_login_s) for _ in range(60))
        return sorted(await asyncio.gather(*logins))

    turns_s = run_in_virtual_time(scenario())
    assert min(tenth - first for first, tenth in zip(turns_s, turns_s[9:], strict=False)) > bastion_login_s
