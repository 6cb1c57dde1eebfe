"""Confirmations that the operator must give before anything changes. Each raises NotConfirmedError."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence

from orchestrator.adapters.screen.layout import print_pairs
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.app.session.session import Session, refuse_wrong_name
from orchestrator.app.session.terminal import ask
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.report.plan import PlanPreview, lost_lines, reboot_lines, saving_lines
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import NextStep, NotConfirmedError, suggest_retry


async def confirm_plan(
    session: Session, plan: Plan, cost_rows: Sequence[ResourceCost] = (), saving: NextStep | None = None
) -> None:
    """Print the plan, with every object of ``cost_rows`` by name, and require the cluster's name.

    ``saving`` is the command that plans a restore which loses less.
    """
    with session.reporter.suspended():
        # The steps of `finish` name the files that will be deleted.
        brief = not session.verbose and plan.kind is not PlanKind.FINISH
        preview = PlanPreview(plan, cost_rows, verbose=session.verbose, brief=brief, lists_objects=True)
        print_plan(stderr_console(), preview)
        # Repeat the data loss and the reboots above the prompt, because the plan may have scrolled off the screen.
        warnings = (*lost_lines(plan), *reboot_lines(plan)) if session.confirm is None else ()
        if warnings := (*warnings, *saving_lines(plan, session.shell_line(saving) if saving else "")):
            print_pairs(stderr_console(), warnings)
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
        raise NotConfirmedError("not confirmed: no terminal to ask on", suggest_retry("--confirm", name))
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
                suggest_retry("--destroyed", name),
            )
