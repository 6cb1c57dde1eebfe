"""The steps and queries that stop, hold and start the services of a host."""

from collections.abc import Iterable, Mapping, Sequence
from copy import replace
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import api_addresses, peer_address, socket_pattern, url_port
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Order, Probe, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName, step_name_with_part
from orchestrator.core.plans.master import Machine, Master
from orchestrator.core.plans.steps import (
    call_step,
    merge_probes,
    probe_all,
    probe_one,
    query_script,
    script_step,
    short_unit_name,
)
from orchestrator.core.runs.late import late_marker


def managed_units(distro: Distro, host: Host) -> tuple[str, ...]:
    """Return all systemd units that a run stops and holds on the host."""
    return tuple(
        unit
        for group in (*distro.control.units_stopped_before_etcd(host), *distro.units_stopped_with_etcd(host))
        for unit in group
    )


@dataclass(frozen=True, slots=True)
class ServicePlanner:
    """The planner for stopping and holding the services on a run's hosts.

    Attributes:
        stop_timeout_s: How long a process gets to exit before it is signalled again.
        quorum_is_lost: Whether the cluster was already down before the run. If so, the plan waits less. There are no
            requests to finish and no leader, and an API server that restarts meanwhile cannot cache old data.
    """

    distro: Distro
    run: str
    stop_timeout_s: int
    quorum_is_lost: bool = False

    # --- the stop phase: etcd's clients, while etcd still runs ------------------------------------------

    def stop_steps(self, machine: Machine) -> Iterable[Step]:
        """Yield the steps that set the hold and stop the API server, controller-manager and scheduler."""
        yield script_step(
            StepName.STOP_HOLD,
            machine,
            "hold the services: keep them stopped, even after a reboot",
            {"folder": machine.host.paths.units, "units": self.installed_units(machine)},
            rerunnable=True,
            undo="lift the hold",
        )
        for unit, state in machine.facts.seeders.items():
            yield script_step(
                step_name_with_part(StepName.STOP_SEEDER, short_unit_name(unit)),
                machine,
                f"stop {unit}, which could restart the agent",
                {"unit": unit, "was_running": "yes" if state in ("active", "activating") else ""},
                timeout_s=timeouts.STOP_UNIT_S,
                rerunnable=True,
                undo="start it again",
            )
        if action := self.distro.remove_api_manifests(machine.host, machine.facts, self.run):
            title = "move the manifests of API server and controllers away, so that kubelet stops them"
            yield self._move_manifests_step(StepName.STOP_PODS, machine, title, action)
        yield from self._unit_steps(
            StepName.STOP_UNIT, machine, self.distro.control.units_stopped_before_etcd(machine.host)
        )
        seconds = 0 if self.quorum_is_lost else self.stop_timeout_s
        signals = (
            f"SIGTERM again after {seconds} s, SIGKILL after {2 * seconds} s" if seconds else "at once, by SIGKILL"
        )
        yield self._kill_step(
            StepName.STOP_PROCESSES,
            machine,
            f"stop API server and controllers: {signals}",
            {"port": str(machine.facts.api.port) if machine.facts.api.is_installed else ""},
            seconds,
            self.distro.control.pod_supervisor_unit(machine.host),
            done_if=probe_one(machine, self.quiet_query(machine)),
        )

    def quiet_query(self, machine: Machine, start_step_dir: str = "") -> Script:
        """Return the query that checks that no API server, controller-manager or scheduler is running on the host.

        ``start_step_dir`` is the directory in which the host records the step that allows these processes to run again.
        Once that step has started, the query passes regardless.
        """
        values = {"sockets": self._socket_pattern(machine), "lifts": start_step_dir}
        question = "no API server, controller-manager or scheduler is running, and their ports are closed"
        return query_script("stop/is_quiet.sh", values, question)

    def all_quiet_probe(self, machines: Iterable[Machine]) -> Probe:
        """Return the probe that waits until the API servers and controllers have exited on all hosts."""
        return probe_all(machines, self.quiet_query, wait_s=timeouts.STOPPED_WAIT_S)

    # --- the down phase: etcd and the remaining units ---------------------------------------------------

    def down_steps(self, machine: Machine, *, together: bool = False) -> Iterable[Step]:
        """Yield the steps that stop etcd, and the units that must stop together with etcd or after etcd.

        ``together`` means that the other members are stopped at the same time.
        """
        unit_steps = self._unit_steps(StepName.DOWN_UNIT, machine, self.distro.units_stopped_with_etcd(machine.host))
        if not isinstance(machine, Master):
            yield from unit_steps
            return
        if together and not self.quorum_is_lost:
            yield leader_wait_step(machine)
        move_manifest = self.distro.remove_etcd_manifest(machine.host, machine.facts, self.run)
        if move_manifest:
            title = "move etcd's manifest away, so that kubelet stops it"
            yield self._move_manifests_step(StepName.DOWN_PODS, machine, title, move_manifest)
        if move_manifest and not self.quorum_is_lost:
            yield self._kill_etcd_step(machine)
            yield from unit_steps
        else:  # once the units are down, the kill step itself signals an etcd that is still alive
            yield from unit_steps
            yield self._kill_etcd_step(machine)

    def _kill_etcd_step(self, master: Master) -> Step:
        """Return the step that kills etcd if kubelet, the container runtime or systemd has not stopped it."""
        groups = self.distro.units_stopped_with_etcd(master.host)
        is_withdrawn = self.distro.remove_etcd_manifest(master.host, master.facts, self.run) is not None
        stopping_unit = (
            groups[0][-1] if groups and not is_withdrawn else self.distro.control.pod_supervisor_unit(master.host)
        )
        grace_s = timeouts.IDLE_MEMBER_GRACE_S if self.quorum_is_lost else timeouts.MEMBER_GRACE_S
        title = f"make sure that etcd exits: SIGTERM again after {grace_s} s, SIGKILL after {2 * grace_s} s"
        values = {"member": master.etcd.member_path, **self._supervised_data(master)}
        return self._kill_step(StepName.DOWN_PROCESSES, master, title, values, grace_s, stopping_unit)

    def _supervised_data(self, machine: Machine) -> dict[str, str]:
        """Return the script value `data`, the data directory, on a master with an agent, and no value elsewhere.

        A distribution with an agent runs a script of its own in etcd's container. That script works on the data
        directory, so the container must be stopped as well as etcd.
        """
        return {"data": machine.etcd.data} if isinstance(machine, Master) and self.distro.etcd.aided else {}

    def down_query(self, machine: Machine) -> Script:
        """Return the query that checks that the control plane is down, and that nothing uses etcd's data or ports."""
        etcd = machine.etcd if isinstance(machine, Master) else None
        member = etcd.member_path if etcd else ""
        values: ScriptValues = {
            "member": member,
            "sockets": self._socket_pattern(machine, etcd),
            "units": self.installed_units(machine),
        }
        question = "no control plane process is running, and nothing uses etcd's data"
        return query_script("down/is_down.sh", {**values, **self._supervised_data(machine)}, question)

    def all_down_probe(self, machines: Iterable[Machine]) -> Probe:
        """Return the probe that waits until the control plane is down on all hosts."""
        return probe_all(machines, self.down_query, wait_s=timeouts.STOPPED_WAIT_S)

    def still_down_probe(self, machines: Iterable[Machine], *others: Probe) -> Probe:
        """Return the probe that checks that all hosts have stayed down for a while since the end of the down phase.

        The queries of the ``others`` probes are included in the result.
        """
        probe = merge_probes(*others, probe_all(machines, self.down_query))
        probe = replace(probe, wait_s=timeouts.STOPPED_WAIT_S)
        if self.quorum_is_lost:
            return probe
        return replace(probe, dwell_s=timeouts.STOPPED_DWELL_S, since=PhaseName.DOWN)

    # --- shared by both phases --------------------------------------------------------------------------

    def _move_manifests_step(self, name: StepName, machine: Machine, title: str, action: Script) -> Step:
        step = call_step(name, machine, title, action)
        return replace(step, undo="move them back")

    @staticmethod
    def _kill_step(
        name: StepName,
        machine: Machine,
        title: str,
        values: ScriptValues,
        seconds: int,
        stopping_unit: str,
        **probes: Probe,
    ) -> Step:
        return script_step(
            name,
            machine,
            title,
            {**values, "seconds": str(seconds), "ender": stopping_unit},
            timeout_s=2 * seconds + timeouts.SMALL_WRITE_S,
            rerunnable=True,
            undo="start them again",
            **probes,
        )

    def _unit_steps(self, name: StepName, machine: Machine, groups: Iterable[tuple[str, ...]]) -> Iterable[Step]:
        present = self.installed_units(machine)
        # systemd would wait 90 s for a hanging process. Do not block if the next step kills that process sooner.
        kill_follows = name is StepName.STOP_UNIT and not self.distro.control.pod_supervisor_unit(machine.host)
        stop = ("systemctl", "stop", "--no-block") if kill_follows else ("systemctl", "stop")
        for group in groups:
            units = tuple(unit for unit in group if unit in present)
            if units:
                yield Step(
                    id=f"{step_name_with_part(name, short_unit_name(units[-1]))}/{machine.name}",
                    host=machine.name,
                    title=f"stop {' and '.join(units)}",
                    act=Exec(argv=(*stop, *units), timeout_s=timeouts.STOP_UNIT_S),
                    done_if=probe_one(
                        machine, query_script("stop/is_inactive.sh", {"units": units}, "none of the units is running")
                    ),
                    rerunnable=True,
                    undo="start them again",
                )

    def installed_units(self, machine: Machine) -> tuple[str, ...]:
        """Return the host's seeders, and those of its ``managed_units`` that are installed there."""
        states = machine.facts.machine.units
        managed = managed_units(self.distro, machine.host)
        return (*machine.facts.seeders, *(unit for unit in managed if states.get(unit, "not-found") != "not-found"))

    def _socket_pattern(self, machine: Machine, etcd: EtcdConfig | None = None) -> str:
        """Return the pattern that matches the sockets of the API server, the controllers and, if given, etcd."""
        host = machine.host
        facts = machine.facts
        own_addresses = frozenset(("127.0.0.1", peer_address(host, facts)))
        patterns = [socket_pattern(own_addresses, self.distro.control.controller_ports)]
        if facts.api.is_installed:
            patterns.append(socket_pattern(frozenset(api_addresses(host, facts)), (facts.api.port,)))
        if etcd:
            patterns.append(
                socket_pattern(own_addresses | {etcd.address}, (url_port(etcd.peer_url), url_port(etcd.client_url)))
            )
        return "|".join(filter(None, patterns))

    def held_query(self, machine: Machine) -> Script:
        """Return the query that checks that the hold is in place for every unit."""
        values: ScriptValues = {
            "state": machine.state,
            "run": self.run,
            "folder": machine.host.paths.units,
            "units": self.installed_units(machine),
        }
        return query_script("stop/is_held.sh", values, "the hold keeps every unit from starting")

    def unhold_steps(self, machine: Machine) -> Iterable[Step]:
        values: ScriptValues = {"folder": machine.host.paths.units, "units": self.installed_units(machine)}
        yield script_step(StepName.RELEASE_HOLD, machine, "remove the run's systemd drop-ins", values, rerunnable=True)
        for unit in machine.facts.seeders:
            name = step_name_with_part(StepName.RELEASE_SEEDER, short_unit_name(unit))
            start = Script(
                file="release/seeder.sh", values={"unit": unit}, timeout_s=timeouts.START_UNIT_S, leaves_daemon=True
            )
            yield call_step(name, machine, f"start {unit}, if it ran before", start)


def quorum_is_lost(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> bool:
    """Return whether too few members are running for a quorum.

    A member that rejects this tool's client certificate counts as running, because it may be part of a quorum.
    """
    members = [facts_by_host[host.name].member for host in inventory.masters]
    running = sum(bool(member.live or member.refusal) for member in members)
    return not any(member.has_quorum for member in members) and not inventory.is_majority(running)


def start_order(masters: Iterable[Master]) -> Order:
    """Return the order in which the members start.

    Members with etcd's initial corruption check start one after another. Otherwise each would wait 7 s or more for
    every peer that starts at the same time (etcd 3.5, server/etcdserver/corrupt.go, InitialCheck).
    """
    return Order.STAGGERED if any(master.etcd.checks_peers for master in masters) else Order.PARALLEL


def start_member_steps(start: Step, master: Master, return_manifest: Script | None) -> Iterable[Step]:
    """Yield the steps that start one member. If members start one by one, the last step waits for this member's turn.

    ``start`` is the step that starts the services. ``return_manifest`` moves etcd's manifest back, and is None unless
    etcd is a static pod. For a static pod, kubelet starts at once and only the manifest waits for its turn, because
    kubelet needs a second or two before it reads manifests.
    """
    if return_manifest is None:
        yield replace(start, in_turn=True)
        return
    yield replace(start, title="start kubelet, without etcd's manifest", done_if=None)
    name = StepName.API_ADMIT if start.name == StepName.API_SERVICES else StepName.START_ADMIT
    title = f"move etcd's manifest back: {start.title}"
    step = call_step(name, master, title, return_manifest)
    yield replace(step, done_if=start.done_if, in_turn=True)


def leader_wait_step(master: Master) -> Step:
    """Return the step in which the leader waits until the other members have stopped.

    A leader that is stopped together with the others would wait in vain to hand over its leadership.
    """
    etcd = master.etcd
    steps_down_s = 2 * etcd.election_ms // 1000
    values = {
        "port": str(url_port(etcd.peer_url)),
        "seconds": str(timeouts.LEADER_WAIT_S + steps_down_s),
        "late": late_marker(""),
        "late_seconds": str(timeouts.LEADER_WAIT_WITH_LATE_S + steps_down_s),
        **client_values(etcd),
    }
    title = "if this member is the leader, let the others stop first"
    return script_step(StepName.DOWN_LAST, master, title, values, rerunnable=True)


def release_order(api_hosts: Sequence[Machine]) -> Order:
    """Return the order of the steps in the release phase.

    A run counts as unfinished as long as a master has the run's lock. API hosts,
    which have no etcd member, have no lock. If there are API hosts, the steps therefore run in sequence, and the
    masters are released last.
    """
    return Order.SEQUENCE if api_hosts else Order.PARALLEL
