"""Why a run starts no new steps, and the last signal, which decides the exit code of an interrupted command."""

from __future__ import annotations

import signal
from dataclasses import dataclass

from orchestrator.errors import InterruptedRunError, NextStep, suggest_retry

_last_signal, _during_a_run = 0, False


@dataclass(slots=True)
class Stop:
    """Set by the first signal, or by a full disk on the laptop: no new steps start, and running ones finish.

    Before a run has begun, no step is running, and a signal ends the command at once.
    """

    signal_number: int = 0
    gracefully: bool = False
    disk: str = ""

    @property
    def requested(self) -> bool:
        return bool(self.signal_number or self.disk)


def record_signal(number: int, *, during_a_run: bool = False) -> None:
    """Remember a signal, and whether a plan was running when it arrived."""
    global _last_signal, _during_a_run
    _last_signal, _during_a_run = number, during_a_run


def interrupted_a_run() -> bool:
    """Return whether a plan was running at the last signal. Only then is there something to resume."""
    return _during_a_run


def interruption(message: str, next_step: NextStep | None = None) -> InterruptedRunError:
    """Return the error for the last signal, or for Ctrl-C if none is recorded. The default next step is a retry."""
    return InterruptedRunError(message, next_step or suggest_retry(), signal_number=_last_signal or signal.SIGINT)
