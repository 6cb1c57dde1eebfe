"""Refuse a restore that would lose a PV only because the laptop has no room for the live database."""

from collections.abc import Collection, Iterator

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.text import join_names, printable


def check_laptop_space(newer_volumes: Collection[str], problem: str | None) -> Iterator[Finding]:
    """``newer_volumes`` are mounted on a host, and missing from the snapshot."""
    if newer_volumes:
        what = (
            f"cannot keep PV {join_names(sorted(newer_volumes))}, which is mounted but not in the snapshot: {problem}"
        )
        remedy = "to restore without it, add --override laptop-space"
        yield block(Check.LAPTOP_SPACE, "", printable(what), remedy, can_override=True)
