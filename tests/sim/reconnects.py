"""Calls through the product's SSH adapter, with slow stages and one fault. `run` returns the rules that they break."""

import asyncio
import random
from collections import Counter
from dataclasses import dataclass, field
from functools import cache
from types import SimpleNamespace
from unittest.mock import patch

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.ssh.scope import share_logins
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.passwords import LoginPrompts
from orchestrator.core.inventory.declared import Policies
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.outcome import Command
from orchestrator.core.timeouts import LINK_LOST_S, RECONNECT_S, SILENT_S
from orchestrator.ports import HostReadError
from tests.sim.clock import FOREVER_S, run_in_virtual_time
from tests.sim.ssh_network import STREAM_CHUNKS, Network, Server, now_s

STAGES = ("lookup", "tcp", "greeting", "authentication", "session", "sudo", "command", "stream")
LONGEST_S = 25
DEAD_WITHIN_S = 40
GIVES_UP_WITHIN_S = LINK_LOST_S + 2 * RECONNECT_S  # a call waits after the verdict, and then for the running login
BUSY = ("master-1", "master-2", "worker-1")
ROLES = {"gate": Role.BASTION, "master-1": Role.MASTER, "master-2": Role.MASTER}
ROLES |= {"worker-1": Role.WORKER, "idle": Role.WORKER}
_templates = cache(read_templates)


@dataclass(frozen=True)
class Scenario:
    """The link of ``faulty``, a host or the laptop, is down for ``gap_s``.

    That begins ``at_s`` after the logins have ended, or have begun if ``is_early``.
    ``old`` says whether its connections then `survive`, `vanish` or are `reset`. In a `stall`, only they are down,
    as when TCP still backs off on a link that has returned.
    With ``rejects``, new connections are refused during the gap.
    The ssh-agent is locked for ``agent_s`` at the start, and again from the fault until that long after the gap.
    """

    has_bastion: bool = False
    named: tuple = ()
    delays_s: dict = field(default_factory=dict)
    faulty: str | None = None
    at_s: float = 3
    is_early: bool = False
    gap_s: float = 0
    old: str = "survive"
    can_log_in: bool = True
    asks_code: str | None = None
    typing_s: float = 5
    rejects: bool = False
    agent_s: float = 0

    @property
    def dead(self):
        return self.faulty if self.gap_s == FOREVER_S else None

    def cuts_off(self, host):
        return self.dead in (host, "gate")


def generate(seed):
    choose = random.Random(seed)

    def seconds():
        return choose.choice((LONGEST_S, choose.uniform(0, LONGEST_S), choose.uniform(3, 11)))

    has_bastion = choose.random() < 0.5
    servers = ("gate", *BUSY) if has_bastion else BUSY
    delays_s = {name: {} for name in servers}
    for stage in choose.sample(STAGES, choose.choice((0, 1, 1, 2, 3, len(STAGES)))):
        for name in choose.choice((servers, [choose.choice(servers)])):
            delays_s[name][stage] = seconds()
    faulty = choose.choice(("laptop", "laptop", *servers))
    old = choose.choice(("survive", "stall", "vanish", "reset"))
    is_early = choose.random() < 0.2
    gap_s = choose.choice((0, seconds(), seconds(), seconds()))
    if gap_s:  # a gap is a delay of TCP already, and nothing shows where one would end and the other begin
        for delays in delays_s.values():
            delays.pop("tcp", None)
    if is_early and old == "vanish":  # a first login waits for one greeting, so that a frozen host costs only 30 s
        for delays in delays_s.values():
            delays.pop("greeting", None)
    can_die = faulty in servers and old != "stall" and not is_early
    if can_die and choose.random() < 0.2:
        gap_s = FOREVER_S
    return Scenario(
        has_bastion=has_bastion,
        named=tuple(name for name in servers if "lookup" in delays_s[name] or choose.random() < 0.2),
        delays_s=delays_s,
        faulty=faulty,
        at_s=choose.uniform(0, choose.choice((2, 12, 60))),
        is_early=is_early,
        gap_s=gap_s,
        old=old,
        can_log_in=old in ("vanish", "reset") or is_early or choose.random() < 0.5,
        asks_code=choose.choice((None, servers[0])),
        typing_s=seconds(),
        rejects=not is_early and choose.random() < 0.4,
        agent_s=choose.choice((0, 0, seconds(), 2 * seconds())),
    )


def run(scenario):
    trial = Trial(scenario)
    with (
        trial.network.installed(),
        patch("sys.stdin.isatty", lambda: True),
        patch("orchestrator.app.session.passwords.ask_secret", trial.type_code),
        patch("os.fsync"),
        patch("random.uniform", lambda low, high: high),  # the jitter of retries
    ):
        run_in_virtual_time(trial.run())
    return trial


class Trial:
    def __init__(self, scenario):
        self.scenario = scenario
        self.violations = []
        self.notes = []
        self.prompts = Counter()
        self.blamed_at_s = {}
        self.slowest_call_s = 0
        self.fault_s = None
        self.servers = {}
        hosts = []
        for number, (name, role) in enumerate(ROLES.items(), 1):
            self.servers[name] = Server(dict(scenario.delays_s.get(name, {})), name == scenario.asks_code)
            address = f"{name}.invalid" if name in scenario.named else f"127.0.0.{number}"
            jump = {"jump": "gate"} if scenario.has_bastion and name != "gate" else {}
            hosts.append(Host(name=name, role=role, address=address, node=name, user="ops", config="none", **jump))
        self.network = Network({host.address: self.servers[host.name] for host in hosts})
        self.inventory = Inventory(format=1, cluster="sim", distribution="kublr", policies=Policies(), hosts=hosts)

    async def type_code(self, _question, _timeout_s):
        self.prompts["shown"] += 1
        await asyncio.sleep(self.scenario.typing_s)
        self.prompts["answered"] += 1
        return "123456"

    async def run(self):
        async with (
            asyncio.timeout(3000),
            share_logins(LoginPrompts(QuietReporter())),
            ConnectionPool(self.inventory, _templates(), None, note=self.notes.append) as pool,
        ):
            self.network.agent_locked_until_s = self.scenario.agent_s
            are_connected = asyncio.Event()
            fault = asyncio.create_task(self._break_link(are_connected))
            remotes = await self._connect(pool)
            if self.violations:
                return
            are_connected.set()
            idle_logins = self.servers["idle"].logins
            watch = asyncio.create_task(self._watch(remotes))
            await asyncio.gather(*(self._work(pool, remotes[name], fault) for name in BUSY))
            if self.servers["idle"].logins > idle_logins:
                self.violations.append("idle: logged in before it was needed")
            await self._query(remotes["idle"])
            watch.cancel()
        self._check_verdicts()
        self._check_logins()

    async def _connect(self, pool):
        """Wait again for a host that has not accepted its first connection in time, as a run does for a worker."""
        connections = await pool.open((*BUSY, "idle"))
        tcp_s = max(server.delays_s.get("tcp", 0) for server in self.servers.values())
        while connections.silent and (self.scenario.is_early or tcp_s > SILENT_S / 2):
            await asyncio.sleep(1)
            connections.update(await pool.open(sorted(connections.silent)))
        self.violations += [f"no login: {output.detail}" for output in connections.failures.values()]
        return connections.remotes

    async def _break_link(self, are_connected):
        scenario = self.scenario
        if not scenario.is_early:
            await are_connected.wait()
        await asyncio.sleep(scenario.at_s)
        if scenario.faulty is None:
            return
        self.fault_s = now_s()
        cable = self.network.laptop if scenario.faulty == "laptop" else self.servers[scenario.faulty].cable
        cable.rejects = scenario.rejects
        if scenario.agent_s and not (scenario.dead or scenario.is_early):
            self.network.agent_locked_until_s = now_s() + scenario.gap_s + scenario.agent_s
        if scenario.old != "stall":
            cable.down_until_s = now_s() + scenario.gap_s + 0.001
        for name, server in self.servers.items():
            server.refuses = not scenario.can_log_in
            for connection in server.connections if scenario.faulty in (name, "laptop") else ():
                if scenario.old == "reset":
                    connection.abort()
                elif scenario.old == "stall":
                    connection.stalled_until_s = now_s() + scenario.gap_s
        await asyncio.sleep(self._dead_within_s if scenario.dead else scenario.gap_s)
        if scenario.old == "vanish":
            cable.epoch += 1

    async def _work(self, pool, remote, fault):
        while not fault.done():
            await asyncio.gather(self._query(remote), self._download(pool, remote.name), asyncio.sleep(1))
        await self._query(remote)

    async def _query(self, remote):
        began_s = now_s()
        output = await remote.query(Command(("a-command",)))
        self.slowest_call_s = max(self.slowest_call_s, now_s() - began_s)
        if output.text != "done" and not self.scenario.cuts_off(remote.name):
            self.violations.append(f"call failed: {output.detail}")

    async def _download(self, pool, name):
        cluster = SimpleNamespace(stream=pool.stream, command=lambda _: Command(("a-stream",)), sudo_checked={name})
        try:
            async with downloaded(cluster, name, database_query("/member")) as path:
                lines = path.read_text().split()
        except HostReadError as error:
            if not self.scenario.cuts_off(name):
                self.violations.append(f"stream failed: {error}")
        else:
            assert lines == lines[:1] * STREAM_CHUNKS

    async def _watch(self, remotes):
        while True:
            await asyncio.sleep(0.25)
            for name, remote in remotes.items():
                if remote.is_unreachable:
                    self.blamed_at_s.setdefault(name, now_s())

    def _check_verdicts(self):
        dead = self.scenario.dead
        if dead == "gate":
            if self.slowest_call_s > GIVES_UP_WITHIN_S + self._slow_stages_s:
                self.violations.append(f"a call waited {self.slowest_call_s:.0f} s for a dead bastion")
            return
        self.violations += [f"{name}: called unreachable" for name in self.blamed_at_s if name != dead]
        if dead and self.blamed_at_s.get(dead, FOREVER_S) - self.fault_s > self._dead_within_s:
            self.violations.append(f"{dead}: not found dead in time")

    @property
    def _slow_stages_s(self):
        return max(sum(server.delays_s.values()) for server in self.servers.values())

    @property
    def _dead_within_s(self):
        """Each of up to five tries may block the bastion."""
        return DEAD_WITHIN_S + 5 * self.servers[self.scenario.dead].delays_s.get("lookup", 0)

    def _check_logins(self):
        allowed = 3 if self.scenario.faulty else 1
        for name, server in self.servers.items():
            if server.logins > allowed:
                self.violations.append(f"{name}: {server.logins} logins")
        if self.prompts["shown"] > allowed:
            self.violations.append(f"{self.prompts['shown']} prompts")
