"""Write the report of an attempt. Its templates load only then, so that they delay no restore."""

from __future__ import annotations

import logging
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.session.ids import local_run_directory
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.runs.result import CompletedRun


def write_attempt_report(plan: Plan, clock: SystemClock, end: CompletedRun | None = None) -> Path | None:
    """Write the report at the end of an attempt, and return the path of its HTML page.

    This never raises, because a failure to write the report must not affect the outcome of the run. It logs the
    failure and returns None instead.
    """
    directory = local_run_directory(plan.inventory.cluster, plan.run)
    try:
        from orchestrator.app.runs.reports import write_report
        from orchestrator.core.report.runs.stored_report import make_report

        events = tuple(read_journal(directory))
        return write_report(directory, make_report(plan, events, clock.now_utc(), clock.time(), end=end))
    except Exception:
        logging.getLogger(__name__).exception("cannot write the report of run %s", plan.run)
        return None
