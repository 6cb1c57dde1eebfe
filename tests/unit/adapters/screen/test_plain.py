"""Progress as plain lines, with a clock that the test advances."""

import io
import time

import pytest

from orchestrator.adapters.screen import plain
from orchestrator.adapters.screen.plain import PlainReporter
from orchestrator.core.runs.phases import PHASES
from tests.support.screens import ManualClock
from tests.unit.adapters.screen.plain_screen import Screen

MIB = 1 << 20


def test_phase_and_steps_are_printed(screen: Screen) -> None:
    report = screen.reporter
    report.phase("stop", "stop the services", ("master-1", "master-2"))
    report.step("master-1", "stop.unit.kublr/master-1", "acting", "stop kublr.service")
    screen.clock.now_s += 12
    report.step("master-1", "stop.unit.kublr/master-1", "done")
    report.step("master-2", "stop.unit.kublr/master-2", "already")
    report.step("master-2", "down.unit.docker/master-2", "failed", "failed (exit 1): no such unit")
    assert screen.lines() == [
        "03:10:00Z phase 5/13 stop: stop the services",
        "03:10:00Z master-1 stop.unit.kublr acting: stop kublr.service",
        "03:10:12Z master-1 stop.unit.kublr done (12s)",
        "03:10:12Z master-2 stop.unit.kublr already done",
        "03:10:12Z master-2 down.unit.docker failed (0s): failed (exit 1): no such unit",
    ]


def test_phases_are_counted_as_in_the_plan(clock: ManualClock) -> None:
    screen = Screen(clock, phases=("claim", "workers", "release"))
    screen.reporter.phase("workers", "restart", ("worker-1",))
    screen.reporter.phase("other", "unknown", ())
    assert screen.lines() == ["03:10:00Z phase 2/3 workers: restart", "03:10:00Z phase other: unknown"]


def test_a_phase_without_steps_has_no_line(clock: ManualClock) -> None:
    screen = Screen(clock, verbose=0)
    screen.reporter.phase("volumes", "persistent volumes", ())
    assert screen.lines() == []


def test_all_phases_are_known(screen: Screen) -> None:
    for name in PHASES:
        screen.reporter.phase(name, "", ())
    assert [line.split()[2] for line in screen.lines()] == [f"{number}/13" for number in range(1, 14)]


def test_heartbeat_after_thirty_seconds_of_silence(screen: Screen) -> None:
    screen.reporter.phase("keep", "keep a copy", ("master-1", "master-2"))
    screen.reporter.step("master-1", "keep.copy/master-1", "acting", "copy the old data")
    screen.reporter.step("master-2", "keep.copy/master-2", "done")
    screen.lines()
    assert screen.tick(29) == []
    assert screen.tick(1) == ["03:10:30Z master-1 keep.copy in progress: copy the old data (30s)"]
    assert screen.tick(60) == [
        "03:11:00Z master-1 keep.copy in progress: copy the old data (1m)",
        "03:11:30Z master-1 keep.copy in progress: copy the old data (1m30s)",
    ]


def test_heartbeat_shows_barrier_reason(screen: Screen) -> None:
    screen.reporter.phase("api", "wait for the API servers", ())
    screen.lines()
    assert screen.tick(30) == ["03:10:30Z phase 11/13 api still checking the hosts (30s)"]
    screen.reporter.waiting("api", {"master-3": "not ready"})
    assert screen.lines() == ["03:10:30Z master-3 api.barrier waiting: not ready"]
    assert screen.tick(30) == ["03:11:00Z phase 11/13 api still waiting: master-3: not ready (1m)"]


def test_no_heartbeat_before_first_phase_or_during_prompt(screen: Screen) -> None:
    assert screen.tick(100) == []
    screen.reporter.phase("volumes", "persistent volumes", ())
    screen.lines()
    with screen.reporter.suspended():
        assert screen.tick(100) == []
    assert len(screen.tick(1)) == 1


def test_only_phases_failures_and_heartbeats_are_printed_by_default(clock: ManualClock) -> None:
    screen = Screen(clock)
    screen.reporter.phase("stage", "copy", ("master-1", "master-2"))
    for host in ("master-1", "master-2", "master-3"):
        screen.reporter.step(host, f"stage.push/{host}", "acting", "copy the snapshot")
    screen.reporter.step("master-1", "stage.push/master-1", "done")
    screen.reporter.step("master-2", "stage.push/master-2", "failed", "no space left")
    screen.reporter.waiting("stage", {"master-1": "not synced"})
    assert screen.tick(30) == [
        "03:10:00Z phase 3/13 stage: copy",
        "03:10:00Z master-2 failed (0s): copy the snapshot: no space left",
        "03:10:30Z master-3 in progress: copy the snapshot (30s)",
    ]


def test_verbose_prints_every_reason(clock: ManualClock) -> None:
    screen = Screen(clock, verbose=1)
    for reason in ("a", "a", "b"):
        screen.reporter.waiting("stop", {"master-1": reason})
    assert [line[-1] for line in screen.lines()] == ["a", "b"]


def test_slow_transfer_is_printed_every_ten_seconds(screen: Screen) -> None:
    screen.reporter.phase("stage", "bring", ("master-1",))
    screen.reporter.step("master-1", "stage.push/master-1", "acting", "copy the snapshot")
    screen.lines()
    lines: list[str] = []
    for second in range(31):
        screen.reporter.transfer_progress("master-1", second * MIB, 1000 * MIB)
        lines += screen.tick(1)
    assert lines == [
        "03:10:10Z master-1 stage.push 1% of 1000.0 MiB, 1.0 MiB/s, 16m30s left",
        "03:10:20Z master-1 stage.push 2% of 1000.0 MiB, 1.0 MiB/s, 16m20s left",
        "03:10:30Z master-1 stage.push 3% of 1000.0 MiB, 1.0 MiB/s, 16m10s left",
    ]


def test_fast_transfer_is_printed_every_tenth_at_most_every_two_seconds(screen: Screen) -> None:
    screen.reporter.phase("stage", "bring", ("master-1",))
    screen.lines()
    for percent in range(0, 100, 10):
        screen.reporter.transfer_progress("master-1", percent * MIB, 100 * MIB)
        screen.clock.now_s += 1
    assert [line.split()[2] for line in screen.lines()] == ["20%", "40%", "60%", "80%"]


def test_rate_of_resumed_push_counts_only_moved_bytes(screen: Screen) -> None:
    screen.reporter.transfer_progress("master-1", 900 * MIB, 1000 * MIB)
    screen.clock.now_s += 10
    screen.reporter.transfer_progress("master-1", 950 * MIB, 1000 * MIB)
    assert screen.lines() == ["03:10:10Z master-1 95% of 1000.0 MiB, 5.0 MiB/s, 10s left"]


def test_copy_without_a_step_ends_with_its_last_byte(screen: Screen) -> None:
    """Reading a snapshot on the laptop does not belong to any step."""
    screen.reporter.transfer_progress("laptop", 0, 10)
    screen.reporter.transfer_progress("laptop", 10, 10)
    assert screen.tick(60) == []
    screen.reporter.transfer_progress("laptop", 5, 10)
    assert screen.tick(30)[-1].endswith("laptop still copying: 50% of 10 B (30s)")


def test_new_step_resets_transfer(screen: Screen) -> None:
    screen.reporter.phase("stage", "bring", ("master-1",))
    screen.reporter.transfer_progress("master-1", 5, 10)
    screen.reporter.step("master-1", "keep.copy/master-1", "acting", "copy")
    screen.lines()
    assert screen.tick(30) == ["03:10:30Z master-1 keep.copy in progress: copy (30s)"]


def test_host_output_is_sanitised_to_one_line(screen: Screen) -> None:
    screen.reporter.step("master-1", "stop.unit.kublr/master-1", "failed", "a\nb\x1b[2J")
    screen.reporter.waiting("stop", {"master-2": "c\r\nd\x07"})
    screen.reporter.note("e\nf")
    text = screen.stream.getvalue()
    assert "\x1b" not in text
    assert [line[10:] for line in screen.lines()] == [
        "master-1 stop.unit.kublr failed (0s): a b?[2J",
        "master-2 stop.barrier waiting: c d?",
        "e f",
    ]


class ClosedTerminal(io.StringIO):
    """A terminal that was closed."""

    def write(self, _: str) -> int:
        raise OSError(5, "Input/output error")


def test_closed_terminal_does_not_end_run(clock: ManualClock) -> None:
    reporter = PlainReporter(ClosedTerminal(), clock)
    reporter.phase("stop", "stop", ())
    reporter.note("nobody reads this")


def test_heartbeat_thread_runs_while_entered(clock: ManualClock, monkeypatch: pytest.MonkeyPatch) -> None:
    """The heartbeat continues while the command waits for a host, and stops when the reporter exits."""
    monkeypatch.setattr(plain, "BEAT_S", 0.01)
    screen = Screen(clock)
    with screen.reporter:
        screen.reporter.phase("keep", "keep", ())
        screen.lines()
        clock.now_s += 31
        deadline = time.monotonic() + 10
        while not screen.stream.getvalue() and time.monotonic() < deadline:
            time.sleep(0.01)
    assert screen.lines() == ["03:10:31Z phase 7/13 keep still checking the hosts (31s)"]
    clock.now_s += 100
    time.sleep(0.1)
    assert screen.lines() == []


def test_rolling_restart_prints_a_count_now_and_then_and_the_first_failures(clock: ManualClock) -> None:
    screen = Screen(clock, phases=("workers",))
    hosts = tuple(f"worker-{number}" for number in range(500))
    screen.reporter.phase("workers", "restart", hosts)
    for done, host in enumerate(hosts[:120], start=1):
        screen.reporter.step(host, f"workers.restart/{host}", "done")
        screen.reporter.restart_progress(done, 500, 371)
    assert screen.tick(30)[1:] == ["03:10:30Z phase 1/1 workers: 120 of 500, about 6m left"]

    for host in hosts[120:]:
        screen.reporter.step(host, f"workers.restart/{host}", "failed", "why")
    *named, rest = screen.lines()
    assert len(named) == 10
    assert rest.endswith("more steps have failed: the report lists them all")
