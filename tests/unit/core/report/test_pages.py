"""The run report and its HTML and Markdown pages."""

import html
import re
from collections.abc import Iterator
from html.parser import HTMLParser
from itertools import pairwise

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.runs.pages import (
    HTML_TEMPLATE,
    MARKDOWN_TEMPLATE,
    MAX_IDLE_S,
    TIMELINE_WIDTH,
    build_scale,
    build_timeline,
    render_report,
)
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.stored_report import make_report, read_report
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.timeline import Event, marker_events, sort_events
from orchestrator.core.text import format_utc
from tests.support import builders
from tests.unit.core.report.sample_report import BEGAN_S, VERIFIED_HASH, history, report_of

HOSTILE_TEXT = "</title><script>alert(1)</script> | `x` \x1b[2J"
LONG_REASON = "exit 1: Failed to restart kubelet.service: the unit depends on a mount that timed out after 90 s; " * 3


class PageParser(HTMLParser):
    """Collects a page's tags, and the attributes that load resources or run scripts."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.loads: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        self.loads += [name for name, _ in attrs if name in ("src", "href") or name.startswith("on")]


def test_html_page_is_self_contained() -> None:
    page = PageParser(render_report(read_templates(), HTML_TEMPLATE, report_of(builders.plan())))
    assert not {"script", "link", "iframe", "img"} & set(page.tags)
    assert page.loads == []
    assert page.tags.count("svg") == 5


def test_host_output_is_escaped() -> None:
    report = report_of(builders.plan(), HOSTILE_TEXT)
    text = render_report(read_templates(), HTML_TEMPLATE, report)
    assert "script" not in PageParser(text).tags
    assert html.escape("</title><script>alert(1)</script>") in text
    assert "\x1b" not in text
    markdown = render_report(read_templates(), MARKDOWN_TEMPLATE, report)
    assert "\\<script>" in markdown
    assert "\x1b" not in markdown


def test_markdown_table_rows_have_equal_column_counts() -> None:
    lines = render_report(read_templates(), MARKDOWN_TEMPLATE, report_of(builders.plan(), HOSTILE_TEXT)).splitlines()
    for previous, line in pairwise(lines):
        if previous.startswith("|") and line.startswith("|"):
            assert len(re.findall(r"(?<!\\)\|", previous)) == len(re.findall(r"(?<!\\)\|", line)), line


def test_report_covers_all_attempts_and_whole_outage() -> None:
    report = report_of(builders.plan())
    assert [(attempt.attempt, attempt.exit_code) for attempt in report.attempts] == [("1-5f1c0a", 10), ("2-77ab01", 0)]
    assert report.outage_s is not None
    assert report.outage_s > 86400
    assert report.sentence == "restored: the snapshot's data was verified on every etcd member"
    assert read_report(report.model_dump_json().encode()) == report


def test_failed_attempt_shows_phase_and_reason() -> None:
    plan = builders.plan()
    events = history(plan, reason="exit 1: no space left")
    first_attempt = events[
        : next(number for number, event in enumerate(events) if event["kind"] == "attempt-ended") + 1
    ]
    report = make_report(plan, first_attempt, "2026-11-22T04:00:00Z", BEGAN_S + 500)
    assert (report.is_complete, report.sentence) == (
        False,
        "stopped in phase 7/13 (move the current data aside): exit 1: no space left",
    )
    assert "</b>ongoing" in render_report(read_templates(), HTML_TEMPLATE, report)


def test_page_for_200_workers_is_small() -> None:
    plan = builders.plan(builders.inventory(masters=5, workers=200))
    text = render_report(read_templates(), HTML_TEMPLATE, report_of(plan))
    assert len(text.encode()) < 300_000
    assert "more hosts: see report.json" in text


def longest_history(plan: Plan) -> Iterator[Event]:
    """Yield the events of three attempts. In the first two, every worker fails with a different message."""
    now_s = BEGAN_S
    for attempt in ("1-5f1c0a", "2-77ab01", "3-90cd02"):
        fails = attempt[0] != "3"
        yield {"at_utc": format_utc(now_s), "kind": "attempt", "attempt": attempt, "laptop": builders.LAPTOP}
        for phase in plan.phases:
            yield {"at_utc": format_utc(now_s), "kind": "phase", "phase": phase.name}
            for number, step in enumerate(phase.steps):
                now_s += 1
                ended = {"kind": "step-ended", "step": step.id, "attempt": attempt}
                outcome = (
                    {"ok": False, "reason": f"{number}: {LONG_REASON}"}
                    if fails and phase.name == "workers"
                    else {"ok": True}
                )
                yield {"at_utc": format_utc(now_s), "kind": "step-started", "step": step.id, "attempt": attempt}
                yield {"at_utc": format_utc(now_s + 1), **ended, **outcome}
            if fails and phase.name == "workers":
                break
        yield {
            "at_utc": format_utc(now_s + 2),
            "kind": "attempt-ended",
            "exit_code": 10 * fails,
            "error": LONG_REASON * fails,
        }


def test_pages_of_longest_run_are_small() -> None:
    """Seven masters, 200 workers that fail twice, and a warning for each."""
    plan = builders.plan(builders.inventory(masters=7, workers=200))
    warnings = [
        Finding(
            name="worker-silent",
            severity=Severity.WARN,
            host=worker.name,
            what=f"{worker.address}: {LONG_REASON}",
            remedy="",
        )
        for worker in plan.inventory.workers
    ]
    plan = plan.model_copy(update={"findings": tuple(warnings)})
    end = CompletedRun(plan, RunResult(verified_hash=VERIFIED_HASH), 251.0)
    report = make_report(plan, tuple(longest_history(plan)), "2026-11-22T04:00:00Z", BEGAN_S + 9000, end=end)
    assert len(render_report(read_templates(), HTML_TEMPLATE, report).encode()) < 300_000
    # A longer text does not fit in a ticket.
    assert len(render_report(read_templates(), MARKDOWN_TEMPLATE, report).encode()) < 65_000


def test_timeline_compresses_idle_time_between_attempts() -> None:
    scale = build_scale((0.0, 30.0, 86430.0, 86460.0))
    assert scale.position(30.0) == pytest.approx(30 / (60 + MAX_IDLE_S) * TIMELINE_WIDTH)
    assert (scale.position(0.0), scale.position(86460.0)) == (0.0, TIMELINE_WIDTH)
    assert build_scale(()).position(5.0) == TIMELINE_WIDTH


def test_timeline_bars_are_within_page() -> None:
    _, bars = build_timeline(report_of(builders.plan()))
    assert all(0 <= bar.x <= TIMELINE_WIDTH and bar.width > 0 for host_bars in bars.values() for bar in host_bars)
    assert {bar.kind for bar in bars["master-1"]} >= {"prepare", "stop", "data", "start", "failed"}


def test_report_can_be_built_from_host_markers_alone() -> None:
    """A reboot step leaves no end marker."""
    plan = builders.plan()
    events = sort_events(marker_events("worker-1", "1795317000 workers.restart/1-a/started", ()))
    report = make_report(plan, events, "2026-11-22T04:00:00Z", BEGAN_S + 500, is_done=True)
    assert report.is_complete
    assert [(step.step, step.ok) for step in report.steps] == [("workers.restart", True)]
    assert "unknown" in render_report(read_templates(), HTML_TEMPLATE, report)


def test_markdown_names_the_snapshot_and_its_sha256():
    plan = builders.plan()
    text = render_report(read_templates(), MARKDOWN_TEMPLATE, report_of(plan, ""))
    assert ("| snapshot | " in text, f"| sha256 | {plan.snapshot.sha256} |" in text) == (True, True)


def test_code_spans_become_elements_with_escaped_content() -> None:
    reason = "run `cat <b>&` again"
    report = report_of(builders.plan(), reason)
    report = report.model_copy(update={"sentence": reason, "lost": (reason,), "warnings": (("check", reason),)})
    text = render_report(read_templates(), HTML_TEMPLATE, report)
    assert "run <code>cat &lt;b&gt;&amp;</code> again" in text
    assert "cat <b>" not in text
    assert "`" not in text


def test_html_page_names_the_snapshot_at_the_top() -> None:
    plan = builders.plan()
    top = render_report(read_templates(), HTML_TEMPLATE, report_of(plan)).partition("<h2>")[0]
    assert plan.snapshot_path in top
    assert f"revision {plan.snapshot.revision}" in top


def test_escapes_in_a_file_name_do_not_reach_a_page() -> None:
    plan = builders.plan().model_copy(update={"snapshot_path": "/backups/a\x1b[31m\x07.db"})
    for template in (HTML_TEMPLATE, MARKDOWN_TEMPLATE):
        page = render_report(read_templates(), template, report_of(plan))
        assert "31m?.db" in page
        assert "\x1b" not in page
