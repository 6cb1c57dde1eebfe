"""Confirmations that the operator must give before anything changes."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from orchestrator.errors import NotConfirmedError, suggest_retry

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.core.inventory.inventory import Host
    from orchestrator.core.model.cost import ResourceCost
    from orchestrator.core.model.plan import Plan


async def confirm_plan(
    cluster: Cluster, plan: Plan, confirm: str | None, verbose: int, cost_rows: tuple[ResourceCost, ...] = ()
) -> None:
    """Print the plan and ask the operator to confirm it.

    The steps are shown only with ``verbose``. ``cost_rows`` holds the Kubernetes objects that a restore will delete,
    revert or recreate, and each of them is listed by name. ``confirm`` is the value of `--confirm`.

    Raises NotConfirmedError unless ``confirm`` is the cluster's name, or the operator types that name on a terminal.
    """
    from orchestrator.adapters.screen.layout import print_pairs
    from orchestrator.adapters.screen.plan_tables import print_plan
    from orchestrator.adapters.screen.reporters import stderr_console
    from orchestrator.core.model.plan import PlanKind
    from orchestrator.core.report.plan import lost_lines, reboot_lines

    with cluster.reporter.suspended():
        # For `finish`, always show the steps, because they name the files that will be deleted.
        brief = not verbose and plan.kind is not PlanKind.FINISH
        print_plan(stderr_console(), plan, verbose=verbose, brief=brief, resource_costs=cost_rows)
        # Repeat the data loss and the reboots above the prompt, because the plan may have scrolled off the screen.
        if confirm is None and (warnings := (*lost_lines(plan), *reboot_lines(plan))):
            print_pairs(stderr_console(), warnings)
        await confirm_name(plan.inventory.cluster, confirm)


async def confirm_name(name: str, confirm: str | None) -> None:
    """Require the cluster's name, either in ``confirm`` or typed on a terminal. Raises NotConfirmedError."""
    if confirm is None and sys.stdin.isatty():
        confirm = await _prompt(f"Type the cluster's name to confirm ({name}): ")
    if confirm is None:
        raise NotConfirmedError("not confirmed: no terminal to ask on", suggest_retry("--confirm", name))
    refuse_wrong_name(name, confirm)


async def _prompt(question: str) -> str:
    """Return the line that the operator types. Raises InterruptedRunError if a signal arrives instead."""
    import asyncio

    from orchestrator.app.session.terminal import ask
    from orchestrator.engine.stop import interruption_error

    try:
        return await ask(question)
    except asyncio.CancelledError:
        raise interruption_error("interrupted: this command has changed nothing") from None


def refuse_wrong_name(name: str, confirm: str | None) -> None:
    """Raise NotConfirmedError if ``confirm`` is given and is not the cluster's name."""
    if confirm not in (None, name):
        raise NotConfirmedError(f"not confirmed: the cluster is {name}, not {confirm!r}")


async def confirm_destroyed(cluster: Cluster, left_out: tuple[Host, ...], destroyed: list[str] | None) -> None:
    """Require confirmation that the old disk is gone for each master that `--without` leaves out.

    The operator confirms by passing the master's name to `--destroyed`, or by typing it on a terminal. Raises
    NotConfirmedError.
    """
    from orchestrator.app.session.terminal import ask

    for name in (host.name for host in left_out if host.name not in (destroyed or ())):
        typed_name = ""
        if sys.stdin.isatty():
            with cluster.reporter.suspended():
                typed_name = await ask(
                    f"If {name} ever starts on its old disk, it can join the restored cluster and corrupt it. If the "
                    f"host is destroyed, or that disk is permanently removed, type its name ({name}): "
                )
        if typed_name != name:
            raise NotConfirmedError(
                f"not confirmed: {name} is left out, but its old disk may still exist",
                suggest_retry("--destroyed", name),
            )
