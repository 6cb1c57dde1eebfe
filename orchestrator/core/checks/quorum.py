"""Check which members are down and whether the cluster has a quorum. `core.diagnosis` adds the remedies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, Severity, block, warn
from orchestrator.core.text import format_utc, pluralize


def check_quorum(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], *, restores: bool) -> Iterator[Finding]:
    """Report each member that is down, and the state of the quorum.

    ``restores`` is true if a snapshot is going to be restored. A working quorum is then a blocker, because the restore
    would discard everything written since the snapshot. Otherwise the quorum is only reported as information.
    """
    masters = {host.name: facts_by_host[host.name] for host in inventory.masters if host.name in facts_by_host}
    fresh = [name for name, facts in masters.items() if facts.member.started_new_cluster]
    unresponsive = [name for name, facts in masters.items() if facts.member.config and facts.member.live is None]
    down = [name for name in unresponsive if name not in fresh]
    healthy = [facts for facts in masters.values() if facts.member.has_quorum]
    for name in fresh:
        what = "etcd has started a new, empty cluster here, as on an empty disk: the other masters have the real data"
        yield warn("new-cluster", name, what, "")
    for name in down:
        yield warn("member-down", name, f"etcd does not respond; {_describe_last_write(masters[name])}", "")
    if any(facts.member.live and facts.member.live.requires_user for facts in healthy):
        what = "etcd's authentication is enabled: no safety snapshot will be taken before the restore"
        yield warn("etcd-auth", "", what, "take one first: etcdctl --user root snapshot save FILE")
    if healthy:
        alarms = sorted({alarm for facts in healthy if facts.member.live for alarm in facts.member.live.alarms or ()})
        yield _healthy_quorum_finding(
            max(facts.member.revision for facts in healthy), unresponsive, alarms, restores=restores
        )
    elif unresponsive or any(facts.member.live for facts in masters.values()):
        yield _lost_quorum_finding(inventory, [name for name, facts in masters.items() if facts.member.live])


def _describe_last_write(facts: HostFacts) -> str:
    if not facts.volume.data_written_s:
        return "it has no data" if not facts.volume.members_on_disk else "the last write to its data is unknown"
    return f"its data was last written at {format_utc(facts.volume.data_written_s)}"


def _healthy_quorum_finding(revision: int, down: list[str], alarms: list[str], *, restores: bool) -> Finding:
    without = f" without {', '.join(down)}" if down else ""
    kind = f"quorum with the alarm {' and '.join(alarms)}" if alarms else "healthy quorum"
    what = f"the cluster has a {kind}{without}, at revision {revision}"
    if not restores:
        return Finding(name="quorum-healthy", severity=Severity.INFO, what=what)
    alternative = "`check` says what the member that is down needs" if down else "for one bad member use `join HOST`"
    alternative += "; to get deleted objects back use `recover`"
    return block(
        "quorum-healthy",
        "",
        f"{what}: a restore deletes all newer writes",
        f"{alternative}; to restore anyway: --override quorum-healthy",
        can_override=True,
    )


def _lost_quorum_finding(inventory: Inventory, responding: list[str]) -> Finding:
    members = len(inventory.masters) + len(inventory.left_out)
    if not responding:
        return warn("quorum-lost", "", "no etcd member responds", "")
    hosts = ", ".join(responding)
    what = f"{len(responding)} of {pluralize(members, 'member')} responding, on {hosts}: there is no quorum"
    return warn("quorum-lost", "", what, "")
