"""Decide whether something has made a plan dangerous since it was shown.

A command observes the hosts, waits for a person or a long transfer, and only then changes something. It makes this
check once, under the run's locks, just before the first step that stops or deletes anything.

    since the plan                                     restore   rollback   join   put-back   finish
    another run has restored or rolled back            stale     stale      stale  stale      stale
    `finish` has deleted old data                                stale
    another `join` has replaced a member                                    stale
    a `put-back` has replaced files, or was undone               stale             stale
    a master has other data, or has replaced a key     stale     stale      stale  stale      stale
    a master has lost a key that the data may need     stale     stale             stale
    a master has a new key                                                         stale
    the revision has passed the planned bump           stale
    a quorum has returned                              stale, unless overridden

Ordinary writes never count, and neither do members that come and go below a quorum. What a member does not report is
not a change.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from orchestrator.core.checks import blockers
from orchestrator.core.checks.bump import MAX_PLAUSIBLE_REVISION
from orchestrator.core.checks.quorum import check_quorum
from orchestrator.core.hosts.current_data import CurrentData
from orchestrator.core.hosts.encryption import replaced_keys
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.baseline import DataChange
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import StepName
from orchestrator.core.text import join_names, printable
from orchestrator.core.timeouts import MAX_QUERY_SKEW_S

_JITTER_FACTOR = 1.5
# A restore that was aborted has changed nothing, so a restore counts only once its members are verified.
_REPLACES_DATA = {StepName.API_PROVEN: "replaced etcd's data", StepName.COMMIT_SWAP: "replaced etcd's data"}
_REPLACES_FILES = dict.fromkeys((StepName.COMMIT_FILES, StepName.COMMIT_OLD_FILES), "replaced the masters' files")
_REPLACES_MEMBER = dict.fromkeys(
    (StepName.COMMIT_JOIN, StepName.COMMIT_KUBEADM, StepName.COMMIT_REINIT), "replaced a member"
)
_DELETES_OLD_DATA = dict.fromkeys((StepName.RELEASE_UNKEEP, StepName.RELEASE_OLD_FILES), "deleted what was set aside")
_DANGEROUS_STEPS: dict[PlanKind, Mapping[StepName, str]] = {
    PlanKind.RESTORE: _REPLACES_DATA,
    PlanKind.ROLLBACK: _REPLACES_DATA | _REPLACES_FILES | _DELETES_OLD_DATA,
    PlanKind.JOIN: _REPLACES_DATA | _REPLACES_MEMBER,
    PlanKind.PUT_BACK: _REPLACES_DATA | _REPLACES_FILES,
    PlanKind.FINISH: _REPLACES_DATA,
    PlanKind.ABORT: _REPLACES_DATA | _REPLACES_FILES | _DELETES_OLD_DATA,  # the rollback of a put-back
}


def is_fresh(age_s: float, earlier_durations_s: Sequence[float]) -> bool:
    """Return whether a reading still counts, ``age_s`` after it was requested.

    A response that a dropped link has held up looks like that of a slow master. So slowness is allowed for only once
    two earlier readings have shown it, and only as far as the fastest of them has.
    """
    usual_s = min(earlier_durations_s) if len(earlier_durations_s) > 1 else 0
    return age_s <= MAX_QUERY_SKEW_S + _JITTER_FACTOR * usual_s


def describe_other_runs(plan: Plan, current: Mapping[str, CurrentData]) -> list[str]:
    """Say which runs have changed what the plan is about."""
    if plan.baseline is None:
        return []
    changes: set[DataChange] = {*data.changes for data in current.values()}
    meanings = {str(step): meaning for step, meaning in _DANGEROUS_STEPS[plan.kind].items()}
    sentences = set()
    for change in changes.difference(plan.baseline.changes):
        if change.run != plan.run and change.step in meanings:
            sentences.add(f"run {change.run} has {meanings[change.step]}")
    return sorted(sentences)


def describe_other_data(plan: Plan, current: Mapping[str, CurrentData]) -> Iterator[str]:
    """Say what has changed without a run, as after a manual restore."""
    if hosts := [host for host, data in current.items() if _has_other_data(plan, host, data)]:
        yield f"etcd's data on {join_names(hosts)} has been replaced or removed"
    for host, data in current.items():
        is_newcomer = plan.newcomer is not None and host == plan.newcomer.host
        if is_newcomer or host in plan.rebuilt_hosts:  # the plan has another machine's keys for it
            continue
        if names := _changed_keys(plan, plan.key_fingerprints.get(host, ()), data.keys):
            yield f"{host}: the encryption key {printable(join_names(names))} has changed"
    if plan.kind is PlanKind.RESTORE and plan.bump:
        revisions = [data.live.revision for data in current.values() if data.live]
        newest = max((revision for revision in revisions if revision < MAX_PLAUSIBLE_REVISION), default=0)
        if newest >= plan.bump.revision:
            yield f"clients have seen revision {newest}, past the one that the plan sets"


def _has_other_data(plan: Plan, host: str, data: CurrentData) -> bool:
    planned = plan.baseline.data.get(host) if plan.baseline else None
    if planned and planned != data.directory:
        return True
    planned_id = next((facts.cluster_id for facts in plan.facts if facts.host == host), "")
    current_id = data.live.cluster_id if data.live else ""
    return bool(planned_id and current_id) and planned_id != current_id


def _changed_keys(plan: Plan, planned: Collection[KeyFingerprint], current: Collection[KeyFingerprint]) -> list[str]:
    names = set(replaced_keys(planned, current))
    removed = {each.key for each in planned if each not in current}
    if plan.snapshot and plan.snapshot.stored_with is not None:
        names |= removed & {*keys for keys in plan.snapshot.stored_with.values()}
    elif plan.kind not in (PlanKind.JOIN, PlanKind.FINISH):
        names |= removed
    if plan.kind in (PlanKind.PUT_BACK, PlanKind.ABORT):  # these overwrite the configuration
        names |= {each.key for each in current if each not in planned}
    return sorted(names)


def may_have_regained_quorum(plan: Plan, current: Mapping[str, CurrentData]) -> bool:
    """Return whether the members must be examined in full, because a restore that has seen no quorum may find one."""
    if plan.kind is not PlanKind.RESTORE or plan.had_quorum:
        return False
    # A member that has started a new, empty cluster has had a quorum of its own all along.
    started_anew = {finding.host for finding in plan.findings if finding.name == Check.NEW_CLUSTER}
    running = [data.live for host, data in current.items() if data.live and host not in started_anew]
    if any(live.has_quorum for live in running):
        return True
    if Check.QUORUM_UNKNOWN in plan.overrides or any(live.answers_clients for live in running):
        return False
    return any(2 * len(running) > len(live.members) for live in running)


def find_returned_quorum(membership: Membership) -> Finding | None:
    """Return the finding that would block a new plan, if the cluster has a quorum or may have one."""
    return next(iter(blockers(tuple(check_quorum(membership, restores=True)))), None)
