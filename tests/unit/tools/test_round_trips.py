"""Test the counting of sequential round trips."""

from __future__ import annotations

import json
from dataclasses import asdict
from pathlib import Path

import pytest

from tools.bench.slow_link import count_sequential_requests
from tools.bench.traced import Call, round_trips, seconds


def test_parallel_calls_count_once_and_starting_a_shell_counts(tmp_path: Path) -> None:
    calls = (
        Call("claim", 0.0, 1.9, is_ready=False),
        Call("stop", 2.0, 2.7),
        Call("stop", 2.0, 2.8),  # in parallel on another host
        Call("stage", 2.9, 3.6),
        Call("stage", 3.6, 4.9, is_stream=True),  # streaming costs a round trip that is not a call
        Call("stage", 4.3, 4.9),
    )
    log = tmp_path / "calls.jsonl"
    log.write_text("".join(f"{json.dumps(asdict(call))}\n" for call in calls))
    assert round_trips(log, 0.6) == {"claim": 3, "stop": 1, "stage": 3}
    assert seconds(log) == pytest.approx({"claim": 2.0, "stop": 0.9, "stage": 2.0})


def test_proxy_counts_scripts_that_are_a_round_trip_apart() -> None:
    parallel, heartbeat, too_late = [(1.0, 4000), (1.1, 4000)], (1.8, 60), (9.0, 4000)
    assert count_sequential_requests([*parallel, heartbeat, (2.5, 4000), too_late], 0.0, 5.0, 0.6) == 2
