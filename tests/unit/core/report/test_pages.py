"""The report of a run: one document, from which the pages for people and for a ticket are made."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from html.parser import HTMLParser
from itertools import pairwise

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.pages import (
    HTML_TEMPLATE,
    MARKDOWN_TEMPLATE,
    MAX_IDLE_S,
    TIMELINE_WIDTH,
    build_scale,
    build_timeline,
    render_report,
)
from orchestrator.core.report.run_report import AttemptResult, make_report, read_report
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.timeline import Event, marker_events, sort_events
from orchestrator.core.text import format_utc
from tests.support import builders
from tests.unit.core.report.sample_report import BEGAN_S, PROOF, history, report_of

NASTY = "</title><script>alert(1)</script> | `x` \x1b[2J"
WHY = "exit 1: Failed to restart kubelet.service: the unit depends on a mount that timed out after 90 s; " * 3


class Reader(HTMLParser):
    """Collects tags, and what the page would load from elsewhere."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.loads: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        self.loads += [name for name, _ in attrs if name in ("src", "href") or name.startswith("on")]


def test_the_page_needs_nothing_else() -> None:
    read = Reader(render_report(read_templates(), HTML_TEMPLATE, report_of(builders.plan())))
    assert not {"script", "link", "iframe", "img"} & set(read.tags)
    assert read.loads == []
    assert read.tags.count("svg") == 5


def test_what_hosts_say_is_text() -> None:
    report = report_of(builders.plan(), NASTY)
    text = render_report(read_templates(), HTML_TEMPLATE, report)
    assert "script" not in Reader(text).tags
    assert html.escape("</title><script>alert(1)</script>") in text
    assert "\x1b" not in text
    markdown = render_report(read_templates(), MARKDOWN_TEMPLATE, report)
    assert "\\<script>" in markdown
    assert "\x1b" not in markdown


def test_tables_in_markdown_are_whole() -> None:
    lines = render_report(read_templates(), MARKDOWN_TEMPLATE, report_of(builders.plan(), NASTY)).splitlines()
    for before, line in pairwise(lines):
        if before.startswith("|") and line.startswith("|"):
            assert len(re.findall(r"(?<!\\)\|", before)) == len(re.findall(r"(?<!\\)\|", line)), line


def test_the_report_tells_all_attempts_and_the_whole_outage() -> None:
    found = report_of(builders.plan())
    assert [(it.attempt, it.exit_code) for it in found.attempts] == [("1-5f1c0a", 10), ("2-77ab01", 0)]
    assert found.outage_s is not None
    assert found.outage_s > 86400
    assert found.sentence == "restored: every member is proven to hold the snapshot"
    assert read_report(found.model_dump_json().encode()) == found


def test_an_attempt_that_failed_says_where_and_why() -> None:
    plan = builders.plan()
    events = history(plan, reason="exit 1: no space left")
    first = events[: next(number for number, it in enumerate(events) if it["kind"] == "attempt-ended") + 1]
    found = make_report(plan, first, "2026-11-22T04:00:00Z", BEGAN_S + 500)
    assert (found.is_complete, found.sentence) == (False, "stopped in 7/13 keep: exit 1: no space left")
    assert "it goes on" in render_report(read_templates(), HTML_TEMPLATE, found)


def test_a_page_of_hundreds_of_workers_is_small() -> None:
    plan = builders.plan(builders.inventory(masters=5, workers=200))
    text = render_report(read_templates(), HTML_TEMPLATE, report_of(plan))
    assert len(text.encode()) < 300_000
    assert "more hosts: see report.json" in text


def longest_history(plan: Plan) -> Iterator[Event]:
    """Three attempts. In the first two every worker fails, each in its own words."""
    now_s = BEGAN_S
    for attempt in ("1-5f1c0a", "2-77ab01", "3-90cd02"):
        fails = attempt[0] != "3"
        yield {"at_utc": format_utc(now_s), "kind": "attempt", "attempt": attempt, "laptop": builders.LAPTOP}
        for phase in plan.phases:
            yield {"at_utc": format_utc(now_s), "kind": "phase", "phase": phase.name}
            for number, step in enumerate(phase.steps):
                now_s += 1
                ended = {"kind": "step-ended", "step": step.id, "attempt": attempt}
                why = {"ok": False, "reason": f"{number}: {WHY}"} if fails and phase.name == "workers" else {"ok": True}
                yield {"at_utc": format_utc(now_s), "kind": "step-started", "step": step.id, "attempt": attempt}
                yield {"at_utc": format_utc(now_s + 1), **ended, **why}
            if fails and phase.name == "workers":
                break
        yield {"at_utc": format_utc(now_s + 2), "kind": "attempt-ended", "exit_code": 10 * fails, "error": WHY * fails}


def test_the_longest_run_gives_small_pages() -> None:
    """Seven masters, 200 workers that fail twice, and a warning for each."""
    plan = builders.plan(builders.inventory(masters=7, workers=200))
    warned = [
        Finding(name="worker-silent", severity=Severity.WARN, host=it.name, what=f"{it.address}: {WHY}", remedy="")
        for it in plan.inventory.workers
    ]
    plan = plan.model_copy(update={"findings": tuple(warned)})
    end = AttemptResult(RunResult(proof=PROOF), 251.0)
    report = make_report(plan, tuple(longest_history(plan)), "2026-11-22T04:00:00Z", BEGAN_S + 9000, end=end)
    assert len(render_report(read_templates(), HTML_TEMPLATE, report).encode()) < 300_000
    assert (
        len(render_report(read_templates(), MARKDOWN_TEMPLATE, report).encode()) < 65_000
    )  # more does not fit into a ticket


def test_a_day_between_two_attempts_is_drawn_short() -> None:
    scale = build_scale((0.0, 30.0, 86430.0, 86460.0))
    assert scale.position(30.0) == pytest.approx(30 / (60 + MAX_IDLE_S) * TIMELINE_WIDTH)
    assert (scale.position(0.0), scale.position(86460.0)) == (0.0, TIMELINE_WIDTH)
    assert build_scale(()).position(5.0) == TIMELINE_WIDTH


def test_every_bar_is_on_the_page() -> None:
    _, bars = build_timeline(report_of(builders.plan()))
    assert all(0 <= bar.x <= TIMELINE_WIDTH and bar.width > 0 for found in bars.values() for bar in found)
    assert {bar.kind for bar in bars["master-1"]} >= {"prepare", "stop", "data", "start", "failed"}


def test_without_the_laptop_the_hosts_tell_the_story() -> None:
    """A reboot leaves no end of its step."""
    plan = builders.plan()
    events = sort_events(marker_events("worker-1", "1795317000 workers.restart/1-a/started", ()))
    found = make_report(plan, events, "2026-11-22T04:00:00Z", BEGAN_S + 500, is_done=True)
    assert found.is_complete
    assert [(it.step, it.ok) for it in found.steps] == [("workers.restart", True)]
    assert "unknown" in render_report(read_templates(), HTML_TEMPLATE, found)


def test_markdown_names_the_snapshot_and_its_sha256():
    plan = builders.plan()
    text = render_report(read_templates(), MARKDOWN_TEMPLATE, report_of(plan, ""))
    assert ("| snapshot | " in text, f"| sha256 | {plan.snapshot.sha256} |" in text) == (True, True)
