"""Prints the progress of a running plan as plain lines that are never redrawn, for logs, pipes and dumb terminals."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TextIO

from orchestrator.adapters.screen.board import (
    ACTING,
    ALREADY_DONE,
    WAITING,
    HostStatusLine,
    ProgressBoard,
    TransferMeter,
)
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import format_duration, printable, truncate_list
from orchestrator.ports import Clock

HEARTBEAT_S = 30.0
"""After this long without output, a heartbeat line shows what is still in progress."""
BEAT_S = 1.0
"""How often the heartbeat thread checks whether a heartbeat line is due."""
REASON_INTERVAL_S = 10.0
"""The minimum time between two lines that say why the same host is waiting."""
PROGRESS_INTERVAL_S = 10.0
"""The progress of a transfer is printed at this interval."""
PROGRESS_STEP_PERCENT = 10
"""A transfer's progress is printed before the interval is over if it has gained this many percentage points."""
MIN_PROGRESS_INTERVAL_S = 2.0
"""The minimum time between two progress lines, so that a fast transfer does not flood the log."""


class PlainReporter:
    """A ``ports.Reporter`` that prints lines of the form `HH:MM:SSZ host step state (12s)`.

    Use it as a context manager, which starts a thread that prints a heartbeat line if there has been no output for a
    while. The reason why a host is waiting is printed whenever the reason changes. Unless ``verbose`` is set, this
    happens at most every 10 s per host.
    """

    def __init__(
        self, stream: TextIO, clock: Clock, *, phases: Sequence[str] = tuple(PhaseName), verbose: int = 0
    ) -> None:
        self._stream = stream
        self._clock = clock
        self._verbose = verbose
        self._board = ProgressBoard(clock, phases)
        self._printed_reasons: dict[str, tuple[str, float]] = {}
        self._printed_progress: dict[str, tuple[int, float]] = {}
        self._last_print_s = clock.monotonic()
        self._stopped = threading.Event()
        self._is_suspended = False

    def __enter__(self) -> PlainReporter:
        threading.Thread(target=self._run_heartbeat, name="heartbeat", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Pause the heartbeat while the operator answers a question."""
        self._is_suspended = True
        try:
            yield
        finally:
            self._is_suspended = False

    def begin(self, phases: tuple[str, ...]) -> None:
        """Record the names of the plan's phases, for headings such as `phase 5/12`."""
        self._board.phases = phases

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        """Print the heading of a new phase."""
        self._board.start_phase(name, title, hosts)
        self._printed_reasons, self._printed_progress = {}, {}
        self._print(f"{self._board.heading}: {self._board.title}")

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        """Print the new state of a step on a host."""
        line = self._board.record_step(host, step, state, detail)
        if state == WAITING:
            self._print_reason(host, line.step, line.detail)
        elif state == ACTING:
            self._printed_progress.pop(host, None)
            self._print(_with_detail(f"{host} {line.step} {state}", line.detail))
        elif state == ALREADY_DONE:
            self._print(f"{host} {line.step} already done")
        else:
            self._print(_with_detail(f"{host} {line.step} {state} ({format_duration(line.took_s or 0)})", line.detail))

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        """Print the progress of a transfer, if enough has changed since the last progress line."""
        transfer = self._board.record_transfer(host, done_bytes, total_bytes)
        now_s = self._clock.monotonic()
        if self._should_print_progress(host, transfer, now_s):
            self._printed_progress[host] = (transfer.percent, now_s)
            self._print(_with_host_and_step(self._board.lines[host], transfer.describe(now_s)))

    def waiting(self, phase: str, reasons: dict[str, str]) -> None:
        """Print why each host has not yet passed the barrier, the check that ends the phase."""
        self._board.record_barrier_reasons(reasons)
        for host, reason in self._board.barrier_reasons.items():
            self._print_reason(host, f"{phase}.barrier", reason)

    def note(self, text: str) -> None:
        """Log a note and print it."""
        logging.getLogger(__name__).info("%s", text)
        self._print(printable(text))

    def print_heartbeat_if_due(self) -> None:
        """Print what is still in progress, if nothing has been printed for 30 s."""
        now_s = self._clock.monotonic()
        if self._is_suspended or now_s - self._last_print_s < HEARTBEAT_S:
            return
        lines = [line for line in tuple(self._board.lines.values()) if line.in_progress]
        lines.sort(key=lambda line: line.since_s)
        for text in truncate_list([_heartbeat_text(line, now_s) for line in lines]):
            self._print(text)
        if self._board.phase_name and not lines:
            reasons = "; ".join(f"{host}: {reason}" for host, reason in self._board.barrier_reasons.items())
            activity = f"waiting: {reasons}" if reasons else "checking the hosts"
            self._print(f"{self._board.heading} still {activity} ({format_duration(self._board.elapsed_s)})")

    def _run_heartbeat(self) -> None:
        while not self._stopped.wait(BEAT_S):
            self.print_heartbeat_if_due()

    def _should_print_progress(self, host: str, transfer: TransferMeter, now_s: float) -> bool:
        """Return whether a progress line is due: after 10 s, or after another 10 % and at least 2 s."""
        percent, printed_at_s = self._printed_progress.setdefault(host, (transfer.percent, now_s))
        gained_percent, elapsed_s = transfer.percent - percent, now_s - printed_at_s
        return elapsed_s >= PROGRESS_INTERVAL_S or (
            gained_percent >= PROGRESS_STEP_PERCENT and elapsed_s >= MIN_PROGRESS_INTERVAL_S
        )

    def _print_reason(self, host: str, step: str, reason: str) -> None:
        now_s = self._clock.monotonic()
        last_reason, printed_at_s = self._printed_reasons.get(host, ("", -REASON_INTERVAL_S))
        if reason != last_reason and (self._verbose or now_s - printed_at_s >= REASON_INTERVAL_S):
            self._printed_reasons[host] = (reason, now_s)
            self._print(f"{host} {step} waiting: {reason}")

    def _print(self, text: str) -> None:
        self._last_print_s = self._clock.monotonic()
        # A broken stream must not stop the plan. Its progress is recorded on the hosts and in the journal anyway.
        with suppress(OSError, ValueError):
            self._stream.write(f"{self._clock.now_utc()[11:19]}Z {text}\n")
            self._stream.flush()


def _heartbeat_text(line: HostStatusLine, now_s: float) -> str:
    status = line.transfer.describe(now_s) if line.transfer else _with_detail(line.state, line.detail)
    return _with_host_and_step(line, f"still {status} ({format_duration(line.elapsed_s(now_s))})")


def _with_host_and_step(line: HostStatusLine, text: str) -> str:
    return " ".join(word for word in (line.host, line.step, text) if word)


def _with_detail(text: str, detail: str) -> str:
    return f"{text}: {detail}" if detail else text
