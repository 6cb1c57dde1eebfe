"""The steps and looks that stop, hold and start the services of a host. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import api_addresses, peer_address, port_of
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.hosts.sockets import socket_pattern
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.header import Values
from orchestrator.core.model.plan import Order, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName, part_of
from orchestrator.core.plans.master import ApiHost, Machine, Master
from orchestrator.core.plans.steps import all_of, call_step, joined, look, one, plain, script_step
from orchestrator.core.runs.late import marker_of


def units_of(distro: Distro, host: Host) -> tuple[str, ...]:
    """All units that a run stops and holds on a host."""
    return tuple(unit for group in (*distro.stop_units(host), *distro.down_units(host)) for unit in group)


@dataclass(frozen=True, slots=True)
class Services:
    """The services of a run's hosts. ``stop_timeout_s``: how long a process has until its second signal.

    If ``quorum_is_lost``, the outage has begun before the run, and nothing serves: processes get no time to finish
    requests, no member leads, and an API server that starts late cannot fill its cache with old data.
    """

    distro: Distro
    run: str
    stop_timeout_s: int
    quorum_is_lost: bool = False

    # --- phase stop: etcd's clients, while etcd still answers -------------------------------------------

    def stop_steps(self, machine: Master | ApiHost) -> Iterable[Step]:
        """Keeps everything down, and ends API server, controller-manager and scheduler."""
        yield script_step(
            StepName.STOP_HOLD,
            machine,
            "keep the services down, even after a reboot",
            {"folder": machine.host.paths.units, "units": self.present(machine)},
            rerunnable=True,
            undo="lift the hold",
        )
        if act := self.distro.withdraw_api(machine.host, machine.view, self.run):
            title = "move the manifests of API server and controllers away, so that kubelet ends them"
            yield self._withdrawal(StepName.STOP_PODS, machine, title, act)
        yield from self._unit_steps(StepName.STOP_UNIT, machine, self.distro.stop_units(machine.host))
        seconds = 0 if self.quorum_is_lost else self.stop_timeout_s
        how = f"SIGTERM again after {seconds} s, SIGKILL after {2 * seconds} s" if seconds else "at once, by SIGKILL"
        yield self._processes(
            StepName.STOP_PROCESSES,
            machine,
            f"end API server and controllers: {how}",
            {"port": str(machine.view.api.port) if machine.view.api.is_installed else ""},
            seconds,
            self.distro.ender(machine.host),
            done_if=one(machine, self.quiet(machine)),
        )

    def quiet(self, machine: Master | ApiHost, lifts: str = "") -> Script:
        """Whether no process of API server, controller-manager and scheduler is alive on it, or ``lifts``, the folder
        of the step that lets it start again, has begun."""
        values = {"sockets": self._sockets(machine), "lifts": lifts}
        question = "no API server, controller-manager or scheduler is alive, and their ports are closed"
        return look("stop/is_quiet.sh", values, question)

    def all_quiet(self, machines: Iterable[Machine]) -> Probe:
        """Whether they have ended on all."""
        return all_of(machines, self.quiet, wait_s=timeouts.STOPPED_WAIT_S)

    # --- phase down: etcd, then what is held besides ----------------------------------------------------

    def down_steps(self, machine: Master | ApiHost, *, together: bool = False) -> Iterable[Step]:
        """Ends etcd, and the units that are stopped with it or after it. ``together`` says that the other members are
        stopped at the same time."""
        units = self._unit_steps(StepName.DOWN_UNIT, machine, self.distro.down_units(machine.host))
        if not isinstance(machine, Master):
            yield from units
            return
        if together and not self.quorum_is_lost:
            yield leader_waits(machine)
        withdrawal = self.distro.withdraw_etcd(machine.host, machine.view, self.run)
        if withdrawal:
            title = "move etcd's manifest away, so that kubelet ends it"
            yield self._withdrawal(StepName.DOWN_PODS, machine, title, withdrawal)
        if withdrawal and not self.quorum_is_lost:
            yield self._end_etcd(machine)
            yield from units
        else:  # once the units are down, the step itself signals an etcd that is still alive
            yield from units
            yield self._end_etcd(machine)

    def _end_etcd(self, master: Master) -> Step:
        """Ends an etcd that kubelet, the runtime or systemd should have ended."""
        groups = self.distro.down_units(master.host)
        is_withdrawn = self.distro.withdraw_etcd(master.host, master.view, self.run) is not None
        ender = groups[0][-1] if groups and not is_withdrawn else self.distro.ender(master.host)
        grace_s = timeouts.IDLE_MEMBER_GRACE_S if self.quorum_is_lost else timeouts.MEMBER_GRACE_S
        title = f"make sure that etcd ends: SIGTERM again after {grace_s} s, SIGKILL after {2 * grace_s} s"
        values = {"member": master.etcd.member_path, **self._supervised_data(master)}
        return self._processes(StepName.DOWN_PROCESSES, master, title, values, grace_s, ender)

    def _supervised_data(self, machine: Master | ApiHost) -> dict[str, str]:
        """The data volume, if a vendor's script in etcd's container works on it: that container must end, too."""
        return {"data": machine.etcd.data} if isinstance(machine, Master) and self.distro.aided else {}

    def is_down(self, machine: Master | ApiHost) -> Script:
        """Whether nothing of the control plane is alive on it, and nothing uses the member's data or its addresses."""
        etcd = machine.etcd if isinstance(machine, Master) else None
        member = etcd.member_path if etcd else ""
        values: Values = {"member": member, "sockets": self._sockets(machine, etcd), "units": self.present(machine)}
        question = "nothing of the control plane is alive, and nothing uses etcd's data"
        return look("down/is_down.sh", {**values, **self._supervised_data(machine)}, question)

    def all_down(self, machines: Iterable[Machine]) -> Probe:
        """Whether all are stopped."""
        return all_of(machines, self.is_down, wait_s=timeouts.STOPPED_WAIT_S)

    def still_down(self, machines: Iterable[Machine], *others: Probe) -> Probe:
        """Whether all are still stopped, some time after the barrier of phase down. ``others`` are asked with it."""
        probe = joined(*others, all_of(machines, self.is_down))
        dwell = {} if self.quorum_is_lost else {"dwell_s": timeouts.STOPPED_DWELL_S, "since": PhaseName.DOWN}
        return probe.model_copy(update={"wait_s": timeouts.STOPPED_WAIT_S, **dwell})

    # --- what both share --------------------------------------------------------------------------------

    def _withdrawal(self, name: StepName, machine: Master | ApiHost, title: str, act: Script) -> Step:
        step = call_step(name, machine, title, act)
        return step.model_copy(update={"undo": "move them back"})

    @staticmethod
    def _processes(
        name: StepName,
        machine: Master | ApiHost,
        title: str,
        values: Values,
        seconds: int,
        ender: str,
        **more: Probe,
    ) -> Step:
        return script_step(
            name,
            machine,
            title,
            {**values, "seconds": str(seconds), "ender": ender},
            timeout_s=2 * seconds + timeouts.MARK_S,
            rerunnable=True,
            undo="start them again",
            **more,
        )

    def _unit_steps(
        self, name: StepName, machine: Master | ApiHost, groups: Iterable[tuple[str, ...]]
    ) -> Iterable[Step]:
        present = self.present(machine)
        # systemd waits 90 s for a process that hangs; the step that follows ends it sooner.
        processes_follow = name is StepName.STOP_UNIT and not self.distro.ender(machine.host)
        stop = ("systemctl", "stop", "--no-block") if processes_follow else ("systemctl", "stop")
        for group in groups:
            if units := tuple(unit for unit in group if unit in present):
                yield Step(
                    id=f"{part_of(name, plain(units[-1]))}/{machine.name}",
                    host=machine.name,
                    title=f"stop {' and '.join(units)}",
                    act=Exec(argv=(*stop, *units), timeout_s=timeouts.STOP_UNIT_S),
                    done_if=one(machine, look("stop/is_inactive.sh", {"units": units}, "none of the units runs")),
                    rerunnable=True,
                    undo="start them again",
                )

    def present(self, machine: Master | ApiHost) -> tuple[str, ...]:
        """The units of this host that exist."""
        seen = machine.view.machine.units
        return tuple(unit for unit in units_of(self.distro, machine.host) if seen.get(unit, "not-found") != "not-found")

    def _sockets(self, machine: Master | ApiHost, etcd: EtcdConfig | None = None) -> str:
        """The pattern of the sockets of API server and controllers, and of this etcd."""
        host, view = machine.host, machine.view
        own = frozenset(("127.0.0.1", peer_address(host, view)))
        patterns = [socket_pattern(own, self.distro.controller_ports)]
        if view.api.is_installed:
            patterns.append(socket_pattern(frozenset(api_addresses(host, view)), (view.api.port,)))
        if etcd:
            patterns.append(socket_pattern(own | {etcd.address}, (port_of(etcd.peer_url), port_of(etcd.client_url))))
        return "|".join(filter(None, patterns))

    def held(self, master: Master | ApiHost) -> Script:
        values: Values = {
            "state": master.state,
            "run": self.run,
            "folder": master.host.paths.units,
            "units": self.present(master),
        }
        return look("stop/is_held.sh", values, "every unit is held down")

    def let_go(self, machine: Master | ApiHost) -> Iterable[Step]:
        values: Values = {"folder": machine.host.paths.units, "units": self.present(machine)}
        yield script_step(StepName.RELEASE_HOLD, machine, "remove the drop-ins", values, rerunnable=True)


def quorum_is_lost(inventory: Inventory, views: Mapping[str, HostFacts]) -> bool:
    """Whether too few members run for a quorum. One that runs but refuses our certificate may be part of one."""
    members = [views[host.name].member for host in inventory.masters]
    running = sum(bool(member.live or member.refusal) for member in members)
    return not any(member.has_quorum for member in members) and 2 * running <= len(members) + len(inventory.left_out)


def start_order(masters: Iterable[Master]) -> Order:
    """In which order members start. Those that check one another wait for each that starts at the same time, 7 s or
    more (etcd 3.5, server/etcdserver/corrupt.go, InitialCheck): they start one after the other."""
    return Order.STAGGERED if any(master.etcd.checks_peers for master in masters) else Order.PARALLEL


def start_member(start: Step, master: Master, admitted: Script | None) -> Iterable[Step]:
    """The steps that start a member when it is its turn. If kubelet runs it as a pod, only the manifest waits for the
    turn: kubelet needs a second or two until it looks for manifests."""
    if admitted is None:
        yield start.model_copy(update={"in_turn": True})
        return
    yield start.model_copy(update={"title": "start kubelet, while etcd's manifest is away", "done_if": None})
    name = StepName.API_ADMIT if start.name == StepName.API_SERVICES else StepName.START_ADMIT
    title = f"move etcd's manifest back: {start.title}"
    admit = call_step(name, master, title, admitted)
    yield admit.model_copy(update={"done_if": start.done_if, "in_turn": True})


def leader_waits(master: Master) -> Step:
    """A step in which a leader waits until the others have stopped. Stopped with them, it would await a successor."""
    etcd = master.etcd
    steps_down_s = 2 * etcd.election_ms // 1000
    values = {
        "port": str(port_of(etcd.peer_url)),
        "seconds": str(timeouts.LAST_S + steps_down_s),
        "late": marker_of(""),
        "late_seconds": str(timeouts.LAST_WITH_LATE_S + steps_down_s),
        **client_values(etcd),
    }
    title = "if this member is the leader, let the others stop first"
    return script_step(StepName.DOWN_LAST, master, title, values, rerunnable=True)


def release_order(api_hosts: Sequence[ApiHost]) -> Order:
    """The order of the release. Hosts without a member have no claim: they come first, one step after the other, so
    that the masters' claims keep the run open until they are done."""
    return Order.SEQUENCE if api_hosts else Order.PARALLEL
