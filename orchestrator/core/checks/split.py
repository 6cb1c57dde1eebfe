"""Report a split brain, and keep commands from choosing between its sides.

The guards take the ``split_sides`` that the diagnosis has confirmed: only it can tell that a stopped side's data is
damaged.
"""

from collections.abc import Iterator
from itertools import chain

from orchestrator.core.hosts.membership import Groups, Membership
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import join_names


def check_split_cluster(membership: Membership) -> Iterator[Finding]:
    if membership.outsiders or membership.split_sides():
        yield warn(Check.SPLIT_CLUSTER, "", _describe(membership.groups()), "")


def guard_join(membership: Membership, split_sides: Groups, host: str) -> Iterator[Finding]:
    """Block a join during a split brain. The operator may override that if only one side could add the member."""
    if not split_sides:
        return
    side = membership.working_side(without=host)
    if side is None:
        yield block(Check.QUORUM_MISSING, "", _describe(split_sides), "")
        return
    names = join_names(list(side.masters))
    outside = [name for name in chain(*split_sides) if name not in (host, *side.masters)]
    if outside and not side.view.kube_system_uid:
        what = f"{names} may be a new, empty cluster: it has no kube-system, and lacks {join_names(outside)}"
        yield block(Check.QUORUM_MISSING, "", what, "")
    else:
        remedy = f"to give {host} the data of {names}: --override split-cluster"
        yield block(Check.SPLIT_CLUSTER, "", _describe(split_sides), remedy, can_override=True)


def guard_backup(membership: Membership, split_sides: Groups) -> Iterator[Finding]:
    """Block if several sides of a split brain could be backed up: either would look like the cluster's newest data."""
    if not (split_sides or membership.outsiders):
        return
    what = _describe(split_sides or membership.groups())
    if side := membership.working_side():
        yield warn(Check.SPLIT_CLUSTER, "", what, f"the backup has only the data of {join_names(list(side.masters))}")
    else:
        yield block(Check.SPLIT_CLUSTER, "", what, "`salvage --from HOST` saves the data of each")


def guard_salvage(membership: Membership, split_sides: Groups, only_host: str) -> Iterator[Finding]:
    """Block the salvage of the members' own data if they have a quorum, or if the source is ambiguous."""
    if split_sides and not only_host:
        yield block(Check.SPLIT_CLUSTER, "", _describe(split_sides), "choose a master with --from HOST")
    elif membership.serving and not split_sides:
        remedy = "take a backup instead, or select data that was moved aside with --from HOST:DIR"
        yield block(Check.QUORUM_HEALTHY, "", "the members have a quorum", remedy)


def _describe(groups: Groups) -> str:
    return f"the masters run separate clusters (split brain): {' | '.join(map(join_names, groups))}"
