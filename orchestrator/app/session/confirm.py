"""Confirmations that the operator must give before anything changes. Each raises NotConfirmedError."""

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import replace

from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.app.session.session import Session, refuse_wrong_name
from orchestrator.app.session.terminal import ask
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.text import agree
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import NextStep, NotConfirmedError, suggest_retry


def preview_plan(session: Session, plan: Plan, next_step: NextStep | None = None) -> PlanPreview:
    """Return the plan with as much detail as the operator has asked for."""
    now_utc = session.connected.clock.now_utc() if session.connected else None
    return PlanPreview(
        plan, next_step=next_step, verbose=session.verbose, shows_steps=session.shows_steps, now_utc=now_utc
    )


async def confirm_plan(
    session: Session,
    plan: Plan,
    cost_rows: Sequence[ResourceCost] | None = None,
    saving: NextStep | None = None,
    *,
    left_out: Sequence[Host] = (),
    shows_phases: bool = False,
    reminder: str | None = None,
) -> None:
    """Print the plan, with every object of ``cost_rows`` by name, and require the cluster's name.

    ``saving`` is the command that plans a restore which loses less. The old disks of the masters in ``left_out`` must
    be confirmed to be gone. The ``reminder`` follows the plan.
    """
    with session.reporter.suspended():
        preview = replace(preview_plan(session, plan), rows=cost_rows or (), lists_objects=cost_rows is not None)
        preview = replace(preview, saving_step=saving, shows_phases=shows_phases, render=session.render)
        print_plan(stderr_console(), preview)
        if reminder:
            print_warning(stderr_console(), reminder)
        await confirm_name(plan.inventory.cluster, session.confirm, saving, _undestroyed(session, left_out))


async def confirm_destroyed(session: Session, left_out: Sequence[Host]) -> None:
    """Require the confirmation for excluded masters alone, in a command that needs no other."""
    name = session.inventory.cluster
    if hosts := _undestroyed(session, left_out):
        with session.reporter.suspended():
            await confirm_name(name, name, undestroyed=hosts)


def is_confirmed(session: Session, left_out: Sequence[Host]) -> bool:
    """Return whether the options make a prompt unnecessary."""
    return bool(session.confirm) and not _undestroyed(session, left_out)


def _undestroyed(session: Session, left_out: Sequence[Host]) -> list[str]:
    return [host.name for host in left_out if host.name not in (session.destroyed or ())]


async def confirm_name(
    name: str, confirm: str | None, saving: NextStep | None = None, undestroyed: Sequence[str] = ()
) -> None:
    """Prompt once for all that the options have not confirmed. Without a terminal, list every missing option."""
    refuse_wrong_name(name, confirm)
    if confirm and not undestroyed:
        return
    if not sys.stdin.isatty():
        raise _missing_options(name, confirm, saving, undestroyed)
    warning = ""
    if undestroyed:
        warning = (
            "An excluded master that starts on its old disk can corrupt the cluster.\n"
            f"Continue only if that can never happen to {', '.join(undestroyed)}.\n"
        )
    try:
        refuse_wrong_name(name, await ask(f"{warning}Type the cluster's name to confirm ({name}): "))
    except asyncio.CancelledError:
        raise interruption_error("interrupted: this command has changed nothing") from None


def _missing_options(
    name: str, confirm: str | None, saving: NextStep | None, undestroyed: Sequence[str]
) -> NotConfirmedError:
    reasons = [] if confirm else ["no terminal for a prompt"]
    retry = suggest_retry() if confirm else suggest_retry(confirm=name)
    if undestroyed:
        clause = agree(len(undestroyed), "is excluded, but its old disk", "are excluded, but their old disks")
        reasons.append(f"{', '.join(undestroyed)} {clause} may still exist")
        retry = retry.with_options(destroyed=undestroyed)
    if saving and not confirm:
        destroyed = "".join(f" --destroyed {host}" for host in undestroyed)
        reasons.append(f"to accept the loss, add --confirm {name}{destroyed}")
        retry = saving
    return NotConfirmedError(f"not confirmed: {'; '.join(reasons)}", retry)
