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
    cluster: Cluster, made: Plan, confirm: str | None, verbose: int, rows: tuple[ResourceCost, ...] = ()
) -> None:
    """Show the plan, with its steps only if ``verbose``, and every object that ``rows`` name.

    Raises NotConfirmedError unless the cluster's name was given, or is typed on a terminal.
    """
    from orchestrator.adapters.screen.pieces import print_pairs
    from orchestrator.adapters.screen.plan_tables import print_plan
    from orchestrator.adapters.screen.reporters import stderr
    from orchestrator.core.report.plan import lost_lines, reboot_lines

    with cluster.reporter.suspended():
        brief = not verbose and made.kind != "finish"  # whose steps name what they delete
        print_plan(stderr(), made, verbose=verbose, brief=brief, rows=rows)
        if confirm is None and (lost := (*lost_lines(made), *reboot_lines(made))):  # the plan may have scrolled away
            print_pairs(stderr(), lost)
        await confirm_name(made.inventory.cluster, confirm)


async def confirm_name(name: str, confirm: str | None) -> None:
    """Raises NotConfirmedError unless the cluster's name was given, or is typed on a terminal."""
    if confirm is None and sys.stdin.isatty():
        confirm = await _typed(f"Type the cluster's name to confirm ({name}): ")
    if confirm is None:
        raise NotConfirmedError("not confirmed: no terminal to ask on", suggest_retry("--confirm", name))
    refuse_other_name(name, confirm)


async def _typed(question: str) -> str:
    """The operator's answer. Raises InterruptedRunError if it is a signal."""
    import asyncio

    from orchestrator.app.session.terminal import ask
    from orchestrator.engine.stop import interruption

    try:
        return await ask(question)
    except asyncio.CancelledError:
        raise interruption("interrupted: this command has changed nothing") from None


def refuse_other_name(name: str, confirm: str | None) -> None:
    """Raises NotConfirmedError if ``confirm`` is given, and is not the cluster's name."""
    if confirm not in (None, name):
        raise NotConfirmedError(f"not confirmed: the cluster is {name}, not {confirm!r}")


async def confirm_destroyed(cluster: Cluster, left_out: tuple[Host, ...], destroyed: list[str] | None) -> None:
    """Raises NotConfirmedError unless the operator confirms for each left-out master that its old disk is gone."""
    from orchestrator.app.session.terminal import ask

    for name in (host.name for host in left_out if host.name not in (destroyed or ())):
        said = ""
        if sys.stdin.isatty():
            with cluster.reporter.suspended():
                said = await ask(
                    f"If {name} ever starts on its old disk, it can join the restored cluster and corrupt it. If it is "
                    f"destroyed, or that disk is removed for good, type its name ({name}): "
                )
        if said != name:
            raise NotConfirmedError(
                f"not confirmed: {name} is left out, but its old disk may still exist",
                suggest_retry("--destroyed", name),
            )
