"""Writes the report of a run next to its journal, or that of a rehearsal: JSON, HTML and Markdown."""

from __future__ import annotations

import logging
import os
from pathlib import Path

from orchestrator.adapters.build import this_release
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import read_journal
from orchestrator.adapters.stores.spool import refused
from orchestrator.adapters.templates import read_templates
from orchestrator.app.runs.history import RunState, find_run, newest_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, run_folder
from orchestrator.core.model.plan import Plan
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.pages import HTML, MARKDOWN, page, rehearsal_page
from orchestrator.core.report.rehearsal import rehearsal_json
from orchestrator.core.report.run_report import End, Report, make_report, read_report
from orchestrator.core.runs.markers import number
from orchestrator.core.runs.status import is_released
from orchestrator.core.runs.timeline import all_attempts
from orchestrator.errors import UsageError
from orchestrator.formats import NewerFormatError

FILES = {"report.html": HTML, "report.md": MARKDOWN}
DOCUMENT = "report.json"


def write_after(plan: Plan, clock: SystemClock, end: End | None = None) -> Path | None:
    """Write the report at the end of an attempt; return its HTML page. Never raises: the run has ended as it has, and
    a report that cannot be written changes nothing about that."""
    folder = run_folder(plan.inventory.cluster, plan.run)
    try:
        events = tuple(read_journal(folder))
        return write(folder, make_report(plan, events, clock.now_utc(), clock.time(), end=end))
    except Exception:
        logging.getLogger(__name__).exception("cannot write the report of run %s", plan.run)
        return None


async def make_again(cluster: Cluster, run: str | None) -> tuple[Report, Path]:
    """Write the report of a run, or of the newest, once more, with what its hosts tell; return it and its HTML page.

    This laptop's own report is taken if it knows the newest attempt: it has the result, too. Raises OrchestratorError.
    """
    state = await (find_run(cluster, run) if run else newest_run(cluster))
    plan = await state.plan(cluster)
    folder = run_folder(plan.inventory.cluster, plan.run)
    known = _known(folder, state)
    if known is None:
        events = all_attempts(read_journal(folder), state.events)
        now_utc, now_s = cluster.clock.now_utc(), cluster.clock.time()
        known = make_report(
            plan,
            events,
            now_utc,
            now_s,
            is_done=is_released(plan, state.records),
            is_running=any(it.is_held for it in state.claims.values()),
        )
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    return known, write(folder, known)


def _known(folder: Path, state: RunState) -> Report | None:
    """The report that this laptop has written at the end of the newest attempt. It has the proof, too."""
    try:
        found = read_report((folder / DOCUMENT).read_bytes())
    except NewerFormatError as error:
        raise UsageError(f"{folder / DOCUMENT} is {error}") from error
    except (OSError, ValueError):
        return None
    is_newest = bool(found.attempts) and number(found.attempts[-1].attempt) == state.newest_attempt
    return found if is_newest and found.result else None


def write(folder: Path, report: Report) -> Path:
    """Write the three files; return the HTML page. Raises OSError."""
    templates = read_templates()
    texts = {DOCUMENT: report.model_dump_json(indent=2)}
    texts |= {name: page(templates, template, report) for name, template in FILES.items()}
    return _write_files(folder, texts)


def write_rehearsal(folder: Path, address: str, found: Rehearsal) -> Path:
    """Write the three files of a rehearsal; return the HTML page. Raises UsageError."""
    templates = read_templates()
    about = {"when": SystemClock().now_utc(), "who": f"{laptop()}, with orchestrator {this_release()}"}
    texts = {DOCUMENT: rehearsal_json(address, found).model_dump_json(indent=2)}
    for kind in ("html", "md"):
        texts[f"report.{kind}"] = rehearsal_page(templates, f"report/rehearsal.{kind}", address, found, about)
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        return _write_files(folder, texts)
    except OSError as error:
        raise refused(folder, error) from error


def _write_files(folder: Path, texts: dict[str, str]) -> Path:
    """Write each file by a rename, readable only by this user; return the HTML page."""
    for name, text in texts.items():
        part = folder / f".{name}.part"
        part.unlink(missing_ok=True)
        with open(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:  # noqa: PTH123
            file.write(text)
        part.replace(folder / name)
    return folder / "report.html"
