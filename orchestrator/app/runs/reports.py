"""Write the report of a run or a rehearsal as JSON, HTML and Markdown, next to the run's journal."""

import os
import sys
from hashlib import sha256
from pathlib import Path

from orchestrator.adapters.build import release_label
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import read_journal
from orchestrator.adapters.stores.spool import cannot_write_error, create_private_file
from orchestrator.adapters.templates import read_templates
from orchestrator.adapters.user_file import MAX_GENERATED_BYTES, read_file
from orchestrator.app.runs.history import RunState, newest_run, require_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name, local_run_directory
from orchestrator.app.session.session import Session
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.backups.rehearsal import rehearsal_json
from orchestrator.core.report.runs.pages import HTML_TEMPLATE, MARKDOWN_TEMPLATE, render_rehearsal, render_report
from orchestrator.core.report.runs.stored_report import RunReport, WrittenReport, make_report, read_report
from orchestrator.core.runs.markers import attempt_number
from orchestrator.core.runs.status import is_released
from orchestrator.core.runs.timeline import merge_events
from orchestrator.errors import UsageError
from orchestrator.formats import NewerFormatError

REPORT_TEMPLATES = {"report.html": HTML_TEMPLATE, "report.md": MARKDOWN_TEMPLATE}
"""The template of each rendered report, by the name of the file to write."""
JSON_REPORT_FILE = "report.json"


async def report_run(run: str | None, session: Session) -> WrittenReport:
    report, page = await regenerate_report(await session.cluster(), run)
    return WrittenReport(report, tuple(map(str, sorted(page.parent.glob("report.*")))))


async def regenerate_report(cluster: Cluster, run: str | None) -> tuple[RunReport, Path]:
    """Regenerate the report of ``run``, or of the newest run. Return the report and the path of its HTML page.

    The laptop's existing report is reused if it covers the newest attempt, because the final result is stored nowhere
    else.
    Otherwise the report is built from the journal and the hosts' records. Raises OrchestratorError.
    """
    state = await (require_run(cluster, run) if run else newest_run(cluster))
    plan = await state.read_likely_plan(cluster)
    directory = local_run_directory(plan.inventory.cluster, plan.run)
    report = _read_current_report(directory, state)
    if report is None:
        events = merge_events(read_journal(directory), state.events)
        now_utc = cluster.clock.now_utc()
        now_s = cluster.clock.time()
        report = make_report(
            plan,
            events,
            now_utc,
            now_s,
            is_done=is_released(plan, state.records),
            is_running=any(run_lock.is_held for run_lock in state.run_locks.values()),
        )
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return report, write_report(directory, report)


def _read_current_report(directory: Path, state: RunState) -> RunReport | None:
    """Return the laptop's report if it was written at the end of the newest attempt and has a result, or else None."""
    try:
        report = read_report(read_file(directory / JSON_REPORT_FILE, MAX_GENERATED_BYTES))
    except NewerFormatError as error:
        raise UsageError(f"{directory / JSON_REPORT_FILE} is {error}") from error
    except OSError, ValueError:
        return None
    is_newest = bool(report.attempts) and attempt_number(report.attempts[-1].attempt) == state.newest_attempt
    return report if is_newest and report.result else None


def write_report(directory: Path, report: RunReport) -> Path:
    """Write a run's report in all three formats, and return the path of the HTML page. Raises OSError."""
    templates = read_templates()
    texts = {JSON_REPORT_FILE: report.model_dump_json(indent=2)}
    texts |= {name: render_report(templates, template, report) for name, template in REPORT_TEMPLATES.items()}
    return _write_files(directory, texts)


def can_operator_open_files() -> bool:
    """Return False in a container, under sudo, or in a log, whose reader's shell cannot open what we write."""
    is_in_container = any(map(os.path.exists, ("/.dockerenv", "/run/.containerenv")))
    return sys.stdout.isatty() and not (is_in_container or "SUDO_USER" in os.environ or "CI" in os.environ)


def write_command_files(directory: Path, commands: list[str]) -> dict[str, str]:
    """Write each command to a file, and return the paths by command. If that fails, return no paths.

    A file is named after its content, so that a later attempt cannot put another command behind a printed name.
    """
    names = {command: f"command-{sha256(command.encode()).hexdigest()[:12]}.sh" for command in commands}
    try:
        _write_files(directory, {name: f"{command}\n" for command, name in names.items()})
    except OSError:
        return {}
    return {command: str(directory.absolute() / name) for command, name in names.items()}


def write_rehearsal_report(directory: Path, address: str, rehearsal: Rehearsal) -> Path:
    """Write a rehearsal's report in all three formats, and return the path of the HTML page. Raises UsageError."""
    templates = read_templates()
    address = address.encode(errors="replace").decode()  # a file's name may be Latin-1, which JSON cannot hold
    header = {"when": SystemClock().now_utc(), "who": f"{laptop_name()}, with orchestrator {release_label()}"}
    texts = {JSON_REPORT_FILE: rehearsal_json(address, rehearsal).model_dump_json(indent=2)}
    for extension in ("html", "md"):
        texts[f"report.{extension}"] = render_rehearsal(
            templates, f"report/rehearsal.{extension}", address, rehearsal, header
        )
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        return _write_files(directory, texts)
    except OSError as error:
        raise cannot_write_error(directory, error) from error


def _write_files(directory: Path, texts: dict[str, str]) -> Path:
    """Write each file atomically, with access only for its owner. Return the path of the HTML page."""
    for name, text in texts.items():
        part = directory / f".{name}.part"
        with create_private_file(part) as file:
            file.write(text.encode())
        part.replace(directory / name)
    return directory / "report.html"
