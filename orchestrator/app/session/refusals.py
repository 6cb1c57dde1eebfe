"""Refusals that every command makes before it changes anything."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from orchestrator.core.checks import blockers
from orchestrator.core.model.finding import Finding
from orchestrator.core.text import join_names
from orchestrator.engine.observe import Seen
from orchestrator.errors import LockedError, RefusedError, suggest_command


def refuse_claimed(seen: Seen, taken_over: str = "") -> None:
    """Raises LockedError if a run holds a host, except the run ``taken_over``: only one run at a time is allowed."""
    for name, view in seen.views.items():
        if (claim := view.markers.claim) and claim.run != taken_over:
            raise LockedError(
                f"{name} is held by run {claim.run} of {claim.laptop} since {claim.taken_at_utc}",
                suggest_command("status", claim.run),
            )


def refuse_ambiguous(seen: Seen) -> None:
    """Raise RefusedError if it is unclear on any host which etcd is the cluster's."""
    faults = (fault for view in seen.views.values() for fault in view.faults)
    refuse_blocked(fault for fault in faults if fault.name in ("etcd-ambiguous", "static-pod-path"))


def refuse_blocked(findings: Iterable[Finding], options: Sequence[str] = (), plan_options: Sequence[str] = ()) -> None:
    """Raises RefusedError if a check blocks.

    ``options`` name the checked snapshot and hosts, for the next command; ``plan_options`` are those that only `plan`
    takes.
    """
    if stopping := blockers(tuple(findings)):
        first = stopping[0]
        where = f"{first.host or join_names(first.hosts)}: " if first.host or first.hosts else ""
        more = f" (and {len(stopping) - 1} more)" if len(stopping) > 1 else ""
        remedy = f"; {first.remedy}" if first.remedy else ""
        following = suggest_command("check", *options)
        if options and [it.name for it in stopping] == ["quorum-healthy"]:  # the operator may mean it
            following = suggest_command("plan", *options, *plan_options, "--override", "quorum-healthy")
        raise RefusedError(f"{first.name}: {where}{first.what}{remedy}{more}", following)
