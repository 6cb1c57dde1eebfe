"""The HTML report in a real browser: no error, nothing cut off on a narrow screen, and printable."""

import html
import re
from pathlib import Path

from harness.browser import chromium
from orchestrator.adapters.templates import read_templates
from orchestrator.core.report.runs.pages import HTML_TEMPLATE, render_report
from tests.support import builders
from tests.unit.core.report.sample_report import report_of

NARROW = 400
FRAME = """<!doctype html><title>not loaded</title>
<iframe width={width} height=600 style="border: 0" srcdoc="{page}" onload="
    const shown = this.contentDocument.documentElement;
    document.title = [shown.scrollWidth, shown.querySelectorAll('svg rect').length].join(' ')"></iframe>
"""
"""Shows the page in a narrow frame, and puts the page's width and its number of bars into the title."""


def test_report_fits_on_a_narrow_screen(tmp_path: Path) -> None:
    text = render_report(read_templates(), HTML_TEMPLATE, report_of(builders.plan()))
    frame = tmp_path / "frame.html"
    frame.write_text(FRAME.format(width=NARROW, page=html.escape(text)), encoding="utf-8")
    ended = chromium(frame, "--dump-dom")
    match = re.search(r"<title>(\d+) (\d+)</title>", ended.stdout)
    assert match, ended
    assert int(match[1]) <= NARROW
    assert int(match[2]) > 20
    assert "CONSOLE" not in ended.stderr


def test_report_is_printed_on_a_few_pages(tmp_path: Path) -> None:
    report = tmp_path / "report.html"
    report.write_text(render_report(read_templates(), HTML_TEMPLATE, report_of(builders.plan())), encoding="utf-8")
    chromium(report, f"--print-to-pdf={tmp_path / 'report.pdf'}")
    pages = re.findall(rb"/Type /Page\b", (tmp_path / "report.pdf").read_bytes())
    assert 1 <= len(pages) <= 4
