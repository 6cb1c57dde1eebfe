"""Shows the progress of a running plan on a terminal. Each host has one line, which is redrawn continuously."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from types import TracebackType

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.table import Table
from rich.text import Text

from orchestrator.adapters.screen.board import ACTING, ALREADY_DONE, FAILED, WAITING, HostStatusLine, ProgressBoard
from orchestrator.adapters.screen.layout import print_lines, print_whole
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import ShellLine, format_duration, printable
from orchestrator.ports import Clock

REFRESHES_PER_S = 8
MAX_HOSTS_IN_FULL_VIEW = 20
"""With up to this many hosts, every host has a line on the screen."""
SHORT_VIEW_LINES = 10
"""With more hosts, only this many lines are shown: first failed hosts, then those with the oldest running steps."""

_STYLES = {ACTING: "cyan", WAITING: "yellow", FAILED: "bold red", ALREADY_DONE: "dim", "done": "green"}


class LiveReporter:
    """A ``ports.Reporter`` for terminals. Use it as a context manager; the live display is removed on exit.

    Finished phases, failures and notes are printed as ordinary lines above the display, and remain on the screen.
    """

    def __init__(
        self, console: Console, clock: Clock, *, phases: Sequence[str] = tuple(PhaseName), verbose: int = 0
    ) -> None:
        self._console = console
        self._clock = clock
        self._verbose = verbose
        self._board = ProgressBoard(clock, phases)
        self._started_at_s = clock.steady_time()
        self._live: Live | None = None
        self._open_questions = 0

    def __enter__(self) -> LiveReporter:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._print_phase_end("done" if kind is None else "halted")
        self._hide()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Hide the display while the operator answers a question."""
        self._hide()
        self._open_questions += 1
        try:
            yield
        finally:
            self._open_questions -= 1
            if self._board.phase_name:
                self._show()

    def begin(self, phases: tuple[str, ...]) -> None:
        """Record the names of the plan's phases, for headings such as `phase 5/12`."""
        self._board.phases = phases

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        """Print that the previous phase is done, and show the new phase."""
        self._print_phase_end("done")
        self._board.start_phase(name, title, hosts)
        self._show()

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        """Update the host's line, and print a permanent line if the step failed.

        With ``verbose``, print a permanent line for every finished step.
        """
        line = self._board.record_step(host, step, state, detail)
        if self._verbose and not line.in_progress:
            style = _STYLES[FAILED] if state == FAILED else "dim"
            self._print(Text(line.describe_end(names_step=True), style=style))
        elif state == FAILED and (failure := self._board.describe_failure(line)):
            self._print(Text(failure, style=_STYLES[FAILED]))

    def restart_progress(self, done: int, total: int, left_s: float | None) -> None:
        """Show the count in the heading."""
        self._board.record_restarts(done, total, left_s)

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        """Show how much of a file the host has received."""
        self._board.record_transfer(host, done_bytes, total_bytes)
        if self._board.phase_name or done_bytes < total_bytes:
            self._show()
        else:
            self._hide()  # the first phase has not started, and the operator may be prompted next

    def waiting(self, phase: str, reasons: dict[str, str]) -> None:
        """Show why each host has not yet passed the barrier, the check that ends the phase."""
        self._board.record_barrier_reasons(reasons)

    def note(self, text: str) -> None:
        """Log a note, and print it as a permanent line."""
        logging.getLogger(__name__).info("%s", text)
        if isinstance(text, ShellLine):
            with suppress(OSError):
                print_whole(self._console, text, "  ")
            return
        prefix = f"{self._board.heading}: " if self._board.phase_name else ""
        self._print(Text(prefix + printable(text)))

    def render(self) -> RenderableType:
        """Return the live display: the phase, then one line per host. The rich library calls this from a thread."""
        board, now_s = self._board, self._clock.monotonic()
        lines = tuple(board.lines.values())
        shown = lines if len(lines) <= MAX_HOSTS_IN_FULL_VIEW else _most_relevant(lines)[:SHORT_VIEW_LINES]
        summary = _hidden_hosts_summary(lines, shown)
        if board.restarts and not self._verbose:  # the heading has the count, and this host holds up the batch
            shown = _most_relevant([line for line in lines if line.in_progress])[:1]
            summary = ()
        table = Table.grid(padding=(0, 2), expand=True)
        table.width = self._console.width - len("^C")  # an echoed ^C after a full line would shift the display
        table.add_column(no_wrap=True, max_width=24, overflow="ellipsis")
        table.add_column(no_wrap=True, ratio=1, overflow="ellipsis")
        table.add_column(no_wrap=True, justify="right")
        barrier_reasons = dict(board.barrier_reasons)
        for line in shown:
            reason = "" if line.in_progress else barrier_reasons.pop(line.host, "")
            elapsed = format_duration(line.elapsed_s(now_s)) if line.state else ""
            step = f"{line.step}  " if self._verbose and line.step else ""
            table.add_row(line.host, Text.assemble(step, _status_text(line, reason, now_s)), elapsed)
        for host, reason in list(barrier_reasons.items())[:SHORT_VIEW_LINES]:
            table.add_row(host, Text(f"waiting: {reason}", style=_STYLES[WAITING]), "")
        return Group(self._heading(), table, *summary)

    def _heading(self) -> Text:
        total = format_duration(self._clock.steady_time() - self._started_at_s)
        if not self._board.phase_name:
            return Text(f"{total} since the start", style="dim")
        heading = Text(no_wrap=True, overflow="ellipsis")
        heading.append(self._board.heading, style="bold")
        heading.append(f"  {format_duration(self._board.elapsed_s)} ({total} elapsed)  ", style="dim")
        return heading.append(self._board.activity)

    def _print_phase_end(self, result: str) -> None:
        if self._board.phase_name:
            took = format_duration(self._board.elapsed_s)
            style = "green"
            if result == "halted":
                style = "red"
            elif any(line.state == FAILED for line in self._board.lines.values()):
                style = "yellow"
            self._print(Text(f"{self._board.heading} {result} ({took})", style=style))

    def _show(self) -> None:
        if self._live is None and not self._open_questions:
            self._live = Live(
                console=self._console,
                get_renderable=self.render,
                refresh_per_second=REFRESHES_PER_S,
                transient=True,
                redirect_stdout=False,  # stdout is for results
            )
            with suppress(OSError):
                self._live.start(refresh=True)

    def _hide(self) -> None:
        live, self._live = self._live, None
        if live:
            with suppress(OSError):
                live.stop()

    def _print(self, text: Text) -> None:
        # A broken terminal must not stop the plan. Its progress is recorded on the hosts and in the journal anyway.
        with suppress(OSError):
            print_lines(self._console, (text.plain,), str(text.style))


def _status_text(line: HostStatusLine, barrier_reason: str, now_s: float) -> Text:
    if barrier_reason:
        return Text(f"waiting: {barrier_reason}", style=_STYLES[WAITING])
    if line.transfer:
        return Text(line.transfer.describe(now_s), style=_STYLES[ACTING])
    text = {ACTING: line.title or "running", ALREADY_DONE: "already done"}.get(line.state, line.state)
    if line.state in (WAITING, FAILED) and line.detail:
        text = f"{line.state}: {line.detail}"
    return Text(text, style=_STYLES.get(line.state, ""))


def _most_relevant(lines: Sequence[HostStatusLine]) -> tuple[HostStatusLine, ...]:
    """Return the lines of the failed hosts, and then those of the busy hosts. Older steps come first."""
    relevant = (line for line in lines if line.in_progress or line.state == FAILED)
    return tuple(sorted(relevant, key=lambda line: (line.state != FAILED, line.since_s)))


def _hidden_hosts_summary(lines: Sequence[HostStatusLine], shown: Sequence[HostStatusLine]) -> tuple[Text, ...]:
    if len(shown) == len(lines):
        return ()
    finished = sum(1 for line in lines if line.took_s is not None)
    failed = sum(1 for line in lines if line.state == FAILED)
    busy = sum(1 for line in lines if line.in_progress)
    summary = f"{finished} of {len(lines)} hosts done, {failed} of them failed; {busy} running"
    return (Text(f"{summary}; {len(lines) - len(shown)} not shown", style="dim"),)
