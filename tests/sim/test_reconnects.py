"""Every call completes, only dead hosts are unreachable, and a fault costs each host at most two logins."""

import asyncio

import pytest

from tests.sim.clock import FOREVER_S
from tests.sim.reconnects import BUSY, Scenario, generate, run
from tests.sim.ssh_network import Network, now_s

KNOWN = {
    "slow PAM session": Scenario(delays_s={"master-1": {"session": 6}}),
    "hung logind everywhere": Scenario(has_bastion=True, delays_s={name: {"session": 25} for name in ("gate", *BUSY)}),
    "slow DNS on the bastion": Scenario(has_bastion=True, named=("worker-1",), delays_s={"worker-1": {"lookup": 5}}),
    "expired certificate": Scenario(faulty="master-1", gap_s=8.5, old="stall", can_log_in=False),
    "drop in a stream": Scenario(faulty="master-1", gap_s=8.5, old="stall"),
    "locked ssh-agent": Scenario(has_bastion=True, agent_s=60),
    "bastion refuses for good, and hosts retry out of step": Scenario(
        True, BUSY[:2], faulty="gate", at_s=0.38, gap_s=FOREVER_S, old="reset", rejects=True, agent_s=25
    ),
    "idle worker": Scenario(faulty="laptop", old="vanish"),
}


@pytest.mark.parametrize("name", KNOWN)
def test_known_situation(name):
    assert run(KNOWN[name]).violations == []


def test_a_reconnection_asks_the_agent_again_if_a_request_is_lost(monkeypatch):
    lost = []

    async def agent_keys(_):
        if now_s() > 3 and not lost:
            lost.append(now_s())
            await asyncio.Event().wait()
        return []

    monkeypatch.setattr(Network, "_agent_keys", agent_keys)
    trial = run(Scenario(faulty="master-1", old="reset"))
    assert lost
    assert trial.violations == []
    assert trial.slowest_call_s < 15


@pytest.mark.parametrize(("agent_s", "faulty"), [(20, None), (3, "master-1")])
def test_an_agent_that_is_always_slow_does_not_change_which_hosts_are_unreachable(monkeypatch, agent_s, faulty):
    monkeypatch.setattr(Network, "_agent_keys", lambda _: asyncio.sleep(agent_s, []))
    assert run(Scenario(faulty=faulty, gap_s=FOREVER_S, old="reset", rejects=True)).violations == []


def test_an_agent_that_is_never_unlocked_is_blamed_instead_of_the_hosts():
    trial = run(Scenario(agent_s=FOREVER_S / 2))
    assert len(trial.violations) == 4
    assert all("ssh-agent" in violation for violation in trial.violations)


def test_the_operator_is_told_once_that_a_reconnection_waits_for_the_agent():
    trial = run(Scenario(faulty="master-1", old="reset", agent_s=40))
    assert trial.violations == []
    assert trial.notes == ["waiting for the ssh-agent, which may need to be unlocked"]


def test_prompt_is_withdrawn_when_the_old_connection_recovers():
    trial = run(Scenario(has_bastion=True, asks_code="gate", typing_s=6, faulty="gate", gap_s=8.5, old="stall"))
    assert trial.prompts == {"shown": 2, "answered": 1}
    assert trial.servers["master-1"].logins == 1
    assert trial.violations == []


@pytest.mark.parametrize("has_bastion", [False, True])
@pytest.mark.parametrize("named", [(), BUSY], ids=["addresses", "names"])
@pytest.mark.parametrize("gap_s", [0, 4.5, 9, 15, 35, 80])
def test_change_of_network_costs_at_most_15_seconds(has_bastion, named, gap_s):
    trial = run(Scenario(has_bastion, named, faulty="laptop", at_s=0, gap_s=gap_s, old="vanish"))
    assert trial.violations == []
    assert gap_s < trial.slowest_call_s <= gap_s + 15
    assert len(trial.notes) == 2


@pytest.mark.parametrize("seeds", [range(50), pytest.param(range(50, 1000), marks=pytest.mark.full)], ids=str)
def test_generated_delays_and_faults(seeds):
    violations = {seed: run(generate(seed)).violations for seed in seeds}
    assert {seed: found for seed, found in violations.items() if found} == {}
