"""Checks for `join`, which replaces one master's etcd member with a new member that copies the others' data.

The checks find out whether the other members can accept a new member, and whether the old member needs replacing. The
parameter ``aided`` is true if the distribution's agent replaces the member instead of this program.
"""

from collections.abc import Iterator, Mapping, Sequence

from orchestrator.core.checks.manual import REGROW_BY_RESTORE, RestoreMethod, check_manual_strategy
from orchestrator.core.checks.trust import WITH_KUBEADM
from orchestrator.core.checks.volume import WAL_BYTES, sum_by_filesystem
from orchestrator.core.hosts.etcdctl import etcdctl_advice
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, has_started
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, block, warn
from orchestrator.core.text import format_size, pluralize, printable
from orchestrator.etcd.legacy import has_learners

RESTORE_ONLY_CHECKS = frozenset((Check.QUORUM_HEALTHY, Check.LEFT_OUT, Check.UNKNOWN_MEMBER, Check.SPLIT_CLUSTER))
"""The checks that apply only to a restore. A join needs a healthy quorum."""
ETCD_BINARY_BYTES = 64 << 20
"""Disk space to reserve for the etcd binary, whose size is 24 MB in version 3.5.1."""


def healthy_peers(membership: Membership, host: str) -> dict[str, HostFacts]:
    """Return the other masters in the cluster's quorum, which can add the member of ``host``."""
    side = membership.working_side(without=host)
    if side is None:
        return {}
    return {name: facts for name, facts in side.serving.items() if name != host}


def check_join(membership: Membership, host: str, *, aided: bool) -> tuple[Finding, ...]:
    """Check whether the member on ``host`` can be replaced, once `split.guard_join` has accepted the cluster.

    Block if the other healthy members are not a quorum of the cluster, or if this member is itself healthy.
    """
    facts = membership.facts[host]
    peers = list(healthy_peers(membership, host).values())
    if not peers:
        return (block(Check.QUORUM_MISSING, "", "no other member responds with a quorum", ""),)
    if not any(peer.member.revision for peer in peers):  # the new member must catch up to this revision
        return (block(Check.QUORUM_MISSING, "", "no other member reported its revision in time", "try again"),)
    live = peers[0].member.live
    assert live is not None
    if conflicting := _conflicting_member(facts, peers, live):
        what = f"it has the name or the peer URL of {printable(conflicting)}, which the join would remove"
        return (block(Check.MEMBERS, host, what, "give it its own name and peer URL in its manifest or unit"),)
    voters = _voters_without(facts, live)
    is_serving = any({host, peers[0].host} <= side.serving.keys() for side in membership.sides)
    voters += is_serving and not facts.member.is_learner  # it is stopped before it is removed
    if 2 * len(peers) <= voters:
        what = f"{len(peers)} of {pluralize(voters, 'member')} healthy without it, which is not a quorum"
        return (block(Check.QUORUM_MISSING, "", what, ""),)
    if peers[0].host in membership.on_loopback and peers[0].member.config:
        member_id = live.ids.get(membership.keys[peers[0].host], "ID")
        update = etcdctl_advice(peers, "member", "update", member_id, f"--peer-urls={peers[0].member.config.peer_urls}")
        what = "etcd lists it with a loopback peer URL, which a new member cannot reach"
        return (block(Check.MEMBERS, peers[0].host, what, update),)
    obstacles = (*_check_admission(live, peers, aided=aided), *_check_other_members(facts, peers, aided=aided))
    if is_serving:
        what = f"its member is healthy: it responds at revision {facts.member.revision} and has a quorum"
        return (block(Check.MEMBER_HEALTHY, host, what, "specify the failed member", can_override=True), *obstacles)
    return obstacles


def block_wrong_certificate(finding: Finding, facts: HostFacts, overrides: frozenset[str]) -> Finding:
    """Turn that warning about the joining master into a blocker: it would fail after its member is removed."""
    host = facts.host
    if (finding.name, finding.host) != (Check.CERTIFICATE_NAMES, host):
        return finding
    remedy = finding.remedy + WITH_KUBEADM if "kubeadm" in facts.renewal else finding.remedy
    return apply_overrides(block(Check.CERTIFICATE_NAMES, host, finding.what, remedy, can_override=True), overrides)


def _conflicting_member(facts: HostFacts, peers: Sequence[HostFacts], live: LiveMember) -> str:
    """Return the name of another member that has the name or peer URL of the joining one, or an empty string.

    Normally the only match in the member list is the failed member itself. A match is taken for another member if it is
    healthy, or if there are several matches.
    """
    own = _member_identifiers(facts)
    healthy = {*_member_identifiers(peer) for peer in peers}
    matches = [(key, *urls) for key, urls in live.members.items() if has_started(key, urls) and own & {key, *urls}]
    matches.sort(key=lambda names: names[0] in own)  # sort the failed member last, so that the error names the other
    return next((names[0] for names in matches if len(matches) > 1 or healthy.intersection(names)), "")


def _check_other_members(facts: HostFacts, healthy: Sequence[HostFacts], *, aided: bool) -> Iterator[Finding]:
    """Block for each other member that would make etcd refuse to add the failed member again after its removal.

    etcd adds a member only while it is connected to every voter (etcd 3.5, server/etcdserver/server.go, mayAddMember).
    etcd also allows only one learner, and the new member joins as a learner unless ``aided`` is set.
    """
    live = healthy[0].member.live
    own = _member_identifiers(facts)
    assert live is not None
    if not aided and any(key in own and not has_started(key, urls) for key, urls in live.members.items()):
        return  # the member has already been added
    accounted_for = own.union(*map(_member_identifiers, healthy))
    for key, urls in live.members.items():
        if not accounted_for.isdisjoint((key, *urls)) or (aided and key in live.learners):
            continue
        problem = "is a learner, and etcd allows only one" if key in live.learners else "is not known to be healthy"
        what = f"the member {printable(key)} {problem}: etcd would not add the member of {facts.host}"
        fallback = REGROW_BY_RESTORE
        if not aided:
            removal = etcdctl_advice(healthy, "member", "remove", live.ids.get(key, "ID"))
            fallback = f"remove it, and let it join afterwards; {removal}"
        remedy = f"if it runs, and only its host is unreachable: --override join-refused; else repair it, or {fallback}"
        yield block(Check.JOIN_REFUSED, "", what, remedy, can_override=True)


def _member_identifiers(facts: HostFacts) -> set[str]:
    """Return the name and the peer URL of a master's member. The cluster lists a member under one of the two."""
    return {facts.member.config.member, facts.member.config.peer_url} if facts.member.config else set()


def _check_admission(other: LiveMember, peers: Sequence[HostFacts], *, aided: bool) -> Iterator[Finding]:
    if other.requires_user and not aided:
        what = "etcd's authentication is enabled: only its user root may remove and add members"
        disable = etcdctl_advice(peers, "auth", "disable")
        yield block(Check.ETCD_AUTH, "", what, f"disable it until the member has joined; {disable}")


def agent_can_join(membership: Membership, host: str) -> bool:
    """Return whether an agent, which acts inside etcd's pod and on its manifest, could replace this member."""
    facts = membership.facts[host]
    if facts.markers.hold:  # the pod cannot start
        return False
    others = (peer.member.live for peer in healthy_peers(membership, host).values())
    return not any(live and _initial_cluster_differs(facts, live) for live in others)


def check_join_past_agent(membership: Membership, host: str) -> Iterator[Finding]:
    """Report that this program adds the member although the distribution has an agent, or block if that is unsafe."""
    peers = list(healthy_peers(membership, host).values())
    facts = membership.facts[host]
    etcd = facts.member.config
    if etcd is None or not peers:
        return  # other checks report both cases
    reason = (
        "a run keeps its services stopped" if facts.markers.hold else "its manifest lists other members than etcd has"
    )
    what = f"the agent cannot add it, because {reason}"
    peer_paths = {peer.member.config.member_path for peer in peers if peer.member.config}
    if len(peers) == 1 and not has_learners(peers[0].member.version):
        what += "; and before etcd 3.4, a second member that fails to join breaks the quorum"
        yield block(Check.AGENT_JOINS, host, what, REGROW_BY_RESTORE)
    elif etcd.seeks_member and not facts.volume.members_on_disk and peer_paths != {etcd.member_path}:
        what += f"; and it is unknown where in {etcd.data} its etcd expects the data"
        yield block(Check.AGENT_JOINS, host, what, "let etcd's pod start there once, and run `join` again")
    else:
        yield warn(Check.AGENT_JOINS, host, what, "this run will stop the agent there, and add the member itself")
        yield from check_manual_strategy(
            membership.inventory, membership.facts, RestoreMethod("manual", brings_tool=True)
        )


def _initial_cluster_differs(facts: HostFacts, live: LiveMember) -> bool:
    """Return whether the initial cluster in the member's manifest differs from the running cluster.

    etcd refuses to start such a member (etcd 3.5, server/etcdserver/api/membership/cluster.go,
    ValidateClusterAndAssignIDs), and by that time the member has already been added as a voter.
    """
    etcd = facts.member.config
    listed = set(etcd.initial_cluster.values()) if etcd else set()
    own_urls = etcd.peer_urls.split(",") if etcd else [""]
    return {*urls for urls in live.members.values()}.union(own_urls) != listed


def _voters_without(facts: HostFacts, live: LiveMember) -> int:
    """Count the voting members other than the joining member, which `join` removes before adding it again."""
    own = _member_identifiers(facts)
    return sum(name not in live.learners and own.isdisjoint((name, *urls)) for name, urls in live.members.items())


def check_join_disk_space(host: Host, facts_by_host: Mapping[str, HostFacts], *, aided: bool) -> Iterator[Finding]:
    """Block if the joining master lacks disk space for a copy of the database and for the WAL.

    Without enough space, the join would fail after the member has been stopped and removed from the cluster.

    The size of the largest database counts, because any member may be the leader that sends its copy. The old data
    still takes up space, because it is only moved aside, unless ``aided`` is set and the agent deletes it. If the etcd
    binary must be copied out of an image, the copy needs space in this program's state directory.
    """
    facts = facts_by_host[host.name]
    etcd = facts.member.config
    data_disk = facts.volume.data_disk or facts.volume.parent_disk
    if etcd is None or data_disk is None:
        return
    others = (other for name, other in facts_by_host.items() if name != host.name and other.member.has_quorum)
    copied = max((other.volume.database_bytes or other.volume.data_bytes for other in others), default=0)
    requirements = [
        (data_disk, etcd.data, copied, "a copy of the others' database"),
        (facts.volume.wal_disk or data_disk, etcd.wal_dir or etcd.data, WAL_BYTES, "its WAL"),
    ]
    if facts.machine.state_disk and not aided and not etcd.program:
        requirements.append(
            (facts.machine.state_disk, host.paths.state, ETCD_BINARY_BYTES, "the etcd binary from its image")
        )
    freed_bytes = facts.volume.database_bytes if aided else 0
    for disk, path, needed in sum_by_filesystem(requirement[:3] for requirement in requirements):
        free = disk.free_bytes + (freed_bytes if disk.device == data_disk.device else 0)
        if free < needed:
            parts = [
                f"{purpose} ({format_size(size_bytes)})"
                for other, _, size_bytes, purpose in requirements
                if other.device == disk.device
            ]
            note = "" if aided else "; its current data will be moved aside, not deleted"
            yield block(
                Check.DISK,
                host.name,
                f"the disk under {path} has {format_size(free)} free; "
                f"{format_size(needed)} are needed for {', '.join(parts)}{note}",
                "free some space there",
            )
