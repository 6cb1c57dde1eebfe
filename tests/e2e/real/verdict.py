"""Collects the judgements of one restore. A restore takes minutes, so the first harm must not hide the others."""

from collections.abc import Iterator
from contextlib import contextmanager

from harness.commands import LabError
from harness.real.hosts import log_progress


class Verdict:
    """A context manager that fails at its end, and names every requirement that was violated."""

    def __init__(self) -> None:
        self._violations: list[str] = []

    def __enter__(self) -> Verdict:
        return self

    def __exit__(self, *_: object) -> None:
        assert not self._violations, "violated:\n" + "\n".join(self._violations)

    @contextmanager
    def requires(self, requirement: str) -> Iterator[None]:
        """Record a failed assertion or wait in the block, and go on after the block."""
        try:
            yield
        except (AssertionError, LabError) as error:
            self._violations.append(f"- {requirement}: {error}")
            log_progress(f"VIOLATED {requirement}: {error}")
        else:
            log_progress(f"met      {requirement}")
