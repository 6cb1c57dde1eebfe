"""Checks before a member joins: can the others carry it, and does it need to join."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from orchestrator.core.checks.health import split_cluster
from orchestrator.core.checks.volume import WAL_BYTES, by_disk
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, has_started
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.text import format_size, pluralize, printable

_RESTORE = "restore a snapshot on all masters"
_ON_ALL = "take a backup, and restore it on all masters: the new ones need only empty disks"
PROGRAM_BYTES = 64 << 20
"""Space for etcd's own program; that of 3.5.1 has 24 MB."""


def carriers(views: Mapping[str, HostFacts], host: str) -> tuple[str, ...]:
    """The masters that have a quorum without ``host``, by name: they take it in."""
    return tuple(name for name, view in views.items() if name != host and view.member.has_quorum)


def check_join(views: Mapping[str, HostFacts], host: str, *, aided: bool) -> tuple[Finding, ...]:
    """Findings for the member of one master. Blocks if the members without it are not a quorum of those that the
    cluster lists, or if this member is healthy."""
    others = [live for name in carriers(views, host) if (live := views[name].member.live)]
    if len({live.cluster_id for live in others}) > 1:
        return (block("quorum-missing", "", "the other masters belong to different clusters", _RESTORE),)
    if not others:
        return (block("quorum-missing", "", "no other member answers with a quorum", _RESTORE),)
    if split := next(split_cluster({name: it for name, it in views.items() if name != host}), None):
        return (block("quorum-missing", "", split.what, _RESTORE),)
    if not any(live.revision for live in others):  # the new member must reach it
        return (block("quorum-missing", "", "no other member has told its revision in time", "try again"),)
    if mistaken := _mistaken_for(views, host, others[0]):
        what = f"it has the name or the peer URL of {printable(mistaken)}, which the join would remove"
        return (block("members", host, what, "give it its own name and peer URL in its manifest or unit"),)
    voters = _voters_without(views[host], others[0])
    if 2 * len(others) <= voters:
        what = f"{len(others)} of {pluralize(voters, 'member')} healthy without it, which is not a quorum"
        return (block("quorum-missing", "", what, _RESTORE),)
    in_the_way = tuple(_in_the_way(views, host, aided=aided))
    own = views[host].member
    if own.live and own.has_quorum and own.live.cluster_id == others[0].cluster_id:
        what = f"its member is healthy: it answers at revision {own.revision} and has a quorum"
        return (block("member-healthy", host, what, "name the failed member", can_override=True), *in_the_way)
    return (*_refusals(host, views[host], others[0], aided=aided), *in_the_way)


def _mistaken_for(views: Mapping[str, HostFacts], host: str, live: LiveMember) -> str:
    """Another member that has this master's name or peer URL: a healthy one, or a second one. Empty if none has."""
    own, healthy = _names(views[host]), {name for it in carriers(views, host) for name in _names(views[it])}
    meant = [(key, *urls) for key, urls in live.members.items() if has_started(key, urls) and own & {key, *urls}]
    meant.sort(key=lambda names: names[0] in own)  # the failed member last: the error names the other one
    return next((names[0] for names in meant if len(meant) > 1 or healthy.intersection(names)), "")


def _in_the_way(views: Mapping[str, HostFacts], host: str, *, aided: bool) -> Iterator[Finding]:
    """Blocks for each listed member with which etcd would remove the failed one, and then refuse to add it.

    etcd adds a member only while it is connected to every voter (etcd 3.5, server/etcdserver/server.go, mayAddMember),
    and allows one learner. Without an agent a member joins as a learner.
    """
    well = [views[name] for name in carriers(views, host)]
    live, own = well[0].member.live, _names(views[host])
    assert live is not None
    if not aided and any(key in own and not has_started(key, urls) for key, urls in live.members.items()):
        return  # it is added already
    known = own.union(*map(_names, well))
    for key, urls in live.members.items():
        if not known.isdisjoint((key, *urls)) or (aided and key in live.learners):
            continue
        why = "is a learner, and etcd allows only one" if key in live.learners else "is not seen to be healthy"
        what = f"the member {printable(key)} {why}: etcd would not add the member of {host}"
        way = _ON_ALL if aided else f"remove it, and let it join afterwards; on {well[0].host}: {_remove(well[0], key)}"
        remedy = f"if it runs, and only its host does not answer: --override join-refused; else repair it, or {way}"
        yield block("join-refused", "", what, remedy, can_override=True)


def _remove(view: HostFacts, key: str) -> str:
    """The command that removes a member, for this master."""
    etcd, live = view.member.config, view.member.live
    assert etcd is not None and live is not None
    login = ("--cacert", etcd.client_tls.ca, "--cert", etcd.peer_tls.cert, "--key", etcd.peer_tls.key)
    words = ("--endpoints", etcd.client_url, *(login if etcd.client_tls.ca else ()))
    return f"ETCDCTL_API=3 etcdctl {shlex.join((*words, 'member', 'remove', live.ids.get(key, 'ID')))}"


def _names(view: HostFacts) -> set[str]:
    """The name and the peer URL of a master's member: the cluster lists it by one of them."""
    return {view.member.config.member, view.member.config.peer_url} if view.member.config else set()


def _refusals(host: str, view: HostFacts, other: LiveMember, *, aided: bool) -> Iterator[Finding]:
    """Blocks if the others would not take the member in."""
    if other.wants_user and not aided:
        what = "etcd's authentication is enabled: only its user root may remove and add members"
        yield block(
            "etcd-auth", "", what, "switch it off until the member has joined: etcdctl --user root auth disable"
        )
    if aided and _lists_others(view, other):
        what = "the cluster does not have the members that the manifests list: the agent's member may fail to join it"
        yield block("agent-joins", host, what, _ON_ALL)


def _lists_others(view: HostFacts, live: LiveMember) -> bool:
    """Whether a member that starts with its manifest's list would be refused: etcd compares it with the cluster's (etcd
    3.5, server/etcdserver/api/membership/cluster.go, ValidateClusterAndAssignIDs). It has a vote by then."""
    etcd = view.member.config
    listed = set(etcd.initial_cluster.values()) if etcd else set()
    return {url for urls in live.members.values() for url in urls} | set(
        etcd.peer_urls.split(",") if etcd else ("",)
    ) != listed


def _voters_without(view: HostFacts, live: LiveMember) -> int:
    """The number of members that vote, without the one that joins: if it is listed, it is removed first."""
    known = _names(view)
    return sum(name not in live.learners and known.isdisjoint((name, *urls)) for name, urls in live.members.items())


def room_to_join(host: Host, views: Mapping[str, HostFacts], *, aided: bool) -> Iterator[Finding]:
    """Blocks if the failed member's disks lack space for the copy of any member's data and for etcd's log.

    The largest member counts, because any of them may be the leader then. Without the space the join fails after the
    member is stopped and removed from the others' list. Old data that is set aside stays and needs its space; data
    that a vendor's agent deletes frees it. A program that is copied out of an image needs space in the run's folder.
    """
    view = views[host.name]
    etcd, data_disk = view.member.config, view.volume.data_disk
    if etcd is None or data_disk is None:
        return
    others = (it for name, it in views.items() if name != host.name and it.member.has_quorum)
    copied = max((it.volume.database_bytes or it.volume.data_bytes for it in others), default=0)
    wanted = [
        (data_disk, etcd.data, copied, "a copy of the others' database"),
        (view.volume.wal_disk or data_disk, etcd.wal_dir or etcd.data, WAL_BYTES, "its log"),
    ]
    if view.machine.state_disk and not aided and not etcd.program:
        wanted.append((view.machine.state_disk, host.paths.state, PROGRAM_BYTES, "etcd's program from its image"))
    gone = view.volume.database_bytes if aided else 0
    for disk, path, needed in by_disk(one[:3] for one in wanted):
        free = disk.free_bytes + (gone if disk.device == data_disk.device else 0)
        if free < needed:
            parts = [
                f"{words} ({format_size(part)})" for other, _, part, words in wanted if other.device == disk.device
            ]
            beside = "" if aided else "; its old data is set aside, not deleted"
            yield block(
                "disk",
                host.name,
                f"the disk under {path} has {format_size(free)} free; "
                f"{format_size(needed)} are needed for {', '.join(parts)}{beside}",
                "free some space there",
            )
