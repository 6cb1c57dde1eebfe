"""The program, with a log of its calls to hosts: `python -m tools.bench.traced LOG COMMAND...`.

`round_trips` counts the calls that followed one another. It does not depend on what else the machine does.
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

from orchestrator.adapters.ssh.ready import Process, ReadyShells
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.cli.main import main
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Phase
from orchestrator.engine.coordinator import Coordinator

BEFORE, RUN, AFTER = "look and plan", "settle, and copy the plan", "report"
STARTING = 2
"""Round trips to start a shell on a host."""


@dataclass(slots=True)
class Call:
    """A call to a host, in seconds, and the part of the run that it belongs to. ``waited_s`` is how long it waited for
    a shell. A ``stream`` begins when bytes may flow."""

    part: str
    began_s: float
    ended_s: float = 0.0
    waited_s: float = 0.0
    is_ready: bool = True
    is_stream: bool = False


def round_trips(log: Path, round_trip_s: float) -> Counter[str]:
    """Count the round trips of each part that followed one another: from the last call back to the first, each time to
    the one that ended last before."""
    calls = _calls(log)
    asked = [call for call in calls if not call.is_stream]
    found: Counter[str] = Counter()
    now_s = max(call.ended_s for call in asked)
    while before := [call for call in asked if call.ended_s <= now_s]:
        last = max(before, key=lambda call: call.ended_s)
        flowed = any(it.is_stream and it.began_s <= last.ended_s and now_s <= it.ended_s for it in calls)
        found[last.part] += 1 + round(last.waited_s / round_trip_s) + (0 if last.is_ready else STARTING)
        found[last.part] += int((now_s - last.ended_s) / round_trip_s) if flowed else 0
        now_s = last.began_s
    return found


def seconds(log: Path) -> dict[str, float]:
    """Return the seconds of each part: from its first call to the first one of the next part."""
    return {part: end_s - start_s for part, (start_s, end_s) in spans(log).items()}


def spans(log: Path) -> dict[str, tuple[float, float]]:
    """Return when each part began and ended, in monotonic seconds."""
    calls = sorted(_calls(log), key=lambda call: call.began_s)
    began: dict[str, float] = {}
    for call in calls:
        began.setdefault(call.part, call.began_s)
    edges = pairwise((*began.values(), max(call.ended_s for call in calls)))
    return dict(zip(began, edges, strict=True))


def _calls(log: Path) -> list[Call]:
    return [Call(**json.loads(line)) for line in log.read_text().splitlines()]


class Trace:
    """Writes a line for each call."""

    def __init__(self, log: Path) -> None:
        self.log = log.open("w", buffering=1)
        self.part = BEFORE
        self.call: ContextVar[Call] = ContextVar("call")

    @contextlib.contextmanager
    def called(self, **fields: Any) -> Any:
        call = Call(self.part, time.monotonic(), **fields)
        self.call.set(call)
        try:
            yield
        finally:
            call.ended_s = time.monotonic()
            self.log.write(json.dumps(asdict(call)) + "\n")

    def begin(self) -> None:
        """Let the program write to the log."""
        ask, channel, take = Shell.ask, Shell.channel, ReadyShells.take
        run, phase = Coordinator.run, Coordinator._phase

        async def asked(shell: Shell, words: Sequence[str], text: bytes = b"", **rest: Any) -> Output:
            with self.called():
                return await ask(shell, words, text, **rest)

        @contextlib.asynccontextmanager
        async def opened(shell: Shell, text: str) -> AsyncIterator[Process]:
            async with contextlib.AsyncExitStack() as stack:
                with self.called():
                    process = await stack.enter_async_context(channel(shell, text))
                nobody_waits = text.splitlines()[-1].startswith("heartbeat")
                with contextlib.nullcontext() if nobody_waits else self.called(is_stream=True):
                    yield process

        async def taken(shells: ReadyShells) -> Process | None:
            call, began_s = self.call.get(), time.monotonic()
            process = await take(shells)
            call.waited_s, call.is_ready = time.monotonic() - began_s, process is not None
            return process

        async def ran(coordinator: Coordinator) -> Any:
            self.part = RUN
            try:
                return await run(coordinator)
            finally:
                self.part = AFTER

        async def phased(coordinator: Coordinator, one: Phase) -> None:
            self.part = one.name
            await phase(coordinator, one)

        for where, name, new in (
            (Shell, "ask", asked),
            (Shell, "channel", opened),
            (ReadyShells, "take", taken),
            (Coordinator, "run", ran),
            (Coordinator, "_phase", phased),
        ):
            setattr(where, name, new)


if __name__ == "__main__":
    Trace(Path(sys.argv.pop(1))).begin()
    main()
