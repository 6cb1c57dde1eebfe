"""The results of `make bench-outage`: single rounds, ratios and the table.

All values are seconds. The *outage* is defined separately for each variant:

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

from tools.bench.observer import ObservedTimes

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
    """One restore. ``outage_s`` is the reported outage without ``dwell_s``; ``seen`` has the observer's times."""

    variant: str
    outage_s: float
    dwell_s: float
    seen: ObservedTimes

    def __str__(self) -> str:
        return f"{self.variant}: outage {self.outage_s:.1f} s, seen from outside {self.seen.outage_s:.1f} s"


def ratios(results: Sequence[Round]) -> str:
    """Return the ratios between the median reported outages, one per line."""
    return "\n".join(
        f"ratio {name}: {_median(results, variant) / _median(results, baseline):.2f}"
        for name, variant, baseline in RATIOS
    )


def _median(results: Sequence[Round], variant: str) -> float:
    return statistics.median(result.outage_s for result in results if result.variant == variant)


def table(results: Sequence[Round]) -> str:
    """Return a Markdown table with one row per variant: the outage, the dwell, and the observer's times."""
    rows = [
        "| variant | outage min | median | max | dwell | seen from outside | stop | work | start |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for variant in dict.fromkeys(result.variant for result in results):
        matching = [result for result in results if result.variant == variant]
        outages = [result.outage_s for result in matching]
        observed = [result.seen for result in matching]
        values = (
            min(outages),
            statistics.median(outages),
            max(outages),
            max(result.dwell_s for result in matching),
            statistics.median(result.outage_s for result in observed),
            statistics.median(result.quiet_s - result.stopped_s for result in observed),
            statistics.median(result.started_s - result.quiet_s for result in observed),
            statistics.median(result.restored_s - result.started_s for result in observed),
        )
        rows.append(f"| {variant} | " + " | ".join(f"{value:.1f}" for value in values) + " |")
    return "\n".join(rows)
