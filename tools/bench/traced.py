"""Run the product and log its calls to hosts: `python -m tools.bench.traced LOG COMMAND...`.

`round_trips` counts the sequential calls in that log. The count does not depend on the machine's load.
"""

from __future__ import annotations

import contextlib
import json
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextvars import ContextVar
from dataclasses import asdict, dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

from orchestrator.adapters.ssh.ready_shells import Process, ReadyShells
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.cli.main import main
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Phase
from orchestrator.engine.coordinator import Coordinator

BEFORE, RUN, AFTER = "look and plan", "settle, and copy the plan", "report"
SHELL_START_ROUND_TRIPS = 2
"""Round trips to start a shell on a host."""


@dataclass(slots=True)
class Call:
    """One call to a host, with times in seconds, and the part of the run that it belongs to.

    ``waited_s`` is how long the call waited for a shell. A stream starts when its channel is open for data.
    """

    part: str
    began_s: float
    ended_s: float = 0.0
    waited_s: float = 0.0
    is_ready: bool = True
    is_stream: bool = False


def round_trips(log: Path, round_trip_s: float) -> Counter[str]:
    """Count the sequential round trips of each part.

    Walk backwards from the last call, each time to the call that finished last before the current one started.
    """
    calls = _calls(log)
    requests = [call for call in calls if not call.is_stream]
    counts: Counter[str] = Counter()
    now_s = max(call.ended_s for call in requests)
    while finished := [call for call in requests if call.ended_s <= now_s]:
        last = max(finished, key=lambda call: call.ended_s)
        was_streaming = any(
            stream.is_stream and stream.began_s <= last.ended_s and now_s <= stream.ended_s for stream in calls
        )
        counts[last.part] += 1 + round(last.waited_s / round_trip_s) + (0 if last.is_ready else SHELL_START_ROUND_TRIPS)
        counts[last.part] += int((now_s - last.ended_s) / round_trip_s) if was_streaming else 0
        now_s = last.began_s
    return counts


def seconds(log: Path) -> dict[str, float]:
    """Return the duration of each part, from its first call to the first call of the next part."""
    return {part: end_s - start_s for part, (start_s, end_s) in spans(log).items()}


def spans(log: Path) -> dict[str, tuple[float, float]]:
    """Return when each part began and ended, in monotonic seconds."""
    calls = sorted(_calls(log), key=lambda call: call.began_s)
    started: dict[str, float] = {}
    for call in calls:
        started.setdefault(call.part, call.began_s)
    edges = pairwise((*started.values(), max(call.ended_s for call in calls)))
    return dict(zip(started, edges, strict=True))


def _calls(log: Path) -> list[Call]:
    return [Call(**json.loads(line)) for line in log.read_text().splitlines()]


class Trace:
    """Logs one JSON line for each call to a host."""

    def __init__(self, log: Path) -> None:
        self.log = log.open("w", buffering=1)
        self.part = BEFORE
        self.call: ContextVar[Call] = ContextVar("call")

    @contextlib.contextmanager
    def log_call(self, **fields: Any) -> Any:
        call = Call(self.part, time.monotonic(), **fields)
        self.call.set(call)
        try:
            yield
        finally:
            call.ended_s = time.monotonic()
            self.log.write(json.dumps(asdict(call)) + "\n")

    def install(self) -> None:
        """Patch the product so that it logs its calls."""
        ask, channel, take = Shell.run_once, Shell.open_channel, ReadyShells.take
        run, phase = Coordinator.run, Coordinator._run_phase

        async def traced_ask(shell: Shell, words: Sequence[str], text: bytes = b"", **rest: Any) -> Output:
            with self.log_call():
                return await ask(shell, words, text, **rest)

        @contextlib.asynccontextmanager
        async def traced_channel(shell: Shell, text: str) -> AsyncIterator[Process]:
            async with contextlib.AsyncExitStack() as stack:
                with self.log_call():
                    process = await stack.enter_async_context(channel(shell, text))
                is_heartbeat = text.splitlines()[-1].startswith("heartbeat")
                with contextlib.nullcontext() if is_heartbeat else self.log_call(is_stream=True):
                    yield process

        async def traced_take(shells: ReadyShells) -> Process | None:
            call, started_s = self.call.get(), time.monotonic()
            process = await take(shells)
            call.waited_s, call.is_ready = time.monotonic() - started_s, process is not None
            return process

        async def traced_run(coordinator: Coordinator) -> Any:
            self.part = RUN
            try:
                return await run(coordinator)
            finally:
                self.part = AFTER

        async def traced_phase(coordinator: Coordinator, current: Phase) -> None:
            self.part = current.name
            await phase(coordinator, current)

        for owner, name, wrapper in (
            (Shell, "run_once", traced_ask),
            (Shell, "open_channel", traced_channel),
            (ReadyShells, "take", traced_take),
            (Coordinator, "run", traced_run),
            (Coordinator, "_run_phase", traced_phase),
        ):
            setattr(owner, name, wrapper)


if __name__ == "__main__":
    Trace(Path(sys.argv.pop(1))).install()
    main()
