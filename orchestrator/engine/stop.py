"""Track requests to stop the execution of a plan, and remember the last signal.

The last signal determines the exit code of an interrupted command.
"""

import signal
from dataclasses import dataclass

from orchestrator.errors import InterruptedRunError, NextStep, suggest_retry

IMMEDIATE_EXIT = "interrupted; steps already running on hosts will finish on their own"
_last_signal = 0
_during_a_run = False


@dataclass(slots=True)
class StopState:
    """Whether, and why, the run must stop. It then starts no new steps, and lets the running ones finish.

    Attributes:
        signal_number: The first signal that was received, or 0.
        is_plan_running: Whether the plan has started. Until then, a signal makes the command exit at once.
        disk_error: The error message if the journal could not be written, usually because the laptop's disk is full.
    """

    signal_number: int = 0
    is_plan_running: bool = False
    disk_error: str = ""

    @property
    def requested(self) -> bool:
        return bool(self.signal_number or self.disk_error)


def record_signal(number: int, *, during_a_run: bool = False) -> None:
    global _last_signal, _during_a_run
    _last_signal = number
    _during_a_run = during_a_run


def was_run_interrupted() -> bool:
    """Return whether a plan was running when the last signal arrived. Only then is there something to resume."""
    return _during_a_run


def interruption_error(message: str, next_step: NextStep | None = None) -> InterruptedRunError:
    """Return the error that reports the last signal. If none is recorded, assume SIGINT.

    Without ``next_step``, the error suggests running the command again.
    """
    return InterruptedRunError(message, next_step or suggest_retry(), signal_number=_last_signal or signal.SIGINT)
