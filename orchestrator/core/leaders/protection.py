"""Decide what a restore does about each leader, and whether it may run."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.applications.writes import lacks_key, new_values
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.hosts.postgres import ServerRole
from orchestrator.core.leaders.evidence import LeaderEvidence, compare_leader
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, LeaderRecord, PostgresSystem
from orchestrator.core.leaders.table import SYSTEMS, find_leaders, read_record, record_objects
from orchestrator.core.leaders.wording import describe_leader, with_leaders
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import join_names
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import is_terminating, true_conditions
from orchestrator.kubernetes.parked_pods import has_ended

_Protected = tuple[Leader, Sequence[ProtectiveWrite]]


@dataclass(frozen=True, slots=True)
class LeaderPlanner:
    """Decides for each leader.

    A database whose objects can be edited gets these actions:

        its actual primary                              action     the restore
        is known, and the snapshot has its pod and PV   kept       runs
        is not shown by anything                        fenced     runs
        ... but the live record is the snapshot's       none       runs; the result calls it unconfirmed
        is disputed, or the snapshot lacks it           fenced     is refused until `--override leader-changed`

    `--no-protect` drops the fences, and a single instance never gets one: it has no replica that could be promoted.

    Attributes:
        parked: The Node of each parked pod. It is empty if the run deletes the pod.
    """

    snapshot: OutlineStore
    evidence: LeaderEvidence
    scope: CopyScope
    reverts_volumes: bool = False
    parked: Mapping[str, str] = field(default_factory=dict)
    left_nodes: Collection[str] = ()
    live: OutlineStore | None = None
    is_live_outdated: bool = False

    def add_to(self, forecast: ApplicationForecast) -> ApplicationForecast:
        failures = ForecastFailures()
        parked: dict[str, str] = {}
        if forecast.parking:
            parked |= {pod.name: pod.node for pod in forecast.parking.pods}
        if forecast.placement:
            parked |= dict.fromkeys(forecast.placement.written(WriteKind.REMOVE_POD), "")
        planner = replace(
            self,
            parked=parked,
            left_nodes=forecast.left_nodes,
            live=forecast.live,
            is_live_outdated=forecast.is_live_outdated,
        )
        decided = []
        writes: list[ProtectiveWrite] = []
        for found in find_leaders(self.snapshot, failures):
            leader = replace(found, obstacle="its objects cannot be read")  # this stays if the decision fails
            with failures.examining(found.subject):
                leader, own_writes = planner._for_database(found)._decide(found)
                writes += own_writes
                if planner._is_stranded(leader):
                    risk = "a replica that lacks the last writes may be promoted"
                    reason = f"the restored pod {leader.actual} cannot start"
                    failures.lines.append(f"cannot protect {leader.subject}, because {reason}; {risk}")
            decided.append(leader)
        applications = with_leaders(forecast.applications, decided)
        applications = replace(applications, unknown=(*applications.unknown, *failures.lines))
        errors = (*forecast.errors, *failures.errors.values())
        return replace(forecast, applications=applications, writes=(*writes, *forecast.writes), errors=errors)

    def _for_database(self, leader: Leader) -> LeaderPlanner:
        record = read_record(self.snapshot, leader) or LeaderRecord("")
        unready = [name for name in leader.instances if not self._was_ready(f"{leader.namespace}/{name}")]
        return replace(self, evidence=self.evidence.without_leftovers(leader, record, unready))

    def _was_ready(self, name: str) -> bool:
        pod = self.snapshot.get("Pod", name)
        return pod is not None and "Ready" in true_conditions(pod)

    def _decide(self, found: Leader) -> _Protected:
        """Rule out the leaders that need no edit or allow none. An ``obstacle`` says why a primary cannot be kept."""
        record = read_record(self.snapshot, found)
        leader = compare_leader(found, record, self.evidence)
        system = SYSTEMS[leader.system]
        if record and record.is_fenced:
            return replace(leader, action=LeaderAction.FENCED), ()
        if self.reverts_volumes:
            return replace(leader, action=LeaderAction.REVERTED), ()
        if not isinstance(system, PostgresSystem):
            return replace(leader, obstacle=f"that is not supported for {system.name}"), ()
        if record is None:
            return replace(leader, obstacle="its objects cannot be read"), ()
        if obstacle := self.evidence.site_change(leader, record):
            return replace(leader, state=LeaderState.CHANGED, obstacle=obstacle), ()
        if obstacle := self.evidence.identity_change(leader, record):
            if len(leader.instances) == 1:  # it has no replica to rewind
                return replace(leader, state=LeaderState.UNKNOWN, obstacle=obstacle), ()
            leader = replace(leader, state=LeaderState.CHANGED, obstacle=obstacle)
        if not any(f"{leader.namespace}/{name}" in self.snapshot.names("Pod") for name in leader.instances):
            return replace(leader, obstacle="it has no pods in the snapshot"), ()  # a fence could not be released
        if leader.obstacle is None:
            leader = self._with_obstacle(leader)
        return self._edit(system, leader, record)

    def _edit(self, system: PostgresSystem, leader: Leader, record: LeaderRecord) -> _Protected:
        """Return the protected leader if its writes are possible and allowed, or else the leader as it was found."""
        protected, writes = self._protect(system, leader, record)
        if lacks_key(writes, self.snapshot, None):
            return replace(leader, obstacle="its objects are encrypted at rest, and the key is missing"), ()
        if record.is_paused:
            return replace(leader, obstacle="it is paused in the snapshot"), ()
        try:
            new_values(writes, self.snapshot, None)
        except ObjectError:
            return replace(leader, obstacle="its objects cannot be read"), ()
        if not record.leader and self._has_same_records(leader):  # its election is stuck, with or without a restore
            return leader, ()
        if protected.action is LeaderAction.FENCED:
            return self._fence(leader, writes)
        if self.scope.corrections:
            return protected, writes
        return leader, ()

    def _fence(self, leader: Leader, writes: Sequence[ProtectiveWrite]) -> _Protected:
        if len(leader.instances) == 1:  # it has no replica that could be promoted
            return leader, ()
        if not leader.actual and self.evidence.is_disputed(leader):
            leader = replace(leader, is_disputed=True)
        elif leader.state is LeaderState.UNKNOWN and self._is_confirmed_by_record(leader):
            return leader, ()
        if self.scope.protections:
            return replace(leader, action=LeaderAction.FENCED), writes
        if leader.state is LeaderState.UNCHANGED:
            return replace(leader, state=LeaderState.UNKNOWN), ()  # it is gone, and its successor may lag
        return leader, ()

    def _live_record(self, leader: Leader) -> LeaderRecord | None:
        """Trust even a member without a quorum, as long as no host contradicts it."""
        return None if self.is_live_outdated else read_record(self.evidence.live, leader)

    def _is_confirmed_by_record(self, leader: Leader) -> bool:
        live = self._live_record(leader)
        return live is not None and live.leader == leader.restored and not self.evidence.contradicts(leader, live)

    def _has_same_records(self, leader: Leader) -> bool:
        live = self.evidence.live
        if live is None or self.is_live_outdated:
            return False
        if leader.actual and not self.evidence.is_current:  # the hosts show how the election has ended
            return False
        places = record_objects([leader])
        return all(live.plain_value(*place) == self.snapshot.plain_value(*place) for place in places)

    def _with_obstacle(self, leader: Leader) -> Leader:
        """Treat a leader that was rebuilt on another volume as changed, although it has the same name."""
        if len(leader.instances) == 1 and leader.state is LeaderState.UNCHANGED:
            return leader  # it has no replica to rewind, and the volumes have their own effects
        candidates = sorted(self.evidence.candidates_of(leader))
        if missing := [name for name in candidates if not self._is_in_snapshot(leader, name)]:
            obstacle = f"the snapshot lacks the pod or the PV of {join_names(missing)}"
            return replace(leader, state=LeaderState.CHANGED, obstacle=obstacle)
        return leader

    def _protect(self, system: PostgresSystem, leader: Leader, record: LeaderRecord) -> _Protected:
        """Return the writes that a database needs, whether or not the copy may have them."""
        live = self._live_record(leader) if leader.recorded == leader.actual else None
        # If the leader does not return, Patroni promotes the snapshot's synchronous standby, which may lag.
        may_fail_over = bool(record.synchronous) and not self._pods_named(leader, leader.actual)
        has_unknown_standby = may_fail_over and live is None
        if leader.obstacle or not leader.actual or has_unknown_standby:
            return replace(leader, action=LeaderAction.FENCED), list(system.fence(self.snapshot, leader))
        writes: list[ProtectiveWrite] = []
        synchronous = live.synchronous if live else None
        has_other_standby = may_fail_over and synchronous != record.synchronous
        if leader.state is not LeaderState.UNCHANGED or has_other_standby:
            actual = LeaderRecord(leader.actual, self.evidence.timeline_of(leader), synchronous=synchronous)
            leader = replace(leader, action=LeaderAction.KEPT)
            writes += system.keep(self.snapshot, leader, actual)
        if self._needs_delay(system, leader, record):
            must_restart = self._may_start_late(leader)
            leader = replace(leader, old_failover_delay_s=record.failover_delay_s, must_restart=must_restart)
            writes.append(system.delay_failover(leader))
        return leader, writes

    def _needs_delay(self, system: PostgresSystem, leader: Leader, record: LeaderRecord) -> bool:
        """Return whether a failover must wait, so that no replica is promoted before the primary's pod is ready."""
        is_delayed = (record.failover_delay_s or 0) >= FAILOVER_DELAY_S
        if is_delayed or len(leader.instances) <= 1:
            return False
        # Patroni's delay ends by itself, so it also covers a kept leader that is only slow to reach the API.
        costs_nothing = leader.action is LeaderAction.KEPT and record.failover_delay_s is None
        is_wanted = costs_nothing or self._may_start_late(leader)
        return is_wanted and self._can_start(system, leader)

    def _is_in_snapshot(self, leader: Leader, instance: str) -> bool:
        """Return whether the restored objects will start an instance on the volume that it has."""
        pod = self.snapshot.get("Pod", f"{leader.namespace}/{instance}")
        if pod is None or instance not in leader.instances:
            return instance == leader.restored  # its operator recreates the pod
        replacements = [other for other in self._pods_named(leader, instance) if other.uid != pod.metadata.uid]
        mounted = [*other.volumes for other in replacements]
        pvcs = {volume.inlined.persistentVolumeClaim.claimName for volume in pod.spec.volumes} - {""}
        volumes = [self.snapshot.get("PersistentVolume", name) for name in mounted]
        bound = {volume.spec.claimRef.name for volume in volumes if volume}
        return not mounted or pvcs <= bound

    def _is_stranded(self, leader: Leader) -> bool:
        system = SYSTEMS[leader.system]
        if not isinstance(system, PostgresSystem) or leader.action in (LeaderAction.FENCED, LeaderAction.REVERTED):
            return False
        if not leader.actual or len(leader.instances) == 1:
            return False
        return self._may_start_late(leader) and not self._can_start(system, leader)

    def _can_start(self, system: PostgresSystem, leader: Leader) -> bool:
        """Return whether the leader's pod can start during a delay, which otherwise only prolongs the outage."""
        name = f"{leader.namespace}/{leader.actual}"
        pod = self.snapshot.get("Pod", name)
        if name not in self.snapshot.names("Pod") or self.parked.get(name) == "":
            return system.recreates_pod_during_delay
        if pod is None:  # it is unreadable
            return True
        if self.parked.get(name, pod.spec.nodeName) in self.left_nodes:
            return False
        return system.recreates_pod_during_delay or not (is_terminating(pod) or has_ended(pod))

    def _may_start_late(self, leader: Leader) -> bool:
        """Return whether a replica may be ready before the leader, and be promoted without its last writes.

        the leader's pod                      may start late
        is on no host that has responded      if the leader has changed, or a newer pod is ready elsewhere
        was replaced, or is parked            yes
        was not ready in the snapshot         if the leader has changed
        is the snapshot's, and was ready      if its container or its server has stopped
        """
        name = f"{leader.namespace}/{leader.actual}"
        on_hosts = self._pods_named(leader, leader.actual)
        has_changed = leader.state is not LeaderState.UNCHANGED
        if not on_hosts:  # an unchanged leader on a dead host needs an ordinary failover
            return has_changed or self._has_ready_replacement(name)
        pod = self.snapshot.get("Pod", name)
        running = {other.uid for other in on_hosts if other.containers}
        is_replaced = bool(running) and (pod is None or pod.metadata.uid not in running)
        if is_replaced or name in self.parked:
            return True
        if not self._was_ready(name):  # the restore does not make an old defect worse
            return has_changed
        server = self.evidence.servers_of(leader).get(leader.actual or "")
        return not running or (server is not None and server.role is ServerRole.STOPPED_PRIMARY)

    def _has_ready_replacement(self, name: str) -> bool:
        """Return whether the live objects show that a newer pod runs, on a host that the run cannot query."""
        pod = self.snapshot.get("Pod", name)
        live = self.live.get("Pod", name) if self.live else None
        if pod is None or live is None:
            return False
        return live.metadata.uid != pod.metadata.uid and "Ready" in true_conditions(live)

    def _pods_named(self, leader: Leader, instance: str | None) -> list[HostPod]:
        return [pod for pod in self.evidence.pods.get(leader.subject, ()) if pod.name == instance]


def is_endangered(leader: Leader) -> bool:
    """Return whether a database's last writes are at stake, and only the operator can say where they are."""
    if leader.is_disputed:
        return True
    has_changed = leader.is_database and leader.state is LeaderState.CHANGED
    return has_changed and (leader.action is LeaderAction.NONE or leader.obstacle is not None)


def check_leaders(leaders: Sequence[Leader], *, is_rollback: bool = False, protects: bool = True) -> Iterator[Finding]:
    """Yield the blockers. A rollback is the way back, so a database that cannot even be fenced does not block it."""
    for leader in filter(is_endangered, leaders):
        is_fenced = leader.action is LeaderAction.FENCED
        if is_rollback and protects and not is_fenced:
            continue
        cure = "switch back first" if is_rollback else "use a later snapshot, or switch back first"
        outcome = "fences it" if is_fenced else "accepts the risk"
        remedy = f"{cure}; --override leader-changed {outcome}"
        yield block(Check.LEADER_CHANGED, "", f"{leader.subject} {describe_leader(leader)}", remedy, can_override=True)


def fenced_on_nodes(leaders: Sequence[Leader], snapshot: OutlineStore, nodes: Collection[str]) -> list[str]:
    """Return the databases that are fenced for lack of evidence, and that have an instance on one of these Nodes."""
    subjects = []
    for leader in leaders:
        if leader.action is not LeaderAction.FENCED or leader.obstacle:
            continue
        pods = [snapshot.get("Pod", f"{leader.namespace}/{name}") for name in leader.instances]
        if any(pod and pod.spec.nodeName in nodes for pod in pods):
            subjects.append(leader.subject)
    return subjects


def leaders_to_recheck(plan: Plan) -> list[Leader]:
    """Return the leaders for which a failover after the plan would make the plan unsafe."""
    if not plan.restores_snapshot:
        return []
    has_override = Check.LEADER_CHANGED in plan.overrides
    leaders = []
    for leader in plan.leaders:
        is_known = leader.recorded is not None or bool(leader.actual)
        # A fenced or reverted database does not depend on which instance leads now.
        depends_on_primary = leader.action in (LeaderAction.NONE, LeaderAction.KEPT)
        if not (leader.is_database and is_known and depends_on_primary):
            continue
        cannot_be_kept = leader.obstacle is not None or is_endangered(leader)
        if has_override and cannot_be_kept:  # the operator has accepted this database's risk
            continue
        leaders.append(leader)
    return leaders


def changed_since_plan(leaders: Sequence[Leader], live: OutlineStore) -> list[Leader]:
    changed = []
    for leader in leaders:
        record = read_record(live, leader)
        if record and _has_changed(leader, record):
            changed.append(leader)
    return changed


def _has_changed(leader: Leader, record: LeaderRecord) -> bool:
    if leader.is_standby not in (None, record.is_standby):
        return True
    if len(leader.instances) == 1:  # it may only have stopped
        return record.leader not in ("", leader.recorded, leader.actual)
    if leader.system_id and record.system_id not in ("", leader.system_id):
        return True
    return record.leader not in (leader.recorded, leader.actual)


def leaders_after_rollback(leaders: Sequence[Leader], evidence: LeaderEvidence) -> Iterator[Leader]:
    """Compare with the records from before the restore, which a rollback restores unchanged."""
    for leader in leaders:
        record = LeaderRecord(leader.recorded or "")
        compared = compare_leader(leader, record, evidence.without_leftovers(leader, record, unready=()))
        action = leader.action if leader.action is LeaderAction.REVERTED else LeaderAction.NONE
        yield replace(
            compared, action=action, obstacle=None, is_disputed=False, old_failover_delay_s=None, must_restart=False
        )
