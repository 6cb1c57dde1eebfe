"""The figures of `make bench-outage`: one round, the ratios and the table.

All figures are seconds. The *outage* is each contender's own figure:

- orchestrator: from the first stopped service to the last ready API server, without the dwell.
- Scripted steps: from the first command to the last correct response.
- Ansible: from the first stopped service to the end of the playbook.

*Seen from outside* includes the dwell: an observer queries systemd for the first stop, and the members for the
snapshot's HashKV. Its three parts are *stop* (until the last runtime is down), *work* (until the last agent has
started) and *start* (until the last member has the right data).
"""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from dataclasses import dataclass

from tools.bench.observer import Seen

AIDED, MANUAL = "orchestrator, aided", "orchestrator, manual"
SCRIPTED, ANSIBLE = "scripted steps, aided", "Ansible, aided"
STOP_START = "stop and start"
RATIOS = (
    ("aided-vs-scripted", AIDED, SCRIPTED),
    ("ansible-vs-scripted", ANSIBLE, SCRIPTED),
    ("manual-vs-stop-start", MANUAL, STOP_START),
    ("manual-vs-scripted", MANUAL, SCRIPTED),
)


@dataclass(frozen=True, slots=True)
class Round:
    """One restore. ``outage_s`` is the contender's own figure without ``dwell_s``, ``seen`` what the observer saw."""

    contender: str
    outage_s: float
    dwell_s: float
    seen: Seen

    def __str__(self) -> str:
        return f"{self.contender}: outage {self.outage_s:.1f} s, seen from outside {self.seen.outage_s:.1f} s"


def ratios(played: Sequence[Round]) -> str:
    """Compare the medians of the contenders' own outages, one line each."""
    return "\n".join(
        f"ratio {name}: {_median(played, contender) / _median(played, other):.2f}" for name, contender, other in RATIOS
    )


def _median(played: Sequence[Round], contender: str) -> float:
    return statistics.median(one.outage_s for one in played if one.contender == contender)


def table(played: Sequence[Round]) -> str:
    """Return the table, one row per contender: the outage, the dwell, and what the observer saw."""
    rows = [
        "| contender | outage min | median | max | dwell | seen from outside | stop | work | start |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for contender in dict.fromkeys(one.contender for one in played):
        mine = [one for one in played if one.contender == contender]
        outages = [one.outage_s for one in mine]
        seen = [one.seen for one in mine]
        figures = (
            min(outages),
            statistics.median(outages),
            max(outages),
            max(one.dwell_s for one in mine),
            statistics.median(one.outage_s for one in seen),
            statistics.median(one.quiet_s - one.stopped_s for one in seen),
            statistics.median(one.started_s - one.quiet_s for one in seen),
            statistics.median(one.restored_s - one.started_s for one in seen),
        )
        rows.append(f"| {contender} | " + " | ".join(f"{figure:.1f}" for figure in figures) + " |")
    return "\n".join(rows)
