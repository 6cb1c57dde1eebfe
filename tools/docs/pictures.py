"""`make docs-pictures`: draw the documentation's screenshots from what a demo restore sent to its terminal.

`python -m tools.docs.pictures DIRECTORY` draws them from an earlier `tools.demo --newcomer --folder DIRECTORY`.
"""

import io
import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from rich.console import Console
from rich.text import Text

from harness.browser import chromium
from harness.terminal_text import lines_of
from tools.demo.narration import COLUMNS
from tools.demo.newcomer import RECORDINGS
from tools.docs.markdown import ROOT

PICTURES = ROOT / "docs" / "pictures"
MAX_BYTES = 100_000
SHOWN_HOME = "~"
"""Replaces the newcomer's home, which is in a temporary directory."""
_ERASE_LINE = "\r\x1b[2K"
_FONTS = re.compile(r"@font-face \{.*?\}\s*", re.DOTALL)


def save(console: Console, name: str, command: str) -> None:
    """Save the console's output as SVG, without the fonts that a browser would load from other sites."""
    svg = console.export_svg(title=f"orchestrator {command}", unique_id=name)
    (PICTURES / f"{name}.svg").write_text(_FONTS.sub("", svg), encoding="utf-8")


def screen_lines(output: str) -> list[Text]:
    return [Text.from_ansi(line) for line in lines_of(output.rstrip())]


def draw_lines(lines: Sequence[Text], name: str, command: str) -> None:
    width = max(COLUMNS, *map(len, lines))  # so that no command is broken across lines
    console = Console(file=io.StringIO(), record=True, width=width, markup=False, emoji=False, highlight=False)
    for line in lines:
        console.print(line)
    save(console, name, command)


def live_frame(output: str, phase: str) -> list[Text]:
    """Return the screen as it was halfway through a phase. Every redraw begins by erasing a line."""
    headings = list(re.finditer(rf"phase \d+/\d+ {phase}\b.*elapsed", output))
    if not headings:
        raise RuntimeError(f"the live display never showed the phase {phase}")
    heading = headings[len(headings) // 2]
    return screen_lines(output[: output.index(_ERASE_LINE, heading.end())])


def draw(demo: Path) -> None:
    home = demo.resolve() / "laptop" / "newcomer"

    def read(path: Path) -> str:
        return path.read_bytes().decode().replace(str(home), SHOWN_HOME)

    recorded = {path.name: read(path) for path in (home / RECORDINGS).iterdir()}
    draw_lines(screen_lines(recorded["status"]), "status", "status")
    draw_lines(live_frame(recorded["resume"], "start"), "live", "resume")
    (report,) = home.glob("state/orchestrator/*/*/report.html")
    page = home / "picture.html"
    page.write_text(read(report), encoding="utf-8")
    chromium(page, "--window-size=900,690", f"--screenshot={PICTURES / 'report.png'}")


def main(folders: Sequence[str]) -> int:
    if folders:
        draw(Path(folders[0]))
    else:
        with tempfile.TemporaryDirectory(prefix="demo-") as demo:  # short, so that no line wraps because of it
            subprocess.run([sys.executable, "-m", "tools.demo", "--folder", demo, "--newcomer"], check=True)
            draw(Path(demo))
    large = [path.name for path in PICTURES.iterdir() if path.stat().st_size > MAX_BYTES]
    if large:
        print(f"error: larger than {MAX_BYTES} bytes: {', '.join(large)}", file=sys.stderr)
    return len(large)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
