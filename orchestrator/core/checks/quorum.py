"""Check which members are down and whether the cluster has a quorum. `core.diagnosis` adds the remedies."""

from collections.abc import Iterator

from orchestrator.core.hosts.etcdctl import etcdctl_advice
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership, Side
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, warn
from orchestrator.core.text import format_utc, pluralize


def check_quorum(membership: Membership, *, restores: bool) -> Iterator[Finding]:
    """Report each member that is down, and the state of the quorum.

    ``restores`` is true if a snapshot is going to be restored. A working quorum is then a blocker, because the restore
    would discard everything written since the snapshot. Otherwise the quorum is only reported as information.
    """
    for host in membership.inventory.masters:
        if host.name in membership.started_anew:
            what = "etcd has started a new, empty cluster here: the other masters have the real data"
            yield warn(Check.NEW_CLUSTER, host.name, what, "")
        elif host.name in membership.down:
            what = f"etcd does not respond; {_describe_last_write(membership.facts[host.name])}"
            yield warn(Check.MEMBER_DOWN, host.name, what, "")
    # A restore replaces every master's data, so a quorum on any side of a split brain blocks it.
    serving = [side for side in membership.sides if side.serving]
    if any(live.requires_user for side in serving for live in side.serving_views):
        what = "etcd's authentication is enabled: no safety snapshot will be taken before the restore"
        save = etcdctl_advice(list(serving[0].serving.values()), "snapshot", "save", "snapshot.db")
        yield warn(Check.ETCD_AUTH, "", what, f"take one first; {save}")
    if serving:
        yield _healthy_quorum_finding(membership, serving[0], restores=restores)
    if membership.configured and not membership.serving:
        yield _lost_quorum_finding(membership)
    if restores and membership.may_hide_quorum:
        what = (
            "enough members run for a quorum, but none reports whether they have one: "
            "a restore may delete newer writes, and will not take a safety snapshot"
        )
        remedy = "if kubectl does not work either: --override quorum-unknown"
        yield block(Check.QUORUM_UNKNOWN, "", what, remedy, can_override=True)


def warn_of_returning_quorum(membership: Membership) -> Iterator[Finding]:
    """With `--override quorum-healthy`, a plan without a quorum also runs if one returns, but cannot prepare for it."""
    if not any(side.serving for side in membership.sides):
        what = "if etcd recovers before the restore stops it, its newer writes, Jobs and PVs are not protected"
        yield warn(Check.QUORUM_RETURNS, "", what, "without --override quorum-healthy, the restore would stop instead")


def _describe_last_write(facts: HostFacts) -> str:
    if not facts.volume.data_written_s:
        return "it has no data" if not facts.volume.members_on_disk else "the last write to its data is unknown"
    return f"its data was last written at {format_utc(facts.volume.data_written_s)}"


def _healthy_quorum_finding(membership: Membership, side: Side, *, restores: bool) -> Finding:
    down = sorted((*membership.down, *membership.started_anew))
    alarms = sorted({alarm for live in side.serving_views for alarm in live.alarms or ()})
    what = "the cluster"
    if membership.outsiders:
        what += f" on {', '.join(side.masters)}"
    what += f" has a quorum with the alarm {' and '.join(alarms)}" if alarms else " has a healthy quorum"
    if down:
        what += f" without {', '.join(down)}"
    what += f", at revision {max(live.revision for live in side.serving_views)}"
    if not restores:
        return Finding(name=Check.QUORUM_HEALTHY, severity=Severity.INFO, what=what)
    alternative = "`check` shows how to repair the failed member" if down else "for one bad member use `join HOST`"
    alternative += "; to recreate deleted objects use `recover`"
    return block(
        Check.QUORUM_HEALTHY,
        "",
        f"{what}: a restore deletes all newer writes",
        f"{alternative}; to restore anyway: --override quorum-healthy",
        can_override=True,
    )


def _lost_quorum_finding(membership: Membership) -> Finding:
    if not membership.sides:
        return warn(Check.QUORUM_LOST, "", "no etcd member responds", "")
    members = len(membership.sides[0].view.members)
    responding = membership.sides[0].masters
    hosts = ", ".join(responding)
    what = f"{len(responding)} of {pluralize(members, 'member')} responding, on {hosts}: there is no quorum"
    return warn(Check.QUORUM_LOST, "", what, "")
