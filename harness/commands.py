"""Helpers to run local commands, run actions in parallel, and wait for conditions."""

import os
import subprocess
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

WITHIN_S = 90.0


class LabError(Exception):
    """A lab command failed. The message contains its output."""


def run(
    argv: list[str], stdin: bytes = b"", environment: dict[str, str] | None = None, within_s: float | None = None
) -> str:
    """Run a command and return its standard output. Raises LabError if it fails or times out."""
    variables = {**os.environ, **(environment or {})}
    try:
        result = subprocess.run(argv, input=stdin, capture_output=True, check=False, env=variables, timeout=within_s)
    except subprocess.TimeoutExpired as error:
        raise LabError(f"{' '.join(argv)}: no end within {within_s} s\n{(error.stderr or b'').decode()}") from error
    if result.returncode != 0:
        raise LabError(f"{' '.join(argv)}: exit {result.returncode}\n{result.stderr.decode(errors='replace')}")
    return result.stdout.decode()


def each[T](items: Iterable[T], action: Callable[[T], object]) -> None:
    """Run the action on all items in parallel. Wait for all of them, then raise the first error."""
    with ThreadPoolExecutor() as pool:
        for _ in pool.map(action, items):
            pass


def wait(done: Callable[[], bool], what: str, within_s: float = WITHIN_S) -> None:
    """Wait until the condition is true. Raises LabError on timeout."""
    deadline = time.monotonic() + within_s
    while not done():
        if time.monotonic() > deadline:
            raise LabError(f"no {what} within {within_s:.0f} s")
        time.sleep(0.3)
