"""Confirmations that the operator must give before anything changes. Each raises NotConfirmedError."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import replace

from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.app.session.session import Session, refuse_wrong_name
from orchestrator.app.session.terminal import ask
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan import PlanPreview
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import NextStep, NotConfirmedError, suggest_retry


def preview_plan(session: Session, plan: Plan, next_step: NextStep | None = None) -> PlanPreview:
    """Return the plan with as much detail as the operator has asked for."""
    return PlanPreview(plan, next_step=next_step, verbose=session.verbose, shows_steps=session.shows_steps)


async def confirm_plan(
    session: Session, plan: Plan, cost_rows: Sequence[ResourceCost] = (), saving: NextStep | None = None
) -> None:
    """Print the plan, with every object of ``cost_rows`` by name, and require the cluster's name.

    ``saving`` is the command that plans a restore which loses less.
    """
    with session.reporter.suspended():
        preview = replace(preview_plan(session, plan), rows=cost_rows, lists_objects=True)
        print_plan(stderr_console(), replace(preview, saving_step=saving, render=session.render))
        await confirm_name(plan.inventory.cluster, session.confirm, saving)


async def confirm_name(name: str, confirm: str | None, saving: NextStep | None = None) -> None:
    """Require the cluster's name, either in ``confirm`` or typed on a terminal."""
    if confirm is None and sys.stdin.isatty():
        try:
            confirm = await ask(f"Type the cluster's name to confirm ({name}): ")
        except asyncio.CancelledError:
            raise interruption_error("interrupted: this command has changed nothing") from None
    if confirm is None and saving:
        raise NotConfirmedError(
            f"not confirmed: no terminal to ask on; to accept the loss, add --confirm {name}", saving
        )
    if confirm is None:
        raise NotConfirmedError("not confirmed: no terminal to ask on", suggest_retry(confirm=name))
    refuse_wrong_name(name, confirm)


async def confirm_destroyed(session: Session, left_out: Sequence[Host]) -> None:
    """Require that the operator names each left-out master, with `--destroyed` or on a terminal."""
    for name in (host.name for host in left_out if host.name not in (session.destroyed or ())):
        typed_name = ""
        if sys.stdin.isatty():
            with session.reporter.suspended():
                typed_name = await ask(
                    f"If {name} ever starts on its old disk, it can join the restored cluster and corrupt it. If the "
                    f"host is destroyed, or that disk is permanently removed, type its name ({name}): "
                )
        if typed_name != name:
            raise NotConfirmedError(
                f"not confirmed: {name} is left out, but its old disk may still exist",
                suggest_retry(destroyed=[name]),
            )
