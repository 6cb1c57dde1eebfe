"""The live display of a run, rendered into memory, and the choice of reporter for a stream."""

import io
import re
import sys

import pytest
from rich.console import Console
from rich.file_proxy import FileProxy

from harness.terminal_text import lines_of
from orchestrator.adapters.screen.errors import print_error
from orchestrator.adapters.screen.live import LiveReporter
from orchestrator.adapters.screen.plain import PlainReporter
from orchestrator.adapters.screen.reporters import QuietReporter, make_reporter, stderr_console
from orchestrator.core.model.step_name import PhaseName
from tests.support.screens import ManualClock, Printed
from tests.unit.adapters.screen.live_screen import _screen, _terminal

MIB = 1 << 20


@pytest.fixture
def reporter(clock: ManualClock) -> LiveReporter:
    """Return a reporter that has not been entered, so that tests can inspect what it would render."""
    return LiveReporter(_terminal(), clock)


def test_one_line_per_host(reporter: LiveReporter, clock: ManualClock) -> None:
    with reporter:
        reporter.phase("stage", "copy the snapshot to every master", ("master-1", "master-2", "master-3"))
        reporter.step("master-1", "stage.push/master-1", "acting", "copy the snapshot")
        reporter.step("master-2", "stage.push/master-2", "acting", "copy the snapshot")
        reporter.transfer_progress("master-1", 0, 400 * MIB)
        clock.now_s += 4
        reporter.transfer_progress("master-1", 100 * MIB, 400 * MIB)
        reporter.step("master-2", "stage.push/master-2", "done")
        assert _screen(reporter) == [
            "phase 3/13 stage  4s (4s elapsed)  copy the snapshot to every master",
            "master-1  25% of 400.0 MiB, 25.0 MiB/s, 12s left                            4s",
            "master-2  done                                                              4s",
            "master-3",
        ]


def test_barrier_shows_reasons(reporter: LiveReporter, clock: ManualClock) -> None:
    with reporter:
        reporter.phase("stop", "stop", ("master-1", "master-2"))
        for host in ("master-1", "master-2"):
            reporter.step(host, f"down.unit.docker/{host}", "acting", "stop docker.service")
            reporter.step(host, f"down.unit.docker/{host}", "done")
        clock.now_s += 3
        reporter.waiting("stop", {"master-2": "port 2380 still listens"})
        assert _screen(reporter) == [
            "phase 5/13 stop  3s (3s elapsed)  all steps have finished; checking every host",
            "master-1  done                                                              0s",
            "master-2  waiting: port 2380 still listens                                  0s",
        ]
        reporter.phase("api", "wait", ())
        reporter.waiting("api", {"master-3": "not ready"})
        assert _screen(reporter)[1].split() == ["master-3", "waiting:", "not", "ready"]


def test_long_reason_is_truncated_to_line(reporter: LiveReporter) -> None:
    with reporter:
        reporter.phase("start", "start", ("master-1",))
        reporter.step("master-1", "start.services/master-1", "waiting", "no response on the peer port yet " * 5)
        lines = _screen(reporter)
    assert len(lines) == 2
    assert len(lines[1]) == 78  # the echo of Ctrl-C fits behind it
    assert "…" in lines[1]


def test_many_hosts_show_only_failed_and_busy_ones(reporter: LiveReporter) -> None:
    hosts = tuple(f"worker-{number}" for number in range(1, 101))
    with reporter:
        reporter.phase("workers", "restart the workers", hosts)
        for number, host in enumerate(hosts[:40]):
            reporter.step(host, f"workers.restart/{host}", "acting", "reboot")
            if number < 37:
                reporter.step(host, f"workers.restart/{host}", "failed" if number == 5 else "done", "why")
        lines = _screen(reporter)
    assert [line.split()[0] for line in lines[1:-1]] == ["worker-6", "worker-38", "worker-39", "worker-40"]
    assert lines[-1] == "37 of 100 hosts done, 1 of them failed; 3 running; 96 not shown"


def test_only_plain_lines_remain_at_end(clock: ManualClock) -> None:
    console = _terminal()
    with LiveReporter(console, clock) as reporter:
        reporter.note("connecting to 5 hosts")
        reporter.phase("claim", "take", ("master-1",))
        clock.now_s += 2
        reporter.phase("volumes", "volumes", ("master-1",))
        reporter.note("policy `none`")
        reporter.step("master-1", "volumes.pause/master-1", "failed", "nobody answered")
    remaining = _replayed(console)
    assert remaining == [
        "connecting to 5 hosts",
        "phase 1/13 claim done (2s)",
        "phase 9/13 volumes: policy `none`",
        "master-1 failed (0s): nobody answered",
        "phase 9/13 volumes done (0s)",
    ]


def test_phase_that_raised_is_halted(clock: ManualClock) -> None:
    console = _terminal()
    reporter = LiveReporter(console, clock)
    with pytest.raises(RuntimeError), reporter:
        reporter.phase("stop", "stop", ())
        raise RuntimeError
    assert _replayed(console) == ["phase 5/13 stop halted (0s)"]


def test_display_stops_after_transfer_before_first_phase(clock: ManualClock) -> None:
    """The confirmation prompt comes next, and nothing may be drawn over it."""
    console = _terminal()
    with LiveReporter(console, clock) as reporter:
        reporter.transfer_progress("laptop", 5 * MIB, 10 * MIB)
        assert _is_drawing()
        reporter.transfer_progress("laptop", 10 * MIB, 10 * MIB)
        assert not _is_drawing()
    assert _replayed(console) == []


def test_suspended_hides_and_restores_display(clock: ManualClock) -> None:
    console = _terminal()
    with LiveReporter(console, clock) as reporter:
        reporter.phase("volumes", "volumes", ("master-1",))
        assert _is_drawing()
        with reporter.suspended():
            assert not _is_drawing()
        assert _is_drawing()
    assert not _is_drawing()


def test_results_on_stdout_are_not_redirected(clock: ManualClock, capsys: pytest.CaptureFixture[str]) -> None:
    console = _terminal()
    with LiveReporter(console, clock) as reporter:
        reporter.phase("stop", "stop", ())
        print("a result")
    assert capsys.readouterr().out == "a result\n"


def _is_drawing() -> bool:
    """While rich draws, it proxies what others write to stderr."""
    return isinstance(sys.stderr, FileProxy)


def _replayed(console: Console) -> list[str]:
    assert isinstance(console.file, io.StringIO)
    return [line.rstrip() for line in lines_of(console.file.getvalue()) if line.strip()]


# --- Which reporter -----------------------------------------------------------------------------------


def _stderr(monkeypatch: pytest.MonkeyPatch, *, terminal: bool, **environment: str) -> io.StringIO:
    for name in ("NO_COLOR", "FORCE_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {"TERM": "xterm-256color", **environment}.items():
        monkeypatch.setenv(name, value)
    stream = io.StringIO()
    stream.isatty = lambda: terminal  # type: ignore[method-assign]
    monkeypatch.setattr(sys, "stderr", stream)
    return stream


def _report_sample_run(reporter: LiveReporter | PlainReporter | QuietReporter) -> None:
    with reporter:
        reporter.begin(tuple(PhaseName))
        reporter.phase("stop", "stop", ("master-1",))
        reporter.step("master-1", "stop.unit.kublr/master-1", "acting", "stop kublr.service")
        reporter.step("master-1", "stop.unit.kublr/master-1", "failed", "why")
        reporter.transfer_progress("master-1", 1, 2)
        reporter.waiting("stop", {"master-1": "because"})
        reporter.note("note")
        with reporter.suspended():
            pass


def test_terminal_gets_live_display(monkeypatch: pytest.MonkeyPatch, clock: ManualClock) -> None:
    stream = _stderr(monkeypatch, terminal=True)
    _report_sample_run(make_reporter(clock=clock))
    assert "\x1b[?25l" in stream.getvalue()  # hides the cursor
    assert "\x1b[1;31m" in stream.getvalue()


def test_no_color_keeps_live_display(monkeypatch: pytest.MonkeyPatch, clock: ManualClock) -> None:
    stream = _stderr(monkeypatch, terminal=True, NO_COLOR="1")
    _report_sample_run(make_reporter(clock=clock))
    assert "\x1b[?25l" in stream.getvalue()
    assert not re.search(r"\x1b\[[0-9;]*3[0-7]m", stream.getvalue())


@pytest.mark.parametrize("environment", [{}, {"FORCE_COLOR": "1"}, {"TTY_INTERACTIVE": "1"}])
def test_pipe_gets_plain_lines(
    monkeypatch: pytest.MonkeyPatch, clock: ManualClock, environment: dict[str, str]
) -> None:
    stream = _stderr(monkeypatch, terminal=False, **environment)
    _report_sample_run(make_reporter(clock=clock))
    assert "\x1b" not in stream.getvalue()
    assert "03:10:00Z phase 5/13 stop: stop\n" in stream.getvalue()


def test_dumb_terminal_gets_plain_lines(monkeypatch: pytest.MonkeyPatch, clock: ManualClock) -> None:
    stream = _stderr(monkeypatch, terminal=True, TERM="dumb")
    _report_sample_run(make_reporter(clock=clock))
    assert "\x1b" not in stream.getvalue()
    assert "03:10:00Z phase 5/13 stop: stop\n" in stream.getvalue()


def test_quiet_prints_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = _stderr(monkeypatch, terminal=True)
    _report_sample_run(make_reporter(quiet=True))
    assert stream.getvalue() == ""


def test_force_color_colours_error_in_pipe(
    monkeypatch: pytest.MonkeyPatch, printed: Printed, clock: ManualClock
) -> None:
    stream = _stderr(monkeypatch, terminal=False, FORCE_COLOR="1")
    from orchestrator.errors import RefusedError

    print_error(stderr_console(), RefusedError("x"))
    assert stream.getvalue().startswith("\x1b[1;31merror: ")


def test_rolling_restart_shows_a_count_and_the_slowest_host(reporter: LiveReporter, clock: ManualClock) -> None:
    hosts = tuple(f"worker-{number}" for number in range(500))
    with reporter:
        reporter.phase("workers", "restart", hosts)
        for host in hosts[120:170]:
            reporter.step(host, f"workers.restart/{host}", "acting", "reboot")
            clock.now_s += 1
        reporter.restart_progress(120, 500, 371)
        heading, slowest = _screen(reporter)
    assert heading.endswith("restart: 120 of 500, about 6m left")
    assert slowest.startswith("worker-120 ")
