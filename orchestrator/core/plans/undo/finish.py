"""The plan of `finish`, which deletes what an earlier run has left on the hosts.

This includes the old etcd data that the run has kept for a rollback.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import count, takewhile

from orchestrator.core import timeouts
from orchestrator.core.checks.v2_store import check_v2_is_kept
from orchestrator.core.hosts.host_facts import LiveMember
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name_with_part
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import script_step
from orchestrator.core.plans.undo.phases import (
    removal_step,
    undo_claim_phase,
    undo_phase,
    undo_release_step,
)
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.runs.choices import lacking_masters
from orchestrator.core.runs.past import PastRun
from orchestrator.core.text import format_size, join_names, printable
from orchestrator.core.times import to_unix_time
from orchestrator.errors import RefusedError, suggest_command

_FIRST_WRITE = 2
"""An empty etcd is at revision 1."""


class NothingLeftError(RefusedError):
    """The run has left nothing for `finish` to delete."""


def plan_finish(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of `finish`, which check once more that the members agree and then delete the leftovers.

    Raises RefusedError if the run has not released its hosts yet, or if the cluster is down.
    """
    masters = target.masters
    # One released master is enough: a master that was replaced after the run has no record of the run at all.
    has_ended = target.is_cancelled or any(leftovers.released for leftovers in target.leftovers.values())
    if target.run_locks or not has_ended:
        raise target.refused("is unfinished", "resume")
    # A `join` run can be cleaned up even if other masters have not joined yet.
    if target.plan.kind is not PlanKind.JOIN:
        _require_all_rejoined(target)
    if lacking := lacking_masters(target.plan, target.inventory):
        _require_same_members(target, lacking)
    if not any(
        leftovers.paths
        for by_host in (target.leftovers, *target.other_leftovers.values())
        for leftovers in by_host.values()
    ):
        raise NothingLeftError(f"run {target.plan.run} has nothing left to delete", suggest_command("runs"))
    # The run would wait in vain, and its locks would block the repair that the cluster needs.
    down = [master.name for master in masters if not master.facts.member.has_quorum]
    if down:
        what = "etcd has no quorum" if len(down) == len(masters) else f"etcd does not serve on {join_names(down)}"
        raise RefusedError(
            f"{what}, so what run {target.plan.run} has set aside may still be needed{_list_paths(target, down)}",
            suggest_command("check"),
        )
    steps = tuple(step for master in masters for step in (*_removal_steps(target, master), undo_release_step(master)))
    return (
        undo_claim_phase(target, masters, takes_over=False),
        undo_phase(
            PhaseName.START,
            "verify again that all members agree",
            barrier=target.agreement_probe(masters, on_old_data=False),
        ),
        undo_phase(PhaseName.RELEASE, "delete the run's leftover files, and unlock the hosts", steps, destructive=True),
    )


def check_same_cluster(target: UndoTarget, runs: Sequence[PastRun]) -> Iterator[Finding]:
    """Raise RefusedError if etcd has started empty since the run. What that has set aside may be the last copy."""
    run = target.plan.run
    later = takewhile(lambda past: past.plan.run != run, runs)
    since = [target.plan, *(past.plan for past in later if past.plan.kind.replaces_data)]
    known = [
        plan for plan in (*since, *(past.plan for past in runs)) if plan.snapshot and plan.snapshot.kube_system_uid
    ]
    prefixes = {plan.cost.prefix.rstrip("/") for plan in known if plan.cost}
    restored = (plan.snapshot.revision for plan in since if plan.snapshot)
    least_revision = min(restored, default=_joined_revision(target.plan))
    for master in target.masters:
        live = master.facts.member.live
        assert live is not None
        # A host without an API server does not know a custom prefix.
        api = master.facts.api
        knows_prefix = prefixes <= {api.etcd_prefix.rstrip("/")} if known else api.is_installed
        # An etcd for events never has that namespace, so without a known UID only the revision shows an empty start.
        expects_kube_system = bool(known) or live.revision < least_revision
        is_missing = live.lacks_kube_system and knows_prefix and expects_kube_system
        is_other_cluster = live.kube_system_uid and not any(_explains(plan, live, master) for plan in since)
        if is_missing or is_other_cluster:
            state = "has no kube-system namespace" if is_missing else "serves another cluster"
            paths = _list_paths(target, list(target.leftovers))
            raise RefusedError(
                f"etcd on {master.name} {state}, as after an empty start, so run {run} may keep the last copies of "
                f"the data; if you have reinstalled on purpose, delete them yourself{paths}",
                suggest_command("check"),
            )
    if not any(master.facts.member.live and master.facts.member.live.kube_system_uid for master in target.masters):
        yield unchecked(
            Check.OTHER_CLUSTER, "", "whether etcd still serves that run's cluster", "look before you go on"
        )


def check_copies(target: UndoTarget, runs: Sequence[PastRun]) -> Iterator[Finding]:
    """Block if the data to delete has more than the copy with which a rollback has replaced it."""
    deleted = {target.plan.run, *target.other_leftovers}
    for past in runs:
        if past.plan.is_edited_rollback and not past.stopped_in and past.plan.undoes in deleted:
            yield from check_v2_is_kept((master.facts for master in target.masters), past.plan.run)


def _joined_revision(plan: Plan) -> int:
    """Return the cluster's revision when the join was planned; for another run, that of etcd's first write."""
    joins = (step.act for step in plan.steps_named(StepName.COMMIT_JOIN) if isinstance(step.act, Script))
    return max([_FIRST_WRITE, *(int(str(join.values.get("revision", 0))) for join in joins)])


def _explains(plan: Plan, live: LiveMember, master: Master) -> bool:
    """Return whether the run may have left etcd with this cluster. Without its UID, go by that cluster's age."""
    if plan.snapshot and plan.snapshot.kube_system_uid:
        return plan.snapshot.kube_system_uid == live.kube_system_uid
    offset_s = master.facts.machine.clock_offset_s
    lead_s = timeouts.MAX_CLOCK_AHEAD_S if math.isnan(offset_s) else max(offset_s, 0)
    return live.kube_system_created_s <= to_unix_time(plan.made_at_utc) + lead_s + 1


def _list_paths(target: UndoTarget, hosts: Sequence[str]) -> str:
    runs = (target.leftovers, *target.other_leftovers.values())
    paths = ((host, *path) for by_host in runs for host in hosts for path in by_host[host].paths)
    return "".join(f"\n  {host}:{printable(path)} ({format_size(size_bytes)})" for host, path, size_bytes in paths)


def _require_same_members(target: UndoTarget, lacking: Sequence[str]) -> None:
    """Raise RefusedError unless etcd lists exactly the inventory's masters, which replace the ``lacking`` hosts."""
    expected = {*master.etcd.peer_urls.split(",") for master in target.masters}
    for live in filter(None, (master.facts.member.live for master in target.masters)):
        differing = [name for name, urls in live.members.items() if expected.isdisjoint(urls)]
        if differing or len(live.members) != len(target.masters):
            raise RefusedError(
                f"run {target.plan.run} names {join_names(lacking)}, which the inventory lacks, "
                "and etcd's members are not the inventory's masters yet",
                suggest_command("check"),
            )


def _require_all_rejoined(target: UndoTarget) -> None:
    """Raise RefusedError unless every master that was excluded from the run has rejoined the restored cluster."""
    cluster_ids = {master.facts.member.live.cluster_id for master in target.masters if master.facts.member.live}
    for host in target.inventory.left_out:
        live = target.facts_by_host[host.name].member.live if host.name in target.facts_by_host else None
        if live is None or not live.has_quorum or {live.cluster_id} != cluster_ids:
            raise RefusedError(
                f"{host.name} was excluded, and has not rejoined the restored cluster; join it first, then finish",
                suggest_command("join", host.name),
            )


def _removal_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield one step for each path to delete, with the path's size in its title."""
    numbers = count(1)
    for run, by_host in {target.plan.run: target.leftovers, **target.other_leftovers}.items():
        leftovers = by_host[master.name]
        in_run = replace(master, run=run)
        is_whole = leftovers.kept == "whole"
        for path, size_bytes in leftovers.paths:
            title = f"delete {path} ({format_size(size_bytes)})"
            if is_whole and path == in_run.kept_path:
                name = (
                    step_name_with_part(StepName.RELEASE_UNKEEP, run)
                    if run in target.other_leftovers
                    else StepName.RELEASE_UNKEEP
                )
                yield _delete_old_data_step(name, in_run, title)
            elif not (is_whole and path == in_run.kept_wal_path):  # the old WAL is deleted together with the old data
                yield removal_step(
                    run, master, step_name_with_part(StepName.RELEASE_REMOVE, str(next(numbers))), title, path
                )


def _delete_old_data_step(name: str, master: Master, title: str) -> Step:
    values = {
        "member": master.etcd.member_path,
        "kept": master.kept_path,
        "undone": master.run,
        "kept_wal": master.kept_wal_path,
    }
    return script_step(name, master, title, values, timeout_s=timeouts.HASH_S, rerunnable=True)
