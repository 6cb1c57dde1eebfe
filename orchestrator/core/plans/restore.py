"""The plan of a restore, built from the inventory and the facts gathered from the hosts.

`core.runs.phases` lists the phases.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.hostsfile import (
    can_remove_hosts_block,
    missing_names,
    peer_names,
)
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Evaluator, Phase, PlanKind, Probe, Query, Step, StrategyName, ToolFile
from orchestrator.core.model.rebuild import Move, after_move
from orchestrator.core.model.settings import ManifestChange
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.aided import AidedStrategy
from orchestrator.core.plans.api import ApiStartPlanner
from orchestrator.core.plans.late import mark_quorum_phases
from orchestrator.core.plans.leases import LeasePlanner, stops_every_controller
from orchestrator.core.plans.manifests import stage_manifest_steps, with_old_manifests
from orchestrator.core.plans.manual import ManualStrategy
from orchestrator.core.plans.master import Machine, Master, build_api_hosts, build_masters
from orchestrator.core.plans.parking import ParkingPlanner
from orchestrator.core.plans.pods import PodStopPlanner
from orchestrator.core.plans.relists import RelistPlanner
from orchestrator.core.plans.resolve import remove_names_step, resolve_phase
from orchestrator.core.plans.safeguard import safeguard_phase
from orchestrator.core.plans.services import (
    ServicePlanner,
    quorum_is_lost,
    release_order,
    start_member_steps,
    start_order,
)
from orchestrator.core.plans.steps import (
    call_step,
    claim_phase,
    make_phase,
    merge_probes,
    probe_all,
    query_script,
    release_step,
    script_step,
    set_aside_query,
    step_dir,
)
from orchestrator.core.plans.strategy import Strategy
from orchestrator.core.plans.volumes import HookContext, volumes_phase
from orchestrator.core.plans.workers import workers_phase
from orchestrator.core.transfer.chains import LAPTOP
from orchestrator.core.transfer.relay import Relay, describe_relay
from orchestrator.etcd.details import Bump
from orchestrator.etcd.legacy import reports_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts


def make_strategy(
    name: StrategyName,
    snapshot: SnapshotFacts,
    masters: Sequence[Master],
    distro: Distro,
    run: str,
    tool: ToolFile | None = None,
    origin: HostLocation | None = None,
    bump: Bump | None = None,
) -> Strategy:
    """Create the strategy that gets the snapshot's data into each master's etcd.

    The `manual` strategy restores with etcd's own tool. The `aided` strategy leaves the restore to the distribution's
    agent, and ignores ``tool`` (an etcdutl binary that the operator supplies). Its ``bump`` must be in ``snapshot``
    already. ``origin`` is the location of the snapshot, if it is already on a master.
    """
    if name == "manual":
        return ManualStrategy(snapshot, masters, run, tool, origin, bump)
    return AidedStrategy(snapshot, distro, origin, bump)


def origin_note(origin: HostLocation) -> str:
    """Return the note which explains that the snapshot is already on a master and need not be uploaded."""
    return f"the snapshot is on {origin.host}, which copies it locally; the laptop read it once to make this plan"


@dataclass(frozen=True, slots=True)
class RestorePlanner:
    """The planner for a restore.

    Attributes:
        relay: How the masters can forward the snapshot to each other, or None if that was not examined.
        manifests: The manifests that are reverted together with the data.
        original: The snapshot before this tool changed its copy. A hook may choose volumes by its hash.
    """

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    strategy: Strategy
    run: str
    laptop: str
    relay: Relay | None = None
    manifests: Sequence[ManifestChange] = ()
    pods: PodListing | None = None
    original: SnapshotFacts | None = None
    move: Move | None = None

    def phases(self) -> tuple[Phase, ...]:
        """Return all phases in the order of ``core.runs.phases``.

        The resolve phase comes first if the stage phase, which prepares the snapshot's data, needs the peers' names.
        """
        resolve = resolve_phase(self.masters, self._peer_names)
        preparation = (resolve, self._stage()) if self.strategy.needs_peer_names else (self._stage(), resolve)
        phases = (
            claim_phase(self.masters, self.laptop),
            safeguard_phase(self.masters, self.distro),
            *preparation,
            *self.phases_from_stop(),
        )
        phases = PodStopPlanner(self.inventory, self.facts_by_host, self.distro, self._pod_listing).add_to(phases)
        parking = ParkingPlanner(self.inventory, self.facts_by_host, self.distro, self.run, self._pod_listing.parking)
        phases = parking.add_to(phases)
        phases = RelistPlanner(self.inventory, self.facts_by_host, self.distro, self.run, self._pod_listing).add_to(
            phases
        )
        # The distribution's agent might keep the old cluster id. An old member could then join the restored cluster, so
        # no phase is allowed to continue without a master.
        if not self.strategy.expected.cluster_id:
            return phases
        return mark_quorum_phases(
            phases,
            self.inventory,
            self.masters,
            has_bump=self.strategy.bump is not None,
            swaps_manifests=bool(self.manifests) or any(machine.facts.is_rebuilt for machine in self.machines),
        )

    def phases_from_stop(self) -> tuple[Phase, ...]:
        """Return the phases from the stop phase on. The plans for abort and rollback reuse them."""
        return (
            self._stop(),
            self._down(),
            self._keep(),
            with_old_manifests(self._commit(), self.machines, self.manifests),
            self._volumes(),
            self._start(),
            self._api(),
            self._workers(),
            self._release(),
        )

    @property
    def masters(self) -> tuple[Master, ...]:
        return build_masters(self.inventory, self.facts_by_host, self.run)

    @property
    def api_hosts(self) -> tuple[Machine, ...]:
        return build_api_hosts(self.inventory, self.facts_by_host, self.run)

    @property
    def machines(self) -> tuple[Machine, ...]:
        """The masters and the API hosts, which are all hosts whose services this plan stops."""
        return (*self.masters, *self.api_hosts)

    @property
    def services(self) -> ServicePlanner:
        is_lost = quorum_is_lost(self.inventory, self.facts_by_host)
        return ServicePlanner(self.distro, self.run, self.inventory.policies.stop_timeout, is_lost)

    @property
    def _pod_listing(self) -> PodListing:
        return self.pods or PodListing(known_by_node={})

    def _workers(self) -> Phase:
        is_bumped = self.strategy.bump is not None
        return workers_phase(
            self.inventory, self.facts_by_host, self.distro, self.run, self._pod_listing, is_bumped=is_bumped
        )

    def _stage(self) -> Phase:
        steps = stage_manifest_steps(self.machines, self.manifests)
        steps += tuple(step for master in self.masters for step in self.strategy.stage_steps(master))
        return make_phase(
            PhaseName.STAGE,
            steps,
            title=self._title(PhaseName.STAGE),
            barrier=probe_all(self.masters, self.strategy.staged_query),
            note=self._transfer_note(),
        )

    def _transfer_note(self) -> str:
        origin = self.strategy.origin
        notes = [origin_note(origin)] if origin else []
        if self.relay:
            names = [master.name for master in self.masters]
            notes.append(describe_relay(self.relay, names, origin.host if origin else LAPTOP))
        return "; ".join(note for note in notes if note)

    def _title(self, name: PhaseName) -> str:
        return self.strategy.titles.get(name, "")

    def _stop(self) -> Phase:
        steps = tuple(step for machine in self.machines for step in self.services.stop_steps(machine))
        return make_phase(PhaseName.STOP, steps, barrier=self.services.all_quiet_probe(self.machines))

    def _down(self) -> Phase:
        together = len(self.masters) > 1
        steps = [*self.services.down_steps(machine, together=together) for machine in self.machines]
        return make_phase(PhaseName.DOWN, tuple(steps), barrier=self.services.all_down_probe(self.machines))

    def _keep(self) -> Phase:
        return make_phase(
            PhaseName.KEEP,
            tuple(self.strategy.keep_old_data_step(master) for master in self.masters),
            requires=probe_all(self.machines, self.services.held_query),
            barrier=probe_all(self.masters, set_aside_query),
        )

    def _commit(self) -> Phase:
        return make_phase(
            PhaseName.COMMIT,
            title=self._title(PhaseName.COMMIT),
            steps=tuple(step for master in self.masters for step in self.strategy.commit_steps(master)),
            requires=probe_all(self.machines, self.services.held_query),
            barrier=self.services.still_down_probe(
                self.machines, probe_all(self.masters, self.strategy.in_place_query)
            ),
        )

    def _volumes(self) -> Phase:
        context = HookContext(
            PlanKind.RESTORE, self.run, self.inventory.cluster, self.original or self.strategy.snapshot
        )
        held = probe_all(self.machines, self.services.held_query)
        return volumes_phase(self.inventory.policies.volumes, self.masters, context, held)

    def _start(self) -> Phase:
        steps = [*self._start_steps(master) for master in self.masters]
        barrier = Probe(
            looks=tuple(
                Query(host=master.name, call=self._verification_query(master, master.etcd.gateway_url))
                for master in self.masters
            ),
            judge=Evaluator.AGREE,
            wait_s=timeouts.VERIFICATION_WAIT_S,
            expect=self._expected_values,
        )
        return make_phase(PhaseName.START, tuple(steps), order=start_order(self.masters), barrier=barrier)

    def _start_steps(self, master: Master) -> Iterable[Step]:
        yield script_step(
            StepName.START_LIFT,
            master,
            "lift the hold, so that the services can start",
            requires=merge_probes(
                probe_all(self.masters, self.strategy.committed_query),
                probe_all(self.machines, self._still_quiet_query),
            ),
            rerunnable=True,
        )
        start = Step(
            id=f"{StepName.START_SERVICES}/{master.name}",
            host=master.name,
            title="start the member, and verify that it is restored",
            act=self._start_action(master),
            done_if=Probe(
                looks=(Query(host=master.name, call=self._verification_query(master, client_url="")),),
                judge=Evaluator.MEMBER,
                wait_s=timeouts.VERIFICATION_WAIT_S,
                expect=self._expected_values,
            ),
            rerunnable=True,
        )
        yield from start_member_steps(
            start, master, self.distro.restore_etcd_manifest(master.host, master.facts, self.run)
        )
        yield from self.strategy.steps_after_verification(master)

    def _still_quiet_query(self, machine: Machine) -> Script:
        """Return the query that checks that no old API server is running. One would connect to the restored etcd."""
        return self.services.quiet_query(
            machine, start_step_dir=ApiStartPlanner(self.distro, self.run).start_step_dir(machine)
        )

    def _start_action(self, master: Master) -> Script:
        etcd = master.etcd
        start = self.distro.etcd.start_etcd(master.host, master.facts)
        revision = str(self.strategy.expected.revision)
        values: dict[str, str | tuple[str, ...]] = {"revision": revision, "command": start.argv, **peer_values(etcd)}
        if not reports_hash_kv(master.facts.member.version):
            values |= {"member": etcd.member_path, **client_values(etcd)}
        return Script(file="start/services.sh", values=values, timeout_s=start.timeout_s, leaves_daemon=True)

    @property
    def _expected_values(self) -> dict[str, str]:
        return self.strategy.expected.as_texts()

    def _verification_query(self, master: Master, client_url: str) -> Script:
        etcd = master.etcd
        values = peer_values(etcd) | client_values(etcd)
        is_pod = self.distro.restore_etcd_manifest(master.host, master.facts, self.run) is not None
        member_values = {
            "state": master.state,
            "run": self.run,
            "data": etcd.data,
            "member": etcd.member_path,
            "revision": str(self.strategy.expected.revision),
            "starts": step_dir(master, self.run, StepName.START_ADMIT if is_pod else StepName.START_SERVICES),
            "client_url": client_url,
        }
        if is_pod:
            member_values["kubelet"] = self.distro.control.pod_supervisor_unit(master.host)
        return query_script(
            "start/is_restored.sh", values | member_values | ({"wal": etcd.wal_dir} if etcd.wal_dir else {})
        )

    def _api(self) -> Phase:
        api = ApiStartPlanner(self.distro, self.run)
        steps = [step for master in self.masters for step in (*self._steps_before_api(master), *api.steps(master))]
        steps += [*api.steps(host) for host in self.api_hosts]
        if stops_every_controller(self.inventory, after_move(self.strategy.snapshot, self.move), self.facts_by_host):
            gone = tuple(self.move.gone_nodes) if self.move else ()
            steps += LeasePlanner(self.distro, self.run, self.strategy.expected.revision, gone).steps(self.machines)
        started = any(step.name == StepName.API_START for step in steps)
        note = "" if started else "the agent starts the API servers together with etcd"
        if not any(machine.facts.api.is_installed for machine in self.machines):
            note = "no API server found: start the API servers yourself, now that etcd is restored"
        return make_phase(PhaseName.API, tuple(steps), barrier=api.barrier(self.machines), note=note)

    def _steps_before_api(self, master: Master) -> Iterable[Step]:
        # This step does nothing, but its marker shows that the verification has passed. A resumed run
        # then skips the verification, which cannot be repeated: once the API servers compact etcd, no member can
        # report its hash at the snapshot's revision.
        verified = "record that every member is verified as restored"
        yield call_step(StepName.API_PROVEN, master, verified, Exec(argv=("true",)))
        if self.strategy.snapshot.alarms:
            values = {"member": master.etcd.member_path, **client_values(master.etcd)}
            title = "clear the snapshot's alarms: etcd is read-only until then"
            yield script_step(StepName.API_CLEAR_ALARMS, master, title, values, rerunnable=True)

    @property
    def _peer_names(self) -> dict[str, str]:
        return peer_names({master.name: master.host for master in self.masters}, self.facts_by_host)

    def _release(self) -> Phase:
        names = self._peer_names
        steps = [*self.services.unhold_steps(host) for host in self.api_hosts]
        hosts_keeping_entries: list[str] = []
        for master in self.masters:
            missing = missing_names(master.facts, names)
            if missing and can_remove_hosts_block(master.facts, missing):
                steps.append(remove_names_step(master))
            elif missing:
                hosts_keeping_entries.append(master.name)
            steps += self.services.unhold_steps(master)
            steps.append(release_step(master))
        note = ""
        if hosts_keeping_entries:
            hosts = ", ".join(hosts_keeping_entries)
            note = f"the lines in the hosts file will stay on {hosts}: without them, peers may be unreachable"
        return make_phase(PhaseName.RELEASE, tuple(steps), order=release_order(self.api_hosts), note=note)
