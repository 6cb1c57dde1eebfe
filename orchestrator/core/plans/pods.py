"""The steps that stop pods with their grace period, before a restored cluster or a restarted kubelet can harm them.

A pod is newer if the data on which etcd starts does not bind it to its host. Two rules hold on every reachable host:

1. A pod that must not run twice does not start while its newer replacement pod is running. Normally it is parked until
   kubelet has terminated the newer pod (see `core.applications.parking`). Otherwise the newer pod stops in the down
   phase, when no API server is left to create more.
2. No restarted kubelet reaches an API server while its host runs a newer pod. It would kill that pod within two seconds
   (Kubernetes, pkg/kubelet/kubelet_pods.go, HandlePodCleanups).

Every worker has steps, because a pod may be replaced after the plan. But the engine runs them only where they are
needed (see `engine.pod_steps`). There, the host decides which of its pods are newer.
"""

from collections.abc import Iterable, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from functools import cached_property

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, PodListing
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.plan import Pause, Phase, Plan, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName, step_name_with_part
from orchestrator.core.plans.pod_hints import PodHints, uid_words
from orchestrator.core.plans.services import managed_units
from orchestrator.core.plans.steps import step_script
from orchestrator.core.text import MAX_LISTED, format_duration, join_names

DROP_INS = "/run/systemd/system"
"""Where a held kubelet's drop-in goes. A reboot empties this directory."""
STATELESS_LIMIT_S = 30  # as in the scripts
_STARTING_KUBELET = (StepName.API_KUBELET, StepName.API_RELIST, StepName.API_DNS)
_UNKNOWN_PODS = "unknown"
_KNOWN_WRITERS = "These pods may still write to volumes"
_UNKNOWN_WRITERS = "Nothing is known about the pods on"


@dataclass(frozen=True)
class PodStopPlanner:
    """Adds the steps for pods to the phases of a restore or a rollback.

    Attributes:
        undone: In a rollback, the id of the restore.
    """

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    pod_listing: PodListing
    undone: str = ""

    def add_to(self, phases: Sequence[Phase]) -> tuple[Phase, ...]:
        amend = {PhaseName.DOWN: self._down, PhaseName.VOLUMES: self._volumes, PhaseName.API: self._api}
        amended = [amend[phase.name](phase) if phase.name in amend else phase for phase in phases]
        return with_kubelet_releases(amended, [self._release_step(host) for host in self._hosts_with_live_kubelet])

    @property
    def _hosts_with_live_kubelet(self) -> list[Host]:
        """The hosts whose kubelet keeps running unless a pod must stop. A master with units may have such a kubelet."""
        masters = [host for host in self.inventory.hosts_to_stop if not self._stops(host, host.units.kubelet)]
        with_kubelet = [host for host in masters if self.facts_by_host[host.name].kubelet.runtime]
        return [*with_kubelet, *_touched_workers(self.inventory)]

    def _stops(self, host: Host, service: str) -> bool:
        return stops_service(self.distro, host, service)

    @property
    def _limit_s(self) -> int:
        return self.inventory.policies.pods.grace_limit_s

    @cached_property
    def _hints(self) -> PodHints:
        return PodHints(self.pod_listing)

    def _down(self, phase: Phase) -> Phase:
        steps = list(phase.steps)
        for host in self.inventory.hosts_to_stop:
            kubelet = self.facts_by_host[host.name].machine.units.get(f"{host.units.kubelet}.service", "not-found")
            if self._stops(host, host.units.kubelet) and kubelet != "not-found":
                # The step comes after kubelet has stopped, but before Docker stops and takes the pods with it.
                stops_runtime = f"{step_name_with_part(StepName.DOWN_UNIT, host.units.runtime)}/{host.name}"
                index = next((index for index, step in enumerate(steps) if step.id == stops_runtime), len(steps))
                steps.insert(index, self._master_step(host))
        pod_steps = tuple(map(self._holding_step, self._hosts_with_live_kubelet))
        title = phase.title
        if pods_stopped_in_outage(self.inventory, self.pod_listing):
            title = f"stop etcd, and give newer pods up to {format_duration(self._limit_s)} to terminate"
        return replace(phase, title=title, steps=tuple(steps), pod_steps=pod_steps, note=self._note())

    def _holding_step(self, host: Host) -> Step:
        title = "terminate the newer pods that must not run twice; if there are any, keep kubelet stopped"
        if host.role is Role.WORKER and not _stops_in_outage(host, self.pod_listing):
            title = f"only if a pod was replaced here after the plan: {title}"
        return self._stop_step(host, title, (), kubelet_units(self.distro, host))

    def _master_step(self, host: Host) -> Step:
        if self._stops(host, host.units.runtime):
            return self._stop_step(
                host, "terminate the pods that are newer than the snapshot, or stateful", ("newer", "stateful")
            )
        if self._serves_until_api(host):
            return self._stop_step(host, "terminate the newer pods that have a stable identity or a volume", ())
        return self._stop_step(host, "terminate the newer pods", ("newer",))

    def _serves_until_api(self, host: Host) -> bool:
        """Return whether a master's stateless pods get a later step. That costs a round trip during the outage."""
        starts_api_later = self.distro.control.manifests_to_move(self.facts_by_host[host.name])
        return bool(starts_api_later) and any(not pod.is_stateful for pod in self.pod_listing.newer_pods(host))

    def _stop_step(self, host: Host, title: str, also: tuple[str, ...], units: tuple[str, ...] = ()) -> Step:
        if _stops_for_volumes(self.inventory):
            also += ("volumes",)
            title += "; also terminate every pod with a volume"
        values: dict[str, str | tuple[str, ...]] = {
            "drop_ins": DROP_INS,
            "known": self._known_words(host),
            "undone": self.undone,
            "also": " ".join(also),
            **self._hints.for_stop(host),
            "units": units,
        }
        if units:
            values |= kubelet_login(host, self.facts_by_host)
        return pod_step(StepName.DOWN_WORKLOADS, host.name, title, values, self._limit_s)

    def _known_words(self, host: Host) -> str:
        known_by_node = self.pod_listing.known_by_node
        # A snapshot has no entry for a Node without pods. A rollback has none for a host that did not respond.
        if known_by_node is None or (self.undone and host.node not in known_by_node):
            return _UNKNOWN_PODS
        return uid_words(known_by_node.get(host.node, ()))

    def _api(self, phase: Phase) -> Phase:
        hosts = filter(self._serves_until_api, self.inventory.hosts_to_stop)
        title = "terminate the other newer pods"
        steps = [
            pod_step(StepName.API_WORKLOADS, host.name, title, self._hints.for_stop(host), self._limit_s)
            for host in hosts
        ]
        return replace(phase, steps=(*steps, *phase.steps))

    def _release_step(self, host: Host) -> Step:
        values = {"drop_ins": DROP_INS, **kubelet_login(host, self.facts_by_host), **self._hints.for_stop(host)}
        title = "if the run has stopped kubelet: terminate the other newer pods, and start kubelet"
        return pod_step(StepName.API_KUBELET, host.name, title, values, self._limit_s)

    def _note(self) -> str:
        stopping = pods_stopped_in_outage(self.inventory, self.pod_listing)
        if self.undone:
            notes = [
                "pods that started since the restore will terminate first if they have a stable identity or a volume"
            ]
            notes.append("on a host that the restore did not reach, every such pod will terminate")
        elif self.pod_listing.known_by_node is None:
            notes = [
                "the snapshot's pods are unreadable, so every pod with a stable identity or a volume will terminate"
            ]
        elif stopping:
            notes = [f"pods that will terminate during the control plane outage: {join_names(_names(stopping))}"]
        else:
            notes = []
        cut_short = [pod for pod in stopping if pod.grace_s > self._limit_s]
        if cut_short:
            notes.append(f"raise `policies.pods.grace_limit_s` if {join_names(_names(cut_short))} may need longer")
        is_needed = any(_stops_in_outage(worker, self.pod_listing) for worker in self.inventory.workers)
        if is_needed and not _touched_workers(self.inventory):
            notes.append("your policy does not terminate pods on workers, so a pod that has moved may run twice")
        return "; ".join(notes)

    def _volumes(self, phase: Phase) -> Phase:
        warning = self._describe_writers() if phase.steps else None
        if not warning:
            return phase
        steps = tuple(_with_warning(step, warning) for step in phase.steps)
        note = f"{phase.note}. {warning}" if phase.note else warning
        return replace(phase, steps=steps, note=note)

    def _describe_writers(self) -> str:
        """List the pods that keep writing to their volumes while the operator restores those volumes."""
        hosts = (*self.inventory.hosts_to_stop, *self.inventory.workers)
        stopped = {pod.uid for pod in pods_stopped_in_outage(self.inventory, self.pod_listing)}
        if self.undone and not _stops_for_volumes(self.inventory):  # only the hosts know which pods are newer
            stopped = set()
        writers = []
        for host in hosts:
            if self._stops(host, host.units.runtime):
                continue
            with_volumes = [pod for pod in self.pod_listing.by_host.get(host.name, ()) if pod.volumes]
            writers += [f"{pod.namespace}/{pod.name} on {host.name}" for pod in with_volumes if pod.uid not in stopped]
        sentences = []
        if writers:
            sentences.append(f"{_KNOWN_WRITERS}: {join_names(sorted(writers), MAX_LISTED)}.")
        if writers and not _stops_for_volumes(self.inventory):
            sentences.append("A run that is planned with `policies.pods.stop_for_volumes: true` terminates them first.")
        silent = [host.name for host in (*hosts, *self.inventory.skipped) if host.name not in self.pod_listing.by_host]
        if silent:
            sentences.append(f"{_UNKNOWN_WRITERS} {join_names(silent)}.")
        return " ".join(sentences)


def writers_warning(volumes: Phase) -> str:
    """Return the end of the phase's note, which says what may write to the volumes while they are restored."""
    for opening in (_KNOWN_WRITERS, _UNKNOWN_WRITERS):
        if opening in volumes.note:
            return volumes.note[volumes.note.rindex(opening) :]
    return ""


def pods_stopped_in_outage(inventory: Inventory, pod_listing: PodListing) -> list[HostPod]:
    """Return the pods for which the control plane would wait, if the run started when the pods were listed."""
    workers = [worker for worker in _touched_workers(inventory) if _stops_in_outage(worker, pod_listing)]
    chosen = {*uids for uids in PodHints(pod_listing).chosen.values()}
    pods = [*pod_listing.newer_pods(host) for host in inventory.hosts_to_stop]
    for worker in workers:
        pods += [pod for pod in pod_listing.newer_pods(worker) if pod.is_stateful or pod.uid in chosen]
    if _stops_for_volumes(inventory):
        for host in (*inventory.hosts_to_stop, *workers):
            pods += [pod for pod in pod_listing.by_host.get(host.name, ()) if pod.volumes]
    return pods


def complete_parking(
    parking: Parking, inventory: Inventory, facts_by_host: Mapping[str, HostFacts], pod_listing: PodListing
) -> Parking:
    """Add the workers on which pods stop for the volumes phase, and what is known about when the pods were listed."""
    stopping = dict(parking.stopping)
    for worker in inventory.workers:
        if _has_writers_to_stop(inventory, pod_listing, worker):
            stopping.setdefault(worker.name, ())
    members = [facts_by_host[host.name].member for host in inventory.masters]
    with_quorum = [member for member in members if member.has_quorum]
    witnesses = with_quorum or members
    revisions = [member.revision for member in witnesses if member.revision]
    return replace(
        parking,
        stopping=stopping,
        revision=min(revisions, default=0),
        had_quorum=bool(with_quorum),
        attachments=parking.attachments if with_quorum else None,
        pods_by_host={host: uid_words(_running_uids(pods)) for host, pods in pod_listing.by_host.items()},
        sidecars=dict(pod_listing.sidecars),
    )


def _running_uids(pods: Iterable[HostPod]) -> list[str]:
    """Omit pods that are known only from logs. A deleted pod's logs remain for a while, and a restore restarts it."""
    return [pod.uid for pod in pods if pod.containers]


def _has_writers_to_stop(inventory: Inventory, pod_listing: PodListing, worker: Host) -> bool:
    if inventory.policies.volumes is Volumes.NONE:
        return False
    if worker.name not in pod_listing.by_host:
        return True
    pods = pod_listing.by_host[worker.name] if _stops_for_volumes(inventory) else pod_listing.newer_pods(worker)
    return any(pod.volumes for pod in pods)


def _stops_in_outage(worker: Host, pod_listing: PodListing) -> bool:
    return pod_listing.parking is None or worker.name in pod_listing.parking.stopping


def estimate_pod_wait_s(inventory: Inventory, pod_listing: PodListing) -> int:
    """Return how much longer the outage is if every pod uses its whole grace period. Stateless pods stop second."""
    limit_s = inventory.policies.pods.grace_limit_s
    pods = pods_stopped_in_outage(inventory, pod_listing)
    stateful_s = max((pod.grace_s for pod in pods if pod.is_stateful), default=0)
    stateless_s = max((pod.grace_s for pod in pods if not pod.is_stateful), default=0)
    return min(stateful_s, limit_s) + min(stateless_s, limit_s, STATELESS_LIMIT_S)


def stops_service(distro: Distro, host: Host, service: str) -> bool:
    """Return whether the service is down during the outage."""
    return host.role is not Role.WORKER and f"{service}.service" in managed_units(distro, host)


def kubelet_units(distro: Distro, host: Host) -> tuple[str, ...]:
    """Return kubelet's unit, after any unit that would start it again."""
    kubelet = f"{host.units.kubelet}.service"
    units = managed_units(distro, host)
    return units[: units.index(kubelet) + 1] if kubelet in units else (kubelet,)


def kubelet_login(host: Host, facts_by_host: Mapping[str, HostFacts]) -> dict[str, str]:
    """Return the script values with which a host lists its own pods. The kubeconfig is empty if it is unknown."""
    facts = facts_by_host.get(host.name)
    return {"node": host.node, "kubeconfig": facts.kubelet.kubeconfig if facts else ""}


def releases_after(plan: Plan, inventory: Inventory, *, stops_pods: bool) -> list[Step]:
    """Return the steps that start every kubelet which the run of ``plan`` may have held, regardless of the policy."""
    names = {step.host for step in plan.steps_named(StepName.API_KUBELET, StepName.WORKERS_RESTART)}
    limit_s = inventory.policies.pods.grace_limit_s if stops_pods else 0
    return [
        pod_step(
            StepName.API_KUBELET, host.name, "start kubelet, if the run has stopped it", {"drop_ins": DROP_INS}, limit_s
        )
        for host in (*inventory.hosts_to_stop, *inventory.workers, *inventory.skipped)
        if host.name in names
    ]


def with_kubelet_releases(phases: Sequence[Phase], releases: Iterable[Step]) -> tuple[Phase, ...]:
    """Add the steps to the last phase that starts services, or else to the claim phase. A host gets only one."""
    last = [phase for phase in phases if phase.name in (PhaseName.CLAIM, PhaseName.START, PhaseName.API)][-1]
    by_id = {step.id: step for step in (*releases, *last.pod_steps)}
    amended = replace(last, pod_steps=tuple(by_id.values()))
    return tuple(amended if phase is last else phase for phase in phases)


def pod_step(name: StepName, host: str, title: str, values: ScriptValues, limit_s: int) -> Step:
    given = {key: value for key, value in values.items() if value}
    if limit_s:
        given["limit_s"] = str(limit_s)
    action = Script(
        file=step_script(name),
        values=given,
        timeout_s=limit_s + timeouts.STOP_PODS_S,
        leaves_daemon=name in _STARTING_KUBELET or "units" in given,  # a hold has a watcher that lifts it
    )
    return Step(id=f"{name}/{host}", host=host, title=title, act=action, rerunnable=True)


def _touched_workers(inventory: Inventory) -> Sequence[Host]:
    return () if inventory.policies.workers.restart is Restart.NONE else inventory.workers


def _stops_for_volumes(inventory: Inventory) -> bool:
    return inventory.policies.pods.stop_for_volumes and inventory.policies.volumes is not Volumes.NONE


def _names(pods: Iterable[HostPod]) -> list[str]:
    return sorted({f"{pod.namespace}/{pod.name}" for pod in pods})


def _with_warning(step: Step, warning: str) -> Step:
    if not isinstance(step.act, Pause):
        return step
    pause = replace(step.act, question=f"{warning} {step.act.question}")
    return replace(step, act=pause)
