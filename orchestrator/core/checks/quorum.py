"""Checks of the members together: which are down, is there a quorum, and what can be done about it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, Severity, block, warn
from orchestrator.core.text import format_utc, pluralize


def quorum(inventory: Inventory, views: Mapping[str, HostFacts], *, restores: bool) -> Iterator[Finding]:
    """Names each member that is down. Blocks a restore if there is a quorum: it would lose everything written since the
    snapshot. Without a restore, a quorum is good news."""
    known = {host.name: views[host.name] for host in inventory.masters if host.name in views}
    newborn = [name for name, view in known.items() if view.member.is_newborn]
    silent = [name for name, view in known.items() if view.member.config and view.member.live is None]
    down = [name for name in silent if name not in newborn]
    healthy = [view for view in known.values() if view.member.has_quorum]
    yield from (_newborn(name, others_are_well=bool(healthy)) for name in newborn)
    for name in down:
        remedy = _replace(name, known[name]) if healthy else ""
        yield warn("member-down", name, f"etcd does not answer; {_last_write(known[name])}", remedy)
    if any(view.member.live and view.member.live.wants_user for view in healthy):
        what = "etcd's authentication is enabled: no safety snapshot will be taken before the restore"
        yield warn("etcd-auth", "", what, "take one first: etcdctl --user root snapshot save FILE")
    if healthy:
        alarms = sorted({alarm for view in healthy if view.member.live for alarm in view.member.live.alarms or ()})
        yield _healthy(max(view.member.revision for view in healthy), silent, alarms, restores=restores)
    elif silent:
        yield _lost(inventory, [name for name, view in known.items() if view.member.live])


def _newborn(host: str, *, others_are_well: bool) -> Finding:
    """What a member says that starts on an empty disk is true of its own cluster only."""
    what = "etcd has begun a new, empty cluster here, as on an empty disk: the other masters have the real data"
    remedy = "do not use it: `salvage` saves the others' data, if there is no newer backup"
    if others_are_well:
        remedy = f"replace its data by a copy of the others: `join {host}`"
    return warn("new-cluster", host, what, remedy)


def _replace(name: str, view: HostFacts) -> str:
    """On an empty disk a member that the others still list cannot start."""
    if not view.volume.members_on_disk:
        return f"do not start it: `join {name}` gives it a copy of the others' data"
    return f"start it; if it does not stay up, `join {name}` replaces its data by a copy of the others"


def _last_write(view: HostFacts) -> str:
    if not view.volume.data_written_s:
        return "it has no data" if not view.volume.members_on_disk else "the last write to its data is unknown"
    return f"its data was last written at {format_utc(view.volume.data_written_s)}"


def _healthy(revision: int, down: list[str], alarms: list[str], *, restores: bool) -> Finding:
    without = f" without {', '.join(down)}" if down else ""
    kind = f"quorum with the alarm {' and '.join(alarms)}" if alarms else "healthy quorum"
    what = f"the cluster has a {kind}{without}, at revision {revision}"
    if not restores:
        return Finding(name="quorum-healthy", severity=Severity.INFO, what=what)
    instead = f"`join {down[0]}` replaces the member that is down" if down else "for one bad member use `join HOST`"
    instead += "; to get deleted objects back use `recover`"
    return block(
        "quorum-healthy",
        "",
        f"{what}: a restore deletes all newer writes",
        f"{instead}; to restore anyway: --override quorum-healthy",
        can_override=True,
    )


def _lost(inventory: Inventory, answering: list[str]) -> Finding:
    members = len(inventory.masters) + len(inventory.left_out)
    missing = members // 2 + 1 - len(answering)
    remedy = f"start {pluralize(missing, 'member')} to get the quorum back, or restore a snapshot"
    if not answering:
        return warn("quorum-lost", "", "no member of etcd answers", remedy)
    if missing <= 0:
        remedy = "read the logs of etcd there: they say why"
    what = (
        f"{len(answering)} of {pluralize(members, 'member')} answering, on {', '.join(answering)}: there is no quorum"
    )
    return warn("quorum-lost", "", what, f"{remedy}; `backup` saves what {answering[0]} has")
