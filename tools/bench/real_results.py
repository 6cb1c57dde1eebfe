"""The results of `make bench-real`: single rounds, ratios and the table.

All values are seconds, observed from outside: an observer polls each API server's `/readyz` and the control plane's
processes ten times a second.

    all back      from the first failed response of any API server until all of them stay ready
    each down     the shortest and the longest downtime of a single API server
    all down      the time during which no API server responded
    stopped       from the first exit of a process of the old control plane to the last
    reported      the outage in the product's own report
    outlived      the rounds in which an old API server kept running beside the restored etcd
"""

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from harness.real.outage import Summary

OURS, SCRIPTED = "orchestrator", "scripted steps"
GNU = "orchestrator with GNU coreutils"


@dataclass(frozen=True, slots=True)
class Round:
    """One restore. ``reported_s`` and ``proof_s`` (from pressing Enter to the proof) are set only for the product."""

    variant: str
    reported_s: float | None
    seen: Summary
    proof_s: float | None = None

    @property
    def stopped_s(self) -> float:
        """The time between the first and the last exit of a process of the old control plane."""
        ends = [life.ended for life in self.seen.old_control_plane() if life.ended is not None]
        return max(ends) - min(ends) if ends else 0.0

    def __str__(self) -> str:
        reported = "" if self.reported_s is None else f", reported {self.reported_s:.1f} s"
        return (
            f"{self.variant}: all back after {self.seen.every_server_s:.1f} s, stopped {self.stopped_s:.1f} s{reported}"
        )


def ratios(results: Sequence[Round]) -> str:
    """Return the ratios between the medians, one per line."""

    def back(name: str) -> float:
        return _median(results, name, lambda result: result.seen.every_server_s)

    variants = {result.variant for result in results}
    baselines = {"vs-scripted": SCRIPTED, "uutils-vs-gnu": GNU}
    compared = {name: back(OURS) / back(baseline) for name, baseline in baselines.items() if baseline in variants}
    compared["proof-vs-outage"] = _median(results, OURS, lambda result: result.proof_s or 0.0) / back(OURS)
    return "\n".join(f"ratio real-{name}: {ratio:.2f}" for name, ratio in compared.items())


def _median(results: Sequence[Round], variant: str, metric: Callable[[Round], float]) -> float:
    return statistics.median(metric(result) for result in results if result.variant == variant)


def table(results: Sequence[Round]) -> str:
    """Return the results as a Markdown table with one row per variant."""
    rows = [
        "| variant | all back, min | median | max | each down | all down | stopped | reported | outlived |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for variant in dict.fromkeys(result.variant for result in results):
        matching = [result for result in results if result.variant == variant]
        back = [result.seen.every_server_s for result in matching]
        downtimes = [seconds for result in matching for seconds in result.seen.away.values()]
        reported = [result.reported_s for result in matching if result.reported_s is not None]
        cells = (
            *(f"{metric(back):.1f}" for metric in (min, statistics.median, max)),
            f"{min(downtimes):.1f} to {max(downtimes):.1f}",
            f"{statistics.median(result.seen.none for result in matching):.1f}",
            f"{statistics.median(result.stopped_s for result in matching):.1f}",
            f"{statistics.median(reported):.1f}" if reported else "-",
            f"{sum(bool(result.seen.lingering()) for result in matching)} of {len(matching)}",
        )
        rows.append(f"| {variant} | {' | '.join(cells)} |")
    return "\n".join(rows)
