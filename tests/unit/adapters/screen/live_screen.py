"""A live screen that writes into memory."""

import io

from rich.console import Console

from orchestrator.adapters.screen.live import LiveReporter
from tests.support.screens import text_of


def _terminal(width: int = 80) -> Console:
    return Console(
        file=io.StringIO(),
        force_terminal=True,
        color_system=None,
        width=width,
        height=40,
        markup=False,
        highlight=False,
    )


def _screen(reporter: LiveReporter, width: int = 80) -> list[str]:
    """Return the lines that a terminal of the given width currently shows."""
    console = Console(file=io.StringIO(), width=width, color_system=None, markup=False, highlight=False)
    console.print(reporter.render())
    return text_of(console).splitlines()
