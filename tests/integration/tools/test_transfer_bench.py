"""Test the parts of `make bench-transfer` that need no lab: its file, its time budget and its results."""

from __future__ import annotations

import time
import zlib
from pathlib import Path

from tests.e2e.lab.lab import Lab
from tools.bench.transfer import Bench
from tools.bench.transfer_file import SCALE, Sample, content
from tools.bench.transfer_link import FAST, SLOW, UNSHAPED, Link
from tools.bench.transfer_ours import ChildUsage, TransferMetrics
from tools.bench.transfer_results import (
    ANSIBLE,
    DEDICATED_CPU,
    NO_FAN_OUT,
    OURS,
    PYINFRA,
    SCP,
    Results,
    Round,
    ratios,
    table,
)

COPY = 200_000_000


def test_file_is_reproducible_and_compresses_five_times() -> None:
    whole = b"".join(content(2_000_000))
    assert len(whole) == 2_000_000
    assert b"".join(content(200_000)) == whole[:200_000]
    assert 4 < len(whole) / len(zlib.compress(whole)) < 6


def rounds(variant: str, link: Link, took_s: float, sent_bytes: float = COPY) -> list[Round]:
    """Return rounds with three masters, and with five in twice the time."""
    child = (
        ChildUsage(TransferMetrics(took_s, lag_s=0.034, cpu_s=7), 40_000_000) if variant in (OURS, NO_FAN_OUT) else None
    )
    scale = 10 if link is SLOW and variant != OURS else 1
    return [
        Round(variant, link, masters, took_s * factor, sent_bytes, scale, child) for masters, factor in ((3, 1), (5, 2))
    ]


FULL = Results(
    [
        *rounds(OURS, SLOW, 33.6, 1.02 * COPY),
        *rounds(SCP, SLOW, 500, 3e9),
        *rounds(NO_FAN_OUT, SLOW, 490, 3e9),
        *rounds(OURS, FAST, 9),
        *rounds(OURS, FAST, 11),
        *rounds(SCP, FAST, 20),
        *rounds(PYINFRA, FAST, 60),
        Round(
            DEDICATED_CPU,
            UNSHAPED,
            3,
            12,
            COPY,
            child=ChildUsage(TransferMetrics(12, lag_s=0.012, cpu_s=5), 40_000_000),
        ),
        *rounds(OURS, UNSHAPED, 12),
        *rounds(SCP, UNSHAPED, 10),
        *rounds(ANSIBLE, UNSHAPED, 60),
        *rounds(NO_FAN_OUT, UNSHAPED, 5),
    ],
    COPY,
    Round(OURS, SLOW, 3, 40, 1.05 * COPY),
)


def test_slow_rounds_use_slice_or_are_left_out() -> None:
    sample = Sample(Path("file"), 10**9, "")
    bench = Bench(Lab(), sample, sample, time.monotonic() + 100)
    assert bench.scale_of(PYINFRA, FAST, 3) == 1  # no time is known yet
    bench.durations_s[PYINFRA, FAST, 3] = 90.0
    assert (
        bench.scale_of(PYINFRA, FAST, 3),
        bench.scale_of(PYINFRA, UNSHAPED, 3),
        bench.scale_of(PYINFRA, UNSHAPED, 5),
    ) == (1, 1, SCALE)
    bench.deadline_s -= 50
    assert (bench.scale_of(PYINFRA, FAST, 3), bench.scale_of(PYINFRA, UNSHAPED, 3)) == (0, SCALE)
    assert (bench.scale_of(OURS, SLOW, 3), bench.scale_of(SCP, SLOW, 3)) == (1, SCALE)
    bench.deadline_s -= 50
    assert bench.scale_of(PYINFRA, UNSHAPED, 3) == 0


def test_ratios_compare_with_the_limit_and_the_fastest_baseline() -> None:
    assert ratios(FULL).splitlines() == [
        "ratio limit-3-masters-50mbit: 1.05",
        "ratio limit-5-masters-50mbit: 2.10",
        "ratio bytes-3-masters-50mbit: 1.02",
        "ratio bytes-5-masters-50mbit: 1.02",
        "ratio fastest-other-3-masters-1gbit: 0.50",
        "ratio fastest-other-5-masters-1gbit: 0.50",
        "ratio fastest-other-3-masters-unshaped: 1.20",
        "ratio fastest-other-5-masters-unshaped: 1.20",
        "ratio resent-after-cut: 0.03",
        "ratio event-loop-lag-ms: 12",
        "ratio event-loop-lag-ms-among-the-hosts: 34",
    ]


def test_missing_results_are_marked() -> None:
    lines = ratios(Results(rounds(SCP, FAST, 20), COPY)).splitlines()
    assert len(lines) == 11
    assert all("not measured" in line for line in lines)


def test_scaled_row_is_marked() -> None:
    rows = {row.split(" | ")[2]: row for row in table(FULL).splitlines() if row.startswith("| 50 Mbit/s | 3")}
    assert "scaled x10" in rows[SCP]
    assert "scaled" not in rows[OURS]
    assert "| 1.05 |" in rows[OURS]
