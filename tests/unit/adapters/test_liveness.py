"""The rule for "unreachable", on a modelled network in virtual time."""

import asyncio
from contextlib import ExitStack

import pytest

from orchestrator.adapters.liveness import LivenessMonitor, LoginStage, State, WatchedPeer
from orchestrator.adapters.uplink import UplinkGate
from orchestrator.core.timeouts import LINK_LOST_S, PING_S, RECONNECT_S
from tests.sim.clock import run_in_virtual_time

STEP_S = 0.1


class Network:
    """Three hosts that are in use. A connection works only on the network on which it was opened."""

    def __init__(self, has_bastion, factor=1):
        self.notes = []
        self.monitor = LivenessMonitor(
            UplinkGate(), factor * PING_S, factor * RECONNECT_S, factor * LINK_LOST_S, note=self.notes.append
        )
        self.number = 0
        self.is_up = True
        self.queue_s = 0.0
        self.blamed = set()
        self.bastion = Machine("bastion", self, None) if has_bastion else None
        self.hosts = [Machine(name, self, self.bastion) for name in "abc"]
        self._calls = ExitStack()
        for host in self.hosts:
            self._calls.enter_context(self.monitor.watching(host.peer.name))

    async def run_for(self, seconds, *, downloading=()):
        for _ in range(round(seconds / STEP_S)):
            await asyncio.sleep(STEP_S)
            for host in downloading:
                host.send_bytes()
            self.blamed |= {host.peer.name for host in self.hosts if host.peer.state is State.UNREACHABLE}

    @property
    def is_connected(self):
        return all(host.responds() for host in self.hosts)


class Machine:
    def __init__(self, name, network, via):
        self.network = network
        self.via = via
        self.is_alive = True
        self.forwards = True
        self.logins = 0
        self.opened_on = self._route()
        self.peer = WatchedPeer(name, name != "bastion", self)
        self.peer.via = via and via.peer
        self.login = None
        network.monitor.add(self.peer)
        self.send_bytes()

    def _route(self):
        return self.via.logins if self.via else self.network.number

    def is_open(self):
        if self.via:
            return self.via.is_open() and self.opened_on == self._route()
        return self.opened_on is not None

    def _has_path(self):
        if self.via:
            return self.is_alive and self.via.forwards and self.via.responds()
        return self.is_alive and self.network.is_up

    def responds(self):
        return self._has_path() and self.opened_on == self._route()

    def send_bytes(self):
        self.network.monitor.on_bytes(self.peer)
        if self.via:
            self.via.send_bytes()

    async def ping(self):
        logins = self.logins
        await asyncio.sleep(STEP_S + self.network.queue_s)
        while self.is_open() and logins == self.logins:
            if self.responds():
                self.send_bytes()
                return True
            await asyncio.sleep(STEP_S)
        return False

    def start_login(self):
        if self.login_stage() is LoginStage.NONE:
            self.login = asyncio.create_task(self._log_in())

    def login_stage(self):
        return LoginStage.DIALING if self.login and not self.login.done() else LoginStage.NONE

    def drop_login(self):
        self.login.cancel()

    async def _log_in(self):
        if not self._has_path() or self.network.queue_s:
            await asyncio.sleep(2 * self.network.monitor.ping_s)
            return
        await asyncio.sleep(6 * STEP_S)
        self.logins += 1
        self.forwards = True
        self.opened_on = self._route()
        self.send_bytes()

    def abort(self):
        self.opened_on = None


@pytest.fixture(params=[False, True], ids=["direct", "bastion"])
def has_bastion(request):
    return request.param


@pytest.mark.parametrize("changes", [False, True], ids=["drop", "change"])
@pytest.mark.parametrize("down_s", [0, 3, 5, 7, 9, 20, 80])
def test_lost_link_blames_no_host_and_pauses_the_limits(has_bastion, changes, down_s):
    async def scenario():
        network = Network(has_bastion)
        await network.run_for(5)
        network.is_up = False
        network.number += changes
        async with network.monitor.uplink.timeout("a", 17):
            await network.run_for(down_s)
            network.is_up = True
            await network.run_for(11)
        assert network.is_connected
        await network.run_for(20)
        assert not network.blamed
        assert not network.monitor.is_link_lost
        if changes or down_s >= 5:
            assert len(network.notes) == 2

    run_in_virtual_time(scenario())


@pytest.mark.parametrize("factor", [1, 5])
@pytest.mark.parametrize("dead", ["a", "ab"])
def test_dead_hosts_are_unreachable_until_they_return(has_bastion, factor, dead):
    async def scenario():
        network = Network(has_bastion, factor)
        await network.run_for(5)
        for host in network.hosts:
            host.is_alive = host.peer.name not in dead
        await network.run_for(30 * factor)
        assert not network.blamed
        await network.run_for(8 * factor)
        assert network.blamed == set(dead)
        assert not network.notes
        network.hosts[0].is_alive = True
        await network.run_for(6 * factor)
        assert network.hosts[0].peer.state is State.RESPONSIVE

    run_in_virtual_time(scenario())


def test_host_that_dies_during_a_network_change_is_found(has_bastion):
    async def scenario():
        network = Network(has_bastion)
        network.number += 1
        network.hosts[1].is_alive = False
        await network.run_for(RECONNECT_S + 15)
        assert network.blamed == {"b"}

    run_in_virtual_time(scenario())


def test_limits_run_again_if_the_link_stays_lost(has_bastion):
    async def scenario():
        network = Network(has_bastion)
        network.is_up = False
        with pytest.raises(TimeoutError):
            async with network.monitor.uplink.timeout("a", 30):
                await network.run_for(LINK_LOST_S + 35)
        assert not network.blamed

    run_in_virtual_time(scenario())


def test_dead_host_is_found_over_a_link_with_seconds_of_latency(has_bastion):
    async def scenario():
        network = Network(has_bastion)
        network.queue_s = 2.3
        await network.run_for(10)
        network.notes.clear()
        network.hosts[1].is_alive = False
        await network.run_for(RECONNECT_S + 30)
        assert network.blamed == {"b"}
        assert not network.notes

    run_in_virtual_time(scenario())


@pytest.mark.parametrize("changes", [False, True])
def test_failed_first_login_learns_whether_the_link_was_lost(has_bastion, changes):
    async def scenario():
        network = Network(has_bastion)
        await network.run_for(5)
        network.number += changes
        assert await network.monitor.wait_for_link() is changes

    run_in_virtual_time(scenario())


def test_bastion_that_stops_forwarding_is_reconnected():
    async def scenario():
        network = Network(has_bastion=True)
        network.bastion.forwards = False
        await network.run_for(25)
        assert not network.bastion.logins, "a gap behind the bastion looks the same"
        await network.run_for(20)
        assert network.is_connected
        assert not network.blamed

    run_in_virtual_time(scenario())


@pytest.mark.parametrize("kbit_s", [1500, 64])
def test_download_through_a_bastion_keeps_every_connection(kbit_s):
    async def scenario():
        network = Network(has_bastion=True)
        network.queue_s = 2048 * 8 / kbit_s  # SSH's window
        async with network.monitor.uplink.timeout("b", 20):
            await network.run_for(3 * network.queue_s, downloading=network.hosts[:1])
        assert network.is_connected
        assert not network.blamed
        assert not network.notes

    run_in_virtual_time(scenario())
