"""Prints the progress of a running plan as plain lines that are never redrawn, for logs, pipes and dumb terminals."""

import logging
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TextIO

from orchestrator.adapters.screen.board import (
    ACTING,
    FAILED,
    WAITING,
    HostStatusLine,
    ProgressBoard,
    TransferMeter,
)
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import format_duration, one_line, printable, truncate_list
from orchestrator.ports import Clock

HEARTBEAT_S = 30.0
"""After this long without output, a heartbeat line shows what is still in progress."""
BEAT_S = 1.0
"""How often the heartbeat thread checks whether a heartbeat line is due."""
PROGRESS_INTERVAL_S = 10.0
"""The progress of a transfer is printed at this interval."""
PROGRESS_STEP_PERCENT = 10
"""A transfer's progress is printed before the interval is over if it has gained this many percentage points."""
MIN_PROGRESS_INTERVAL_S = 2.0
"""The minimum time between two progress lines, so that a fast transfer does not flood the log."""


class PlainReporter:
    """A ``ports.Reporter`` that prints a line for each phase and each failure.

    Use it as a context manager, which starts a thread that prints a heartbeat line if there has been no output for a
    while. With ``verbose``, it also prints each step, each transfer, and each new reason why a host is waiting.
    """

    def __init__(
        self, stream: TextIO, clock: Clock, *, phases: Sequence[str] = tuple(PhaseName), verbose: int = 0
    ) -> None:
        self._stream = stream
        self._clock = clock
        self._verbose = verbose
        self._board = ProgressBoard(clock, phases)
        self._printed_reasons: dict[str, str] = {}
        self._printed_progress: dict[str, tuple[int, float]] = {}
        self._last_print_s = clock.monotonic()
        self._stopped = threading.Event()
        self._open_questions = 0

    def __enter__(self) -> PlainReporter:
        threading.Thread(target=self._run_heartbeat, name="heartbeat", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Pause the heartbeat while the operator answers a question."""
        self._open_questions += 1
        try:
            yield
        finally:
            self._open_questions -= 1

    def begin(self, phases: tuple[str, ...]) -> None:
        """Record the names of the plan's phases, for headings such as `phase 5/12`."""
        self._board.phases = phases

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        """Print the heading of a new phase, unless it is a phase of the plan in which no host has a step."""
        self._board.start_phase(name, title, hosts)
        self._printed_reasons, self._printed_progress = {}, {}
        if hosts or self._verbose or name not in self._board.phases:
            self._print(f"{self._board.heading}: {self._board.title}")

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        """Print the new state of a step on a host."""
        line = self._board.record_step(host, step, state, detail)
        if not self._verbose:
            if state == FAILED and (failure := self._board.describe_failure(line)):
                self._print(failure)
        elif state == WAITING:
            self._print_reason(host, line.step, line.detail)
        elif state == ACTING:
            self._printed_progress.pop(host, None)
            self._print(_with_detail(f"{host} {line.step} {state}", line.detail))
        else:
            self._print(line.describe_end(names_step=True))

    def restart_progress(self, done: int, total: int, left_s: float | None) -> None:
        """Keep the count for the heartbeat line, and print the last one."""
        previous = self._board.restarts
        self._board.record_restarts(done, total, left_s)
        if done == total and self._board.restarts != previous:
            self._print(f"{self._board.heading}: {self._board.restarts}")

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        """Print the progress of a transfer, if enough has changed since the last progress line."""
        transfer = self._board.record_transfer(host, done_bytes, total_bytes)
        now_s = self._clock.monotonic()
        if (self._verbose or not self._board.phase_name) and self._should_print_progress(host, transfer, now_s):
            self._printed_progress[host] = (transfer.percent, now_s)
            self._print(f"{self._subject(self._board.lines[host])} {transfer.describe(now_s)}")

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
        if self._open_questions or now_s - self._last_print_s < HEARTBEAT_S:
            return
        lines = [line for line in tuple(self._board.lines.values()) if line.in_progress]
        lines.sort(key=lambda line: line.since_s)
        texts = [f"{self._subject(line)} {_heartbeat_text(line, now_s)}" for line in lines]
        if self._board.restarts:  # the oldest step holds up the batch
            self._print("; ".join((f"{self._board.heading}: {self._board.restarts}", *texts[:1])))
            return
        for text in truncate_list(texts):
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
        if self._verbose and reason != self._printed_reasons.get(host):
            self._printed_reasons[host] = reason
            self._print(f"{host} {step} waiting: {reason}")

    def _subject(self, line: HostStatusLine) -> str:
        return f"{line.host} {line.step}" if self._verbose and line.step else line.host

    def _print(self, text: str) -> None:
        self._last_print_s = self._clock.monotonic()
        # A broken stream must not stop the plan. Its progress is recorded on the hosts and in the journal anyway.
        with suppress(OSError, ValueError):
            self._stream.write(f"{self._clock.now_utc()[11:19]}Z {one_line(text)}\n")
            self._stream.flush()


def _heartbeat_text(line: HostStatusLine, now_s: float) -> str:
    if line.transfer:
        status = f"still copying: {line.transfer.describe(now_s)}"
    elif line.state == ACTING:
        status = _with_detail("in progress", line.detail)
    else:
        status = _with_detail("still waiting", line.detail)
    return f"{status} ({format_duration(line.elapsed_s(now_s))})"


def _with_detail(text: str, detail: str) -> str:
    return f"{text}: {detail}" if detail else text
