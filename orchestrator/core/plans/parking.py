"""The parts of a plan that keep the workers out of the outage: the queries for parked pods and newer pods."""

from collections.abc import Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import find_kubeconfig
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.queries import api_values, client_values
from orchestrator.core.hosts.replaced_pods import directory_request, range_request, written_keys_request
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Phase, Query, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leases import own_kubeconfig
from orchestrator.core.plans.pods import kubelet_login, stops_service
from orchestrator.core.plans.steps import query_script, step_script
from orchestrator.core.runs.parked_pods import GONE_SCRIPT, PARKED_SCRIPT
from orchestrator.kubernetes.parked_pods import SCHEDULER


def can_park(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], bump_by: int) -> bool:
    if not inventory.policies.pods.park:
        return False
    return bool(bump_by and releasing_hosts(inventory, facts_by_host))


def with_later_nodes(parking: Parking, placement: Placement | None, snapshot_revision: int) -> Parking:
    """Let the run keep the Nodes that the copy lacks. None can join without a quorum."""
    if placement and placement.deferred_nodes:
        # The revisions of two histories cannot be compared.
        since = 0 if placement.is_after_restore else min(snapshot_revision, parking.revision)
        return replace(parking, nodes_since=since)
    if placement and parking.had_quorum:
        return replace(parking, nodes_since=parking.revision)
    return parking


def releasing_hosts(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> list[Host]:
    """Return the hosts that have an API server, and credentials that may bind pods.

    Without such a host, no pod is parked.
    """
    return [host for host in inventory.hosts_to_stop if _can_release(host, facts_by_host[host.name])]


def _can_release(host: Host, facts: HostFacts) -> bool:
    login = find_kubeconfig(host, facts)
    if not (facts.api.is_installed and login):
        return False
    if login == own_kubeconfig(facts, ControlPlaneComponent.CONTROLLER_MANAGER):
        return bool(own_kubeconfig(facts, ControlPlaneComponent.SCHEDULER))
    return True


@dataclass(frozen=True, slots=True)
class ParkingPlanner:
    """Adds the queries and steps for parked pods to the phases of a restore or a rollback."""

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    run: str
    parking: Parking | None

    def add_to(self, phases: Sequence[Phase]) -> tuple[Phase, ...]:
        if self.parking is None:
            return tuple(phases)
        return tuple(self._amend(phase, self.parking) for phase in phases)

    def _amend(self, phase: Phase, parking: Parking) -> Phase:
        if phase.name is PhaseName.DOWN and (phase.pod_steps or parking.has_later_writes):
            return replace(phase, steps=(*self._record_steps(parking), *phase.steps))
        if phase.name is PhaseName.API and parking.pods:
            return replace(phase, queries=(*self._release_queries(), *self._gone_queries(parking)))
        return phase

    def _record_steps(self, parking: Parking) -> Iterator[Step]:
        servers = [self.facts_by_host[host.name].api for host in self.inventory.hosts_to_stop]
        prefix = next((api for api in servers if api.is_installed), servers[0]).etcd_prefix
        requests = {"request": range_request(prefix, parking)}
        if parking.attachments is not None:
            requests["attachments"] = directory_request(prefix, "volumeattachments")
        if parking.nodes_since is not None:
            requests["nodes"] = directory_request(prefix, "minions", min_create_revision=parking.nodes_since + 1)
            requests["node_names"] = directory_request(prefix, "minions", keys_only=True)
            requests["csi_nodes"] = directory_request(prefix, "csinodes", min_mod_revision=parking.nodes_since + 1)
        if parking.volumes_since is not None:
            since = parking.volumes_since + 1
            requests["volumes"] = directory_request(prefix, "persistentvolumes", min_mod_revision=since)
        if parking.jobs_since is not None:
            requests["jobs"] = directory_request(prefix, "jobs", min_mod_revision=parking.jobs_since + 1)
            requests["job_names"] = directory_request(prefix, "jobs", keys_only=True)
            requests["cron_jobs"] = directory_request(prefix, "cronjobs", min_mod_revision=parking.jobs_since + 1)
            if parking.writable_resources:
                requests["written"] = written_keys_request(prefix, parking.writable_resources, parking.jobs_since)
        for host in self.inventory.masters:
            member = self.facts_by_host[host.name].member
            # A member that hangs would add the request's whole timeout to the outage.
            if member.config and member.live and member.live.answers_clients:
                values = {**client_values(member.config), **requests}
                yield Step(
                    id=f"{StepName.DOWN_REPLACED}/{host.name}",
                    host=host.name,
                    title="record the pods, Nodes, Jobs and PVs that changed after the plan",
                    act=Script(file=step_script(StepName.DOWN_REPLACED), values=values),
                    rerunnable=True,
                )

    def _release_queries(self) -> Iterator[Query]:
        for host in releasing_hosts(self.inventory, self.facts_by_host):
            facts = self.facts_by_host[host.name]
            access = api_values(host, facts, self.run)
            values = {
                **access,
                "addresses": " ".join(access["addresses"]),
                "scheduler_kubeconfig": own_kubeconfig(facts, ControlPlaneComponent.SCHEDULER),
                "scheduler": SCHEDULER,
            }
            yield Query(host=host.name, call=query_script(PARKED_SCRIPT, values, timeout_s=timeouts.RELEASE_S))

    def _gone_queries(self, parking: Parking) -> Iterator[Query]:
        names = {replacement.host for pod in parking.pods for replacement in pod.rivals}
        for host in self.inventory.hosts:
            if host.name in names:
                directory = f"{host.paths.state}/{self.run}"
                values = {
                    "seconds": str(timeouts.ACTION_POLL_S),
                    "private": directory,
                    **kubelet_login(host, self.facts_by_host),
                }
                # A master's markers mean that its kubelet has restarted, unless its control plane needs none.
                if host.role is Role.WORKER or stops_service(self.distro, host, host.units.kubelet):
                    values["steps"] = f"{directory}/steps"
                yield Query(host=host.name, call=query_script(GONE_SCRIPT, values))
