"""Decide what a restore does about each leader, and whether it may run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.writes import edits_encrypted_value
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.leaders.evidence import LeaderEvidence, compare_leader
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, LeaderRecord, PostgresSystem
from orchestrator.core.leaders.table import SYSTEMS, read_record
from orchestrator.core.leaders.wording import describe_leader, is_preventable, with_leaders
from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.text import MAX_LISTED
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import true_conditions

_Protected = tuple[Leader, Sequence[ProtectiveWrite]]


@dataclass(frozen=True, slots=True)
class LeaderPlanner:
    snapshot: OutlineStore
    evidence: LeaderEvidence
    protects: bool
    reverts_volumes: bool = False

    def add_to(self, forecast: ApplicationForecast, leaders: Sequence[Leader]) -> ApplicationForecast:
        decided = []
        writes: list[ProtectiveWrite] = []
        for found in leaders:
            leader, own_writes = self._decide(found)
            decided.append(leader)
            writes += own_writes
        applications = with_leaders(forecast.applications, decided)
        if any(map(is_preventable, decided)):
            applications = applications.model_copy(update={"needs_protection": True})
        return replace(forecast, applications=applications, writes=(*writes, *forecast.writes))

    def _decide(self, found: Leader) -> _Protected:
        record = read_record(self.snapshot, found)
        leader = compare_leader(found, record, self.evidence)
        system = SYSTEMS[leader.system]
        if record and record.is_fenced:
            return _with(leader, action=LeaderAction.FENCED), ()
        if self.reverts_volumes:
            return _with(leader, action=LeaderAction.REVERTED), ()
        if not isinstance(system, PostgresSystem):
            return _with(leader, obstacle=f"it does not support {system.name}"), ()
        if record is None or not leader.instances:
            return _with(leader, obstacle="the snapshot does not show its instances"), ()
        protected, writes = self._protect(system, leader, record)
        if edits_encrypted_value(writes, self.snapshot, None):
            return _with(leader, obstacle="its objects are encrypted at rest"), ()
        if not self.protects:
            return _with(leader, obstacle=protected.obstacle), ()
        return protected, writes

    def _protect(self, system: PostgresSystem, leader: Leader, record: LeaderRecord) -> _Protected:
        writes: list[ProtectiveWrite] = []
        if leader.state is not LeaderState.UNCHANGED:
            if leader.actual and not self._is_in_snapshot(leader):
                leader = _with(leader, obstacle=f"the snapshot lacks the pod or the PV of {leader.actual}")
            if leader.obstacle or not leader.actual:
                return _with(leader, action=LeaderAction.FENCED), list(system.fence(self.snapshot, leader))
            leader = _with(leader, action=LeaderAction.KEPT)
            writes += system.keep(self.snapshot, leader, self.evidence.timeline_of(leader))
        is_delayed = (record.failover_delay_s or 0) >= FAILOVER_DELAY_S
        if len(leader.instances) > 1 and not is_delayed and self._will_look_failed(leader):
            leader = _with(leader, old_failover_delay_s=record.failover_delay_s)
            writes.append(system.delay_failover(leader))
        return leader, writes

    def _is_in_snapshot(self, leader: Leader) -> bool:
        """Return whether the restored objects will start the actual leader on the volume that it has."""
        pod = self.snapshot.get("Pod", f"{leader.namespace}/{leader.actual}")
        if pod is None or leader.actual not in leader.instances:
            return False
        replacements = [other for other in self._pods_of_actual(leader) if other.uid != pod.metadata.uid]
        mounted = [name for other in replacements for name in other.volumes]
        claims = {volume.inlined.persistentVolumeClaim.claimName for volume in pod.spec.volumes} - {""}
        volumes = [self.snapshot.get("PersistentVolume", name) for name in mounted]
        bound = {volume.spec.claimRef.name for volume in volumes if volume}
        return not mounted or claims <= bound

    def _will_look_failed(self, leader: Leader) -> bool:
        """Return whether the leader's host responds, but its restored pod is yet to become ready.

        A replica that starts sooner would be promoted without the leader's last writes.
        """
        on_hosts = self._pods_of_actual(leader)
        pod = self.snapshot.get("Pod", f"{leader.namespace}/{leader.actual}")
        if not on_hosts:
            return False
        if pod is None or "Ready" not in true_conditions(pod):
            return True
        return not any(other.uid == pod.metadata.uid and other.containers for other in on_hosts)

    def _pods_of_actual(self, leader: Leader) -> list[HostPod]:
        return [pod for pod in self.evidence.pods.get(leader.subject, ()) if pod.name == leader.actual]


def _with(leader: Leader, **changes: object) -> Leader:
    return leader.model_copy(update=changes)


def endangered(leaders: Sequence[Leader]) -> list[Leader]:
    """Return the leaders that have changed, and whose last writes nothing protects."""
    changed = [leader for leader in leaders if leader.state is LeaderState.CHANGED]
    return [leader for leader in changed if leader.action is LeaderAction.NONE or leader.obstacle]


def check_leaders(leaders: Sequence[Leader]) -> Iterator[Finding]:
    at_risk = sorted(endangered(leaders), key=is_preventable)
    for leader in at_risk[:MAX_LISTED]:
        remedy = "use a later snapshot, or switch back first; --override leader-changed accepts the risk"
        if is_preventable(leader):
            remedy = "--protect prevents that"
        yield block(Check.LEADER_CHANGED, "", f"{leader.subject} {describe_leader(leader)}", remedy, can_override=True)


def leaders_to_recheck(plan: Plan) -> list[Leader]:
    """Return the leaders for which a failover after the plan would make the plan unsafe."""
    if plan.kind is not PlanKind.RESTORE or not plan.had_quorum:
        return []
    leaders = [leader for leader in plan.leaders if leader.recorded is not None]
    leaders = [leader for leader in leaders if leader.action in (LeaderAction.NONE, LeaderAction.KEPT)]
    if Check.LEADER_CHANGED in plan.overrides:
        return [leader for leader in leaders if plan.protection and not leader.obstacle]
    return leaders


def changed_since_plan(leaders: Sequence[Leader], live: OutlineStore) -> list[Leader]:
    records = [(leader, read_record(live, leader)) for leader in leaders]
    return [leader for leader, record in records if record is None or record.leader != leader.recorded]


def leaders_after_rollback(leaders: Sequence[Leader], evidence: LeaderEvidence) -> Iterator[Leader]:
    """Compare with the records from before the restore, which a rollback puts in place as they are."""
    for leader in leaders:
        compared = compare_leader(leader, LeaderRecord(leader.recorded or ""), evidence)
        action = leader.action if leader.action is LeaderAction.REVERTED else LeaderAction.NONE
        yield _with(compared, action=action, obstacle=None, old_failover_delay_s=None)
