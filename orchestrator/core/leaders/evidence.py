"""Find the actual leader from the live objects and from the servers that the hosts run.

The live objects can be outdated: a member without a quorum may lag, and an earlier restore has reverted them.
PostgreSQL's timelines reveal that, because every promotion starts a higher timeline, which the replicas follow.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.hosts.postgres import PostgresServer, ServerRole
from orchestrator.core.leaders.system import LeaderRecord
from orchestrator.core.leaders.table import read_record
from orchestrator.core.model.leaders import Leader, LeaderState
from orchestrator.kubernetes.outline_store import OutlineStore

_INSTANCE_SUFFIX = re.compile(r"-[bcdfghjklmnpqrstvwxz2456789]{4}-0$|-[0-9]+$")
"""A number, or the random part and the ordinal if each instance has a StatefulSet of its own."""
_FORMER_PRIMARY = (ServerRole.STOPPED_PRIMARY, ServerRole.DEMOTED)
_LEADING = (ServerRole.PRIMARY, ServerRole.SOURCE, ServerRole.DEMOTED)
_STOPPED = (ServerRole.STOPPED_PRIMARY, ServerRole.DETACHED)
_IGNORED = PostgresServer(ServerRole.DETACHED, timeline=0)
_Servers = Mapping[str, PostgresServer | None]
"""A database's servers by instance. None means that no host shows its server or its volume."""


@dataclass(frozen=True, slots=True)
class LeaderEvidence:
    """What is known apart from the data that the run restores.

    Attributes:
        is_current: Whether ``live`` certainly has the last writes of the cluster.
        pods: The pods on the hosts, by ``Leader.subject``.
        servers: By the pod's UID.
    """

    live: OutlineStore | None = None
    is_current: bool = False
    pods: Mapping[str, Sequence[HostPod]] = field(default_factory=dict)
    servers: Mapping[str, PostgresServer] = field(default_factory=dict)

    def servers_of(self, leader: Leader) -> _Servers:
        pods = self.pods.get(leader.subject, ())
        names = [*leader.instances, *(pod.name for pod in pods)]
        shown = [pod for pod in pods if pod.uid in self.servers]
        shown.sort(key=lambda pod: self.servers[pod.uid].role not in _STOPPED)  # an old namesake may keep its mount
        running = {pod.name: self.servers[pod.uid] for pod in shown}
        return {name: running.get(name) for name in names}

    def without_leftovers(self, leader: Leader, restored: LeaderRecord, unready: Collection[str]) -> LeaderEvidence:
        """Discount the volumes of broken members. The ``unready`` instances were already broken in the snapshot."""
        live = read_record(self.live, leader)
        seen = {name: server for name, server in self.servers_of(leader).items() if server}
        members = _Members(seen, live or restored, self.is_current and live is not None, unready)
        pods = [pod for pod in self.pods.get(leader.subject, ()) if pod.uid in self.servers]
        return replace(self, servers={pod.uid: members.weigh(pod.name) for pod in pods})

    def shows_promotion(self, leader: Leader) -> bool:
        """Return whether a database that was a standby has begun to accept writes."""
        live = read_record(self.live, leader)
        if live and not live.is_standby:
            return True
        return any(server and server.is_primary for server in self.servers_of(leader).values())

    def identity_change(self, leader: Leader, restored: LeaderRecord) -> str | None:
        """Return why the database is not the one in the snapshot any more, whatever its primary is called."""
        live = read_record(self.live, leader) or restored
        servers = self.servers_of(leader)
        on_hosts = {server.system_id for server in servers.values() if server}
        primary = servers.get(leader.actual or "")
        if primary and primary.system_id:
            on_hosts = {primary.system_id}
        system_ids = (on_hosts - {""}) or ({live.system_id} - {""})
        if restored.system_id and system_ids and restored.system_id not in system_ids:
            return "it was recreated or upgraded, and has another system identifier"
        for name, value in restored.identity.items():
            if value and live.identity[name] and live.identity[name] != value:
                return f"it was recreated or upgraded, and has another {name}"
        return None

    def site_change(self, leader: Leader, restored: LeaderRecord) -> str | None:
        live = read_record(self.live, leader) or restored
        if restored.is_standby and self.shows_promotion(leader):
            return "it is a standby cluster in the snapshot"
        if live.is_standby and not restored.is_standby:
            return "it has become the standby of another cluster"
        return None

    def candidates_of(self, leader: Leader) -> set[str]:
        """Return the instances that may have the newest data, as far as anything shows them."""
        if leader.actual:
            return {leader.actual}
        timeline = self.timeline_of(leader)
        names = {name for name, server in self.servers_of(leader).items() if server and server.timeline == timeline}
        return names | {leader.recorded} if leader.recorded else names

    def is_disputed(self, leader: Leader) -> bool:
        """Return whether the evidence names a leader, although `compare_leader` has found none."""
        roles = [server.role for server in self.servers_of(leader).values() if server]
        if ServerRole.PRIMARY in roles or sum(role in _FORMER_PRIMARY for role in roles) > 1:
            return True
        live = read_record(self.live, leader)
        return self.is_current and live is not None and bool(live.leader)

    def contradicts(self, leader: Leader, record: LeaderRecord) -> bool:
        """Return whether a host shows that the record's leader has lost its role."""
        servers = self.servers_of(leader)
        own = servers.get(record.leader)
        if own and own.role is ServerRole.REPLICA:
            return True
        return not _is_credible(record, servers)

    def timeline_of(self, leader: Leader) -> int:
        live = read_record(self.live, leader)
        return max(_highest_timeline(self.servers_of(leader)), live.timeline if live else 0)


@dataclass(frozen=True, slots=True)
class _Members:
    """A member that never starts may keep a higher timeline from a failed promotion, or from another database."""

    servers: Mapping[str, PostgresServer]
    record: LeaderRecord
    is_current: bool
    unready: Collection[str]

    def weigh(self, name: str) -> PostgresServer:
        """Return an instance's server as it counts for finding the leader. The first row that fits decides.

        the instance                                                       counts
        is the record's leader                                             fully
        has the volume of another database                                 not at all
        runs                                                               fully
        is stopped, and current objects agree with a running leader        not at all
        is stopped, on a timeline that the record or a replica knows       fully
        ... on another one; it was broken before, and the database works   not at all
        ... on another one, and something speaks against it                only with its timeline
        ... on another one                                                 fully
        """
        server = self.servers[name]
        if name == self.record.leader:
            return server
        primaries = {key: other for key, other in self.servers.items() if other.role in _LEADING}
        if self.is_current and self.record.leader in primaries:
            primaries = {self.record.leader: primaries[self.record.leader]}
        if self._is_foreign(server, primaries.values()):
            return _IGNORED
        if server.role not in _STOPPED:
            return server
        if self.is_current and (self.record.leader in primaries or self.record.is_standby):
            return _IGNORED
        followed = {other.timeline for other in self.servers.values() if other.role is ServerRole.REPLICA}
        if server.timeline in followed or server.timeline <= self.record.timeline:
            return server
        has_working_primary = any(primary.timeline in followed for primary in primaries.values())
        if has_working_primary and name in self.unready:
            return _IGNORED
        # A failover away from an isolated primary looks the same. So the timeline counts, but elects nobody.
        is_disputed = bool(primaries) or self.is_current or name in self.unready
        if is_disputed and not self.record.is_standby:
            return replace(server, role=ServerRole.DETACHED)
        return server

    def _is_foreign(self, server: PostgresServer, primaries: Collection[PostgresServer]) -> bool:
        own_ids = {primary.system_id for primary in primaries} - {""}
        # If every volume has another identifier than an old record, the database was recreated.
        is_confirmed = any(other.system_id == self.record.system_id for other in self.servers.values())
        if not own_ids and (self.is_current or is_confirmed):
            own_ids = {self.record.system_id} - {""}
        return bool(own_ids) and server.system_id not in ("", *own_ids)


def instance_pods(
    leaders: Sequence[Leader], host_pods: Mapping[str, Sequence[HostPod]], stored_pods: Collection[str]
) -> dict[str, list[HostPod]]:
    """Return each database's pods. An instance that was added after the snapshot differs only in its suffix."""
    leaders_by_stem: dict[tuple[str, str], set[Leader]] = defaultdict(set)
    for leader in leaders:
        for instance in leader.instances:
            leaders_by_stem[leader.namespace, instance_stem(instance)].add(leader)
    found = defaultdict(list)
    for pods in host_pods.values():
        for pod in pods:
            for leader in leaders_by_stem.get((pod.namespace, instance_stem(pod.name)), ()):
                if pod.name in leader.instances or f"{pod.namespace}/{pod.name}" not in stored_pods:
                    found[leader.subject].append(pod)
    return found


def instance_stem(name: str) -> str:
    return _INSTANCE_SUFFIX.sub("", name)


def compare_leader(leader: Leader, restored: LeaderRecord | None, evidence: LeaderEvidence) -> Leader:
    """Return the leader with its state. ``restored`` is the record that the run restores."""
    restored = restored or LeaderRecord("")
    live = read_record(evidence.live, leader)
    servers = evidence.servers_of(leader)
    actual: str | None
    named = {restored.leader, live.leader if live else "", *servers} - {""}
    if len(leader.instances) == len(named) == 1:  # a stopped Patroni has released its lock
        actual = leader.instances[0]
        restored = replace(restored, leader=actual)
    elif restored.is_standby and not evidence.shows_promotion(leader):  # its timelines are those of its source
        actual = restored.leader
    elif live and evidence.is_current and _is_credible(live, servers):
        actual = live.leader
    else:
        actual = _leader_on_hosts(live or restored, servers, restored.timeline)
    newest = live or restored
    return replace(
        leader,
        state=_state(restored, live, actual, evidence.timeline_of(leader)),
        restored=restored.leader or None,
        recorded=live.leader if live else None,
        actual=actual,
        is_standby=newest.is_standby,
        system_id=newest.system_id or None,
    )


def _state(restored: LeaderRecord, live: LeaderRecord | None, actual: str | None, timeline: int) -> LeaderState:
    if not restored.leader:  # the snapshot was taken during an election
        return LeaderState.UNKNOWN
    if actual:
        return LeaderState.UNCHANGED if actual == restored.leader else LeaderState.CHANGED
    # The new leader is unknown, but a higher timeline or another name in the live record still shows a failover.
    is_promoted = 0 < restored.timeline < timeline
    has_other_name = live is not None and live.leader not in ("", restored.leader)
    return LeaderState.CHANGED if is_promoted or has_other_name else LeaderState.UNKNOWN


def _is_credible(live: LeaderRecord, servers: _Servers) -> bool:
    """Return whether the record names a leader, and no other instance was promoted after it, or beside it."""
    own = servers.get(live.leader)
    timeline = max(live.timeline, own.timeline if own else 0)  # the record's timeline lags a promotion
    others = [server for name, server in servers.items() if server and name != live.leader]
    for other in others:
        if other.timeline > timeline or (other.timeline == timeline and other.role is ServerRole.PRIMARY):
            return False
    return bool(live.leader)


def _leader_on_hosts(record: LeaderRecord, servers: _Servers, snapshot_timeline: int) -> str | None:
    """Find the leader without current objects. Only an instance on the newest timeline can have the last writes.

    on that timeline                                    the leader is
    one server leads                                    that one
    one former primary, and none can be hidden          that one
    several of either                                   unknown
    neither, and every other instance is still behind   the record's, unless it has become a replica
    """
    timeline = max(_highest_timeline(servers), record.timeline)
    newest = {name: server for name, server in servers.items() if server and server.timeline == timeline}
    for role in (ServerRole.PRIMARY, ServerRole.SOURCE):
        if names := [name for name, server in newest.items() if server.role is role]:
            return names[0] if len(names) == 1 else None
    former = [name for name, server in newest.items() if server.role in _FORMER_PRIMARY]
    # A former primary looks the same after a failover to an instance that no host shows. So it must be the newest
    # promotion that anything records.
    is_latest = 0 < snapshot_timeline < timeline and (timeline > record.timeline or former == [record.leader])
    if former and (is_latest or all(servers.values())):
        return former[0] if len(former) == 1 else None
    if record.leader not in servers:
        return None
    own = servers[record.leader]
    if own and own.role is ServerRole.REPLICA:
        return None
    # If every other instance is still a standby on the record's timeline, none of them has been promoted.
    others = [server for name, server in servers.items() if name != record.leader]
    if all(server and server.timeline <= record.timeline for server in others):
        return record.leader
    return None


def _highest_timeline(servers: _Servers) -> int:
    return max((server.timeline for server in servers.values() if server), default=0)
