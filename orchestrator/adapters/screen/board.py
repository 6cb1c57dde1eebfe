"""Tracks what each host is doing while a plan runs. `LiveReporter` and `PlainReporter` display this state.

A plan consists of phases. In each phase the hosts run steps, and then a final check, the barrier, must pass.
"""

import logging
import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from orchestrator.core.text import MAX_LISTED, format_duration, format_size, printable
from orchestrator.ports import Clock

ACTING, WAITING, ALREADY_DONE, FAILED = "acting", "waiting", "already", "failed"
"""The states of a step. ACTING means that it is running. A fifth state, `done`, means that it has succeeded."""
COPIED = "copied"
"""The state of a host, or of the operator's machine, after a file transfer that was not part of a step."""


@dataclass(slots=True)
class TransferMeter:
    """The progress of one file transfer.

    Attributes:
        first_bytes: The number of bytes that had been transferred at the first progress report. They do not count
            toward the rate, because a resumed transfer does not start at zero.
        first_at_s: The time of the first report, on the monotonic clock.
    """

    first_bytes: int
    first_at_s: float
    done_bytes: int
    total_bytes: int

    @property
    def percent(self) -> int:
        return 100 * self.done_bytes // self.total_bytes if self.total_bytes else 100

    def describe(self, now_s: float) -> str:
        """Return a text such as `45% of 412.0 MiB, 98.1 MiB/s, 2s left`. Rate and time are omitted until known."""
        text = f"{self.percent}% of {format_size(self.total_bytes)}"
        moved_bytes, seconds = self.done_bytes - self.first_bytes, now_s - self.first_at_s
        if moved_bytes <= 0 or seconds <= 0:
            return text
        rate = moved_bytes / seconds
        return f"{text}, {format_size(rate)}/s, {format_duration((self.total_bytes - self.done_bytes) / rate)} left"


@dataclass(slots=True)
class HostStatusLine:
    """One host's line in the progress display: its latest step and the state of that step.

    Attributes:
        since_s: When the step started, on the monotonic clock.
        title: What the step does, in the operator's words. It is empty if the step did not have to start.
        state: One of the states at the top of this module, or empty before the host's first step.
        detail: A remark on the state, such as the reason for a failure.
        took_s: How long the step took, or None if it has not finished.
        transfer: The progress of the host's current file transfer, if any.
    """

    host: str
    since_s: float
    step: str = ""
    state: str = ""
    detail: str = ""
    title: str = ""
    took_s: float | None = None
    transfer: TransferMeter | None = None

    @property
    def in_progress(self) -> bool:
        """Whether the step is running or waiting."""
        return self.state in (ACTING, WAITING)

    def describe_end(self, *, names_step: bool) -> str:
        """Say how the step ended, and how long it took."""
        state = "already done" if self.state == ALREADY_DONE else f"{self.state} ({format_duration(self.took_s or 0)})"
        parts = (f"{self.host} {self.step} {state}",) if names_step else (f"{self.host} {state}", self.title)
        return ": ".join(filter(None, (*parts, self.detail)))

    def elapsed_s(self, now_s: float) -> float:
        """Return the seconds since the step started, or the step's duration if it has finished."""
        return now_s - self.since_s if self.took_s is None else self.took_s


@dataclass(slots=True)
class ProgressBoard:
    """The progress of the current phase.

    Attributes:
        phases: The names of all phases of the plan, in order.
        phase_name: The name of the current phase. It is empty before the first phase.
        title: The description of the current phase.
        since_s: When the current phase started, on the monotonic clock.
        lines: The status line of each host, by host name.
        barrier_reasons: The reason why each host has not yet passed the phase's barrier, by host name.
        restarts: The progress of a rolling restart, such as `120 of 500, about 6m left`. It is empty in other phases.
        failures: How many steps have failed in this phase.
    """

    clock: Clock
    phases: Sequence[str]
    phase_name: str = ""
    title: str = ""
    since_s: float = 0.0
    lines: dict[str, HostStatusLine] = field(default_factory=dict)
    barrier_reasons: dict[str, str] = field(default_factory=dict)
    restarts: str = ""
    failures: int = 0

    @property
    def heading(self) -> str:
        """The heading, such as `phase 5/12 stop`."""
        if self.phase_name not in self.phases:
            return f"phase {self.phase_name}"
        return f"phase {list(self.phases).index(self.phase_name) + 1}/{len(self.phases)} {self.phase_name}"

    @property
    def elapsed_s(self) -> float:
        """The seconds since the current phase started."""
        return self.clock.monotonic() - self.since_s

    @property
    def activity(self) -> str:
        """The phase's title. Once all steps have ended, it is a note that the hosts are being checked."""
        if self.restarts:
            return f"{self.title}: {self.restarts}"
        lines = tuple(self.lines.values())
        all_finished = lines and all(line.took_s is not None for line in lines)
        return "all steps have finished; checking every host" if all_finished else self.title

    def start_phase(self, name: str, title: str, hosts: Sequence[str]) -> None:
        """Start a new phase, with an empty line for each host."""
        now_s = self.clock.monotonic()
        self.phase_name, self.title, self.since_s, self.barrier_reasons = name, printable(title), now_s, {}
        self.lines = {host: HostStatusLine(host, now_s) for host in hosts}
        self.restarts = ""
        self.failures = 0

    def record_step(self, host: str, step: str, state: str, detail: str) -> HostStatusLine:
        """Record the state of a step on the host's line, and return the line.

        A step keeps its start time across changes of its state.
        """
        name, now_s = step.partition("/")[0], self.clock.monotonic()
        line = self.lines.get(host)
        if line is None or line.step != name:
            line = self.lines[host] = HostStatusLine(host, now_s, name)
        line.state, line.detail = state, printable(detail)
        if state == ACTING:
            line.title = line.detail
            line.took_s = None
        if state == FAILED:
            self.failures += 1
        if state != WAITING:
            logging.getLogger(__name__).debug("%s: step %s %s", host, name, state)
        if not line.in_progress:
            line.took_s, line.transfer = now_s - line.since_s, None
        return line

    def record_transfer(self, host: str, done_bytes: int, total_bytes: int) -> TransferMeter:
        """Record the progress of a transfer on the host's line, and return that progress.

        If the transfer is not part of a step, its last byte sets the line's state to ``COPIED``.
        """
        now_s = self.clock.monotonic()
        line = self.lines.get(host)
        if line is None or line.state == COPIED:
            line = self.lines[host] = HostStatusLine(host, now_s, state=ACTING)
        if line.transfer is None or line.transfer.total_bytes != total_bytes:
            line.transfer = TransferMeter(done_bytes, now_s, done_bytes, total_bytes)
        line.transfer.done_bytes = done_bytes
        transfer = line.transfer
        if line.state == ACTING and not line.step and done_bytes >= total_bytes:
            line.state, line.took_s, line.transfer = COPIED, now_s - line.since_s, None
        return transfer

    def describe_failure(self, line: HostStatusLine) -> str | None:
        """Return the line for a step that has just failed, unless so many have that the screen would fill."""
        if self.failures <= MAX_LISTED:
            return line.describe_end(names_step=False)
        if self.failures == MAX_LISTED + 1:
            return "more steps have failed: the report lists them all"
        return None

    def record_restarts(self, done: int, total: int, left_s: float | None) -> None:
        self.restarts = f"{done:,} of {total:,}"
        if left_s is not None:
            rounded_s = round(left_s / 60) * 60 if left_s >= 60 else math.ceil(left_s / 10) * 10
            self.restarts += f", about {format_duration(rounded_s)} left"

    def record_barrier_reasons(self, reasons: dict[str, str]) -> None:
        """Record why the phase's barrier is still waiting for each host."""
        self.barrier_reasons = {host: printable(reason) for host, reason in reasons.items()}
