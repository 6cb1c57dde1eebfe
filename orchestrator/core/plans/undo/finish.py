"""The plan of `finish`, which deletes what an earlier run has left on the hosts.

This includes the old etcd data that the run has kept for a rollback.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import count

from orchestrator.core import timeouts
from orchestrator.core.model.plan import Phase, PlanKind, Step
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
from orchestrator.core.text import format_size
from orchestrator.errors import RefusedError, suggest_command


class NothingLeftError(RefusedError):
    """The run has left nothing for `finish` to delete."""


def plan_finish(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of `finish`, which check once more that the members agree and then delete the leftovers.

    Raises RefusedError if the run has not released its hosts yet, or if the cluster is down.
    """
    masters = target.masters
    # One released master is enough: a master that was replaced after the run has no record of the run at all.
    if target.run_locks or not any(leftovers.released for leftovers in target.leftovers.values()):
        raise target.refused("is unfinished", "resume")
    # A `join` run can be cleaned up even if other masters have not joined yet.
    if target.plan.kind is not PlanKind.JOIN:
        _require_all_rejoined(target)
    if not any(
        leftovers.paths
        for by_host in (target.leftovers, *target.other_leftovers.values())
        for leftovers in by_host.values()
    ):
        raise NothingLeftError(f"run {target.plan.run} has nothing left to delete", suggest_command("runs"))
    # The run would wait in vain, and its locks would block the restore that the cluster needs.
    if not any(master.facts.member.has_quorum for master in masters):
        raise RefusedError(
            f"etcd has no quorum, so what run {target.plan.run} has set aside may still be needed",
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
