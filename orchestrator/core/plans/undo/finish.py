"""The plan of a finish: delete what a run has left on the hosts."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import count

from orchestrator.core import timeouts
from orchestrator.core.model.plan import Phase, Step
from orchestrator.core.model.step_name import PhaseName, StepName, part_of
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import script_step
from orchestrator.core.plans.undo.phases import (
    claim_phase,
    release_step,
    removal_step,
    undo_phase,
)
from orchestrator.core.plans.undo.target import Undone
from orchestrator.core.text import format_size
from orchestrator.errors import RefusedError, suggest_command


class NothingLeftError(RefusedError):
    """The run has left nothing that a finish could delete."""


def finish(undone: Undone) -> tuple[Phase, ...]:
    """The phases of a finish: prove the members once more, then delete. Raises RefusedError before the release."""
    masters = undone.masters
    # A master that was replaced since the run has no marker of its release, and no claim.
    if undone.claims or not any(left.released for left in undone.left.values()):
        raise undone.refused("is still open", "resume")
    if undone.plan.kind != "join":  # a join does not wait for other masters that are to join
        _refuse_open(undone)
    if not any(left.paths for by_host in (undone.left, *undone.others.values()) for left in by_host.values()):
        raise NothingLeftError(f"run {undone.plan.run} has nothing left to delete", suggest_command("runs"))
    steps = tuple(step for master in masters for step in (*_removals(undone, master), release_step(master)))
    return (
        claim_phase(undone, masters, takes_over=False),
        undo_phase(PhaseName.START, "prove again that all members agree", barrier=undone.equal(masters, old=False)),
        undo_phase(PhaseName.RELEASE, "delete what the run left, and release the hosts", steps, destructive=True),
    )


def _refuse_open(undone: Undone) -> None:
    """Raises RefusedError until every left-out master is a member of the restored cluster again."""
    clusters = {master.view.member.live.cluster_id for master in undone.masters if master.view.member.live}
    for host in undone.inventory.left_out:
        live = undone.views[host.name].member.live if host.name in undone.views else None
        if live is None or not live.has_quorum or {live.cluster_id} != clusters:
            raise RefusedError(
                f"{host.name} was left out, and has not rejoined the restored cluster; let it join, then finish",
                suggest_command("join", host.name),
            )


def _removals(undone: Undone, master: Master) -> Iterable[Step]:
    """A step for each path that is deleted; its title has the size."""
    numbers = count(1)
    for run, by_host in {undone.plan.run: undone.left, **undone.others}.items():
        left, then = by_host[master.name], replace(master, run=run)
        is_whole = left.kept == "whole"
        for path, size_bytes in left.paths:
            title = f"delete {path} ({format_size(size_bytes)})"
            if is_whole and path == then.kept:
                name = part_of(StepName.RELEASE_UNKEEP, run) if run in undone.others else StepName.RELEASE_UNKEEP
                yield _unkeep(name, then, title)
            elif not (is_whole and path == then.kept_wal):  # the old log goes with the old data
                yield removal_step(run, master, part_of(StepName.RELEASE_REMOVE, str(next(numbers))), title, path)


def _unkeep(name: str, master: Master, title: str) -> Step:
    values = {"member": master.etcd.member_path, "kept": master.kept, "undone": master.run, "kept_wal": master.kept_wal}
    return script_step(name, master, title, values, timeout_s=timeouts.HASH_S, rerunnable=True)
