"""The results of `make bench-transfer`: single rounds, ratios and the tables.

time                 from the start of the tool's process to its exit. The product is timed from its first connection,
                     because a restore is already running by then and has probed the links between masters
bytes over the link  what this machine sent, counted by the interface (a large segment's headers count once)
in copies            those bytes divided by the size of one compressed copy
of the limit         the time divided by what one compressed copy needs at the link's rate. The rate counts whole
                     frames, of which 95.6 % is TCP payload
scaled               only a slice was sent; its time (including setup) and bytes are multiplied
cut at 50 %          the kernel reset every connection of the laptop when half of the bytes were sent;
                     `resent-after-cut` is the fraction of bytes that this added
lag                  how late an event loop task woke up; it is higher when the hosts compete for the same CPUs
"""

from __future__ import annotations

import itertools
import statistics
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from tools.bench.transfer_link import FAST, LINKS, SLOW, UNSHAPED, Link
from tools.bench.transfer_ours import ChildUsage

OURS, NO_FAN_OUT, SCP, ANSIBLE, PYINFRA = (
    "orchestrator", "orchestrator, no fan-out", "scp to each", "Ansible copy", "pyinfra files.put"
)  # fmt: skip
DEDICATED_CPU = "orchestrator, on a dedicated CPU"
"""Simulates a laptop that does not share its CPUs with the hosts. Only its event loop lag is used."""
BASELINES = (SCP, ANSIBLE, PYINFRA)
MASTERS = (3, 5)


@dataclass(frozen=True, slots=True)
class Round:
    """One file copied to ``masters`` hosts.

    Time and bytes refer to the whole file: for a slice, they are the measured values times ``scale``. ``child`` has the
    measurements of the product's process.
    """

    variant: str
    link: Link
    masters: int
    took_s: float
    sent_bytes: float
    scale: int = 1
    child: ChildUsage | None = None

    def __str__(self) -> str:
        scaled = f" (scaled x{self.scale})" if self.scale > 1 else ""
        where = f"{self.link.title}, {self.masters} masters"
        return f"{where}, {self.variant}: {self.took_s:.1f} s, {self.sent_bytes / 1e6:,.0f} MB sent{scaled}"


@dataclass(frozen=True, slots=True)
class Results:
    """All results of a run. ``copy_bytes`` is the size of one compressed copy; ``cut`` is the interrupted round."""

    rounds: Sequence[Round]
    copy_bytes: int
    cut: Round | None = None

    def select(self, variant: str, link: Link, masters: int) -> list[Round]:
        return [
            result
            for result in self.rounds
            if (result.variant, result.link, result.masters) == (variant, link, masters)
        ]

    def took_s(self, variant: str, link: Link, masters: int) -> float | None:
        """Return the median; None if it was not measured."""
        return _median([result.took_s for result in self.select(variant, link, masters)])

    def sent_bytes(self, variant: str, link: Link, masters: int) -> float | None:
        """Return the median; None if it was not measured."""
        return _median([result.sent_bytes for result in self.select(variant, link, masters)])

    def fastest_baseline_s(self, link: Link, masters: int) -> float | None:
        times = [self.took_s(other, link, masters) for other in BASELINES]
        return min((time for time in times if time is not None), default=None)

    def resent(self) -> float | None:
        """Return the extra bytes that the cut caused, as a fraction of the bytes of an uninterrupted transfer."""
        if self.cut is None:
            return None
        whole = self.sent_bytes(self.cut.variant, self.cut.link, self.cut.masters)
        return self.cut.sent_bytes / whole - 1 if whole else None

    def lag_ms(self, variant: str) -> float | None:
        """Return the largest event loop lag in the variant's rounds."""
        lags = [result.child.metrics.lag_s for result in self.rounds if result.child and result.variant == variant]
        return max(lags) * 1000 if lags else None


def ratios(results: Results) -> str:
    """Compare the product with the link's limit and with the fastest baseline, one ratio per line."""
    return "\n".join(_lines(results))


def _lines(results: Results) -> Iterator[str]:
    for masters in MASTERS:
        took, min_s = results.took_s(OURS, SLOW, masters), SLOW.min_duration_s(results.copy_bytes)
        yield _line(f"limit-{masters}-masters-{SLOW.name}", _ratio(took, min_s))
    for masters in MASTERS:
        sent = results.sent_bytes(OURS, SLOW, masters)
        yield _line(f"bytes-{masters}-masters-{SLOW.name}", _ratio(sent, results.copy_bytes))
    for link in (FAST, UNSHAPED):
        for masters in MASTERS:
            ratio = _ratio(results.took_s(OURS, link, masters), results.fastest_baseline_s(link, masters))
            yield _line(f"fastest-other-{masters}-masters-{link.name}", ratio)
    yield _line("resent-after-cut", results.resent())
    for name, variant in (("event-loop-lag-ms", DEDICATED_CPU), ("event-loop-lag-ms-among-the-hosts", OURS)):
        yield _line(name, results.lag_ms(variant), digits=0)


def _line(name: str, value: float | None, *, digits: int = 2) -> str:
    text = "not measured" if value is None else f"{value:.{digits}f}"
    return f"ratio {name}: {text}"


def _ratio(value: float | None, other: float | None) -> float | None:
    return None if value is None or not other else value / other


def table(results: Results) -> str:
    """Return a Markdown table with one row per link, number of masters and variant."""
    rows = [
        "| link | masters | variant | time min | median | bytes over the link | in copies | of the limit | scaled |",
        "| --- | --: | --- | --: | --: | --: | --: | --: | --- |",
    ]
    combinations = itertools.product(LINKS, MASTERS, (OURS, NO_FAN_OUT, *BASELINES))
    played = [results.select(variant, link, masters) for link, masters, variant in combinations]
    rows += [_row(results, rounds) for rounds in played if rounds]
    if results.cut is not None:
        rows.append(_row(results, [results.cut], "cut at 50 %"))
    return "\n".join(rows)


def _row(results: Results, rounds: Sequence[Round], remark: str = "") -> str:
    first = rounds[0]
    times = [result.took_s for result in rounds]
    sent = statistics.median(result.sent_bytes for result in rounds)
    min_s = first.link.min_duration_s(results.copy_bytes)
    cells = (
        first.link.title,
        str(first.masters),
        f"{first.variant}, {remark}" if remark else first.variant,
        f"{min(times):.1f} s",
        f"{statistics.median(times):.1f} s",
        f"{sent / 1e6:,.0f} MB",
        f"{sent / results.copy_bytes:.2f}",
        f"{statistics.median(times) / min_s:.2f}" if min_s else "-",
        f"scaled x{first.scale}" if first.scale > 1 else "",
    )
    return f"| {' | '.join(cells)} |"


def usage_table(results: Results) -> str:
    """Return the product's peak resource usage on the laptop, one row per variant and number of masters."""
    rows = [
        "| variant | masters | CPU time | anonymous memory, peak | event loop's largest lag |",
        "| --- | --: | --: | --: | --: |",
    ]
    for (variant, masters), children in _group_children(results.rounds).items():
        cpu_s = max(child.metrics.cpu_s for child in children)
        lag_s = max(child.metrics.lag_s for child in children)
        memory = max(child.anonymous_bytes for child in children)
        values = f"{cpu_s:.1f} s | {memory / 1e6:.0f} MB | {lag_s * 1000:.0f} ms"
        rows.append(f"| {variant} | {masters} | {values} |")
    return "\n".join(rows)


def _group_children(results: Sequence[Round]) -> Mapping[tuple[str, int], list[ChildUsage]]:
    """Group the product's processes by variant and number of masters. Skip slices, whose values would be too low."""
    groups: dict[tuple[str, int], list[ChildUsage]] = {}
    for result in results:
        if result.child and result.scale == 1:
            groups.setdefault((result.variant, result.masters), []).append(result.child)
    return groups


def _median(values: Sequence[float]) -> float | None:
    return statistics.median(values) if values else None
