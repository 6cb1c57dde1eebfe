"""The figures of `make bench-real`: one round, the ratios and the table.

All figures are seconds, seen from outside: an observer polls each API server's `/readyz` and the control plane's
processes ten times a second.

    all back      from the first failed response of any API server until all of them stay ready
    each away     the shortest and the longest time that one API server was away
    none answers  the time in which no API server responded
    stopped       from the first exit of a process of the old control plane to the last
    told          the outage in the product's own report
    outlived      the rounds in which an old API server kept running beside the restored etcd

The ratios for a frozen master compare only the other API servers.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tests.e2e.real.outage import Summary

OURS, SCRIPTED = "orchestrator", "scripted steps"
ANSIBLE, PEER = "Ansible, the same order", "host by host, by force"
FROZEN, FROZEN_EARLY = "orchestrator, one frozen in start", "orchestrator, one frozen in stop"
SHORT = {"scripted": SCRIPTED, "ansible": ANSIBLE, "host-by-host": PEER, "frozen": FROZEN, "frozen-early": FROZEN_EARLY}
BASELINES = ("scripted", "ansible", "host-by-host")


@dataclass(frozen=True, slots=True)
class Round:
    """One restore. ``told_s`` is the contender's own figure for the outage, and ``proof_s`` the time from the
    return key to its proof, if it has them."""

    contender: str
    told_s: float | None
    seen: Summary
    proof_s: float | None = None

    @property
    def quorum_s(self) -> float:
        """How long it took until most API servers were back."""
        return statistics.median_high(self.seen.away.values())

    @property
    def stopped_s(self) -> float:
        """From the first process of the old control plane that ended to the last one."""
        ends = [life.ended for life in self.seen.old_control_plane() if life.ended is not None]
        return max(ends) - min(ends) if ends else 0.0

    def __str__(self) -> str:
        told = "" if self.told_s is None else f", told {self.told_s:.1f} s"
        return (
            f"{self.contender}: all back after {self.seen.every_server_s:.1f} s, stopped {self.stopped_s:.1f} s{told}"
        )


def ratios(played: Sequence[Round]) -> str:
    """Compare the medians, one line each."""

    def back(name: str) -> float:
        return _median(played, name, lambda one: one.seen.every_server_s)

    def quorum(name: str) -> float:
        return _median(played, name, lambda one: one.quorum_s)

    there = {one.contender for one in played}
    compared = {f"vs-{name}": back(OURS) / back(SHORT[name]) for name in BASELINES if SHORT[name] in there}
    frozen = [name for name in ("frozen", "frozen-early") if SHORT[name] in there]
    compared |= {f"{name}-vs-undisturbed": quorum(SHORT[name]) / quorum(OURS) for name in frozen}
    compared["proof-vs-outage"] = _median(played, OURS, lambda one: one.proof_s or 0.0) / back(OURS)
    return "\n".join(f"ratio real-{name}: {ratio:.2f}" for name, ratio in compared.items())


def _median(played: Sequence[Round], contender: str, figure: Callable[[Round], float]) -> float:
    return statistics.median(figure(one) for one in played if one.contender == contender)


def table(played: Sequence[Round]) -> str:
    """Return the table, one row per contender."""
    rows = [
        "| contender | all back, min | median | max | each away | none answers | stopped | told | outlived |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for contender in dict.fromkeys(one.contender for one in played):
        mine = [one for one in played if one.contender == contender]
        back = [one.seen.every_server_s for one in mine]
        away = [seconds for one in mine for seconds in one.seen.away.values()]
        told = [one.told_s for one in mine if one.told_s is not None]
        figures = (
            *(f"{figure(back):.1f}" for figure in (min, statistics.median, max)),
            f"{min(away):.1f} to {max(away):.1f}",
            f"{statistics.median(one.seen.none for one in mine):.1f}",
            f"{statistics.median(one.stopped_s for one in mine):.1f}",
            f"{statistics.median(told):.1f}" if told else "-",
            f"{sum(bool(one.seen.lingering()) for one in mine)} of {len(mine)}",
        )
        rows.append(f"| {contender} | {' | '.join(figures)} |")
    return "\n".join(rows)
