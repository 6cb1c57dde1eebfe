"""`make docs-pictures`: render the documentation's screenshots from the files of a demo restore.

`python -m tools.docs.pictures DIRECTORY` renders another run, whose plan, journal and report are in DIRECTORY.
"""

from __future__ import annotations

import io
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from rich.console import Console

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.adapters.screen.live import LiveReporter
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.screen.run_tables import print_status
from orchestrator.cli.choices import Choices, render
from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.report.run_status import RunStatus, summarize_status
from orchestrator.core.runs.down import still_down
from orchestrator.core.runs.timeline import Event, find_outage, to_unix_time
from orchestrator.errors import suggest_command
from tests.support.browser import chromium
from tests.support.screens import ManualClock
from tools.docs.markdown import ROOT

PICTURES = ROOT / "docs" / "pictures"
COLUMNS, MAX_BYTES = 80, 100_000
INVENTORY = "orchestrator.yml"
RENDER = partial(render, typed=Choices(), inventory=INVENTORY)
LAPTOP, SNAPSHOT = "ana@laptop", "/home/ana/backup.db"
"""The screenshots show these instead of the machine and the path that the demo really used."""
_FONTS = re.compile(r"@font-face \{.*?\}\s*", re.DOTALL)


def terminal() -> Console:
    return Console(file=io.StringIO(), record=True, width=COLUMNS, markup=False, emoji=False, highlight=False)


def save(console: Console, name: str, command: str) -> None:
    """Save the console's output as SVG, without the fonts that a browser would load from other sites."""
    svg = console.export_svg(title=f"orchestrator {command}", unique_id=name)
    (PICTURES / f"{name}.svg").write_text(_FONTS.sub("", svg), encoding="utf-8")


def draw_status(plan: Plan, events: Sequence[Event]) -> None:
    """Draw what `status` showed between the first attempt, which was interrupted, and the second."""
    second = [event["kind"] for event in events].index("attempt", 1)
    first, now_s = events[:second], to_unix_time(str(events[second]["at_utc"]))
    first_event = first[0]
    claim = Claim(plan.run, str(first_event["attempt"]), LAPTOP, str(first_event["at_utc"]), None)
    records: dict[str, list[ActionRecord]] = {host.name: [] for host in plan.inventory.hosts}
    for event in (event for event in first if event["kind"] == "step-ended"):
        name, _, host = str(event["step"]).partition("/")
        records[host].append(ActionRecord(name, 1, ActionState.ENDED, 0))
    claims = dict.fromkeys(plan.masters, claim)
    console = terminal()
    run_outlook = summarize_status(
        plan, records, claims, "", find_outage(plan, first), now_s, still_down(plan, records)
    )
    print_status(console, RunStatus(plan, records, claims, run_outlook, render=RENDER))
    save(console, "status", "status")


def draw_live(plan: Plan, events: Sequence[Event]) -> None:
    """Draw the live progress display while the masters start."""
    phase = next(candidate for candidate in plan.phases if candidate.name == "start")
    titles = {step.id: step.title for step in phase.steps}
    begin = next(number for number, event in enumerate(events) if event.get("phase") == "start")
    clock = ManualClock(to_unix_time(str(events[begin - 1]["at_utc"])))
    console = terminal()
    with LiveReporter(Console(file=io.StringIO(), width=COLUMNS), clock) as reporter:
        reporter.phase(phase.name, phase.title, plan.masters)
        for event in (event for event in events[begin + 1 :] if event["kind"] != "step-queued"):
            host, step = str(event.get("step", "")).partition("/")[2], str(event.get("step", ""))
            clock.now_s = to_unix_time(str(event["at_utc"]))
            if event["kind"] == "step-ended" and step.startswith("start.services"):
                break
            state = "acting" if event["kind"] == "step-started" else "done"
            reporter.step(host, step, state, titles.get(step, ""))
        console.print(reporter.render())
    save(console, "live", "restore")


def draw(directory: Path) -> None:
    """Draw all pictures of a run that was interrupted once."""
    PICTURES.mkdir(exist_ok=True)
    plan = Plan.model_validate_json((directory / "plan.json").read_text(encoding="utf-8"))
    plan = plan.model_copy(update={"snapshot_path": SNAPSHOT})
    events = tuple(read_journal(directory))
    console = terminal()
    next_step = suggest_command("restore", snapshot=SNAPSHOT)
    print_plan(console, PlanPreview(plan, next_step=next_step, render=RENDER))
    save(console, "plan", "plan --snapshot backup.db")
    draw_status(plan, events)
    draw_live(plan, events)
    chromium(directory / "report.html", "--window-size=900,670", f"--screenshot={PICTURES / 'report.png'}")


def main(folders: Sequence[str]) -> int:
    if folders:
        draw(Path(folders[0]))
    else:
        demo = ROOT / ".cache" / "pictures"
        subprocess.run([sys.executable, "-m", "tools.demo", "--folder", str(demo), "--newcomer"], check=True)
        (page,) = demo.glob("laptop/newcomer/state/orchestrator/*/*/report.html")
        draw(page.parent)
        shutil.rmtree(demo)
    large = [path.name for path in PICTURES.iterdir() if path.stat().st_size > MAX_BYTES]
    if large:
        print(f"error: larger than {MAX_BYTES} bytes: {', '.join(large)}", file=sys.stderr)
    return len(large)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
