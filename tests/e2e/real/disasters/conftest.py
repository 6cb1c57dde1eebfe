"""With RECORD=1, writes how the tests ended into docs/evidence/disasters.md."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.e2e.real.cluster import Real
from tests.e2e.real.hosts import REPOSITORY

PAGE = REPOSITORY / "docs" / "evidence" / "disasters.md"
DISASTER = "disaster"
_TEXT = """# Disasters

`make test-disasters LAYOUT=… RECORD=1` writes this page. The clusters are real Kubernetes with three
masters, in Docker. In each case the laptop dies or halts in the middle, and another one that has only
the inventory goes on. Afterwards `kubectl` and `etcdctl` compare every API server and every member
with what was there before.

| disaster, and the commands after it | layout | Kubernetes | etcd | end | time | date |
| --- | --- | --- | --- | --- | --: | --- |
{rows}
"""


@pytest.fixture(autouse=True)
def disaster(request: pytest.FixtureRequest, record_property: Callable[[str, object], None]) -> None:
    """Names the test's row."""
    record_property(DISASTER, str(request.function.__doc__).partition("\n")[0])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if not os.environ.get("RECORD"):
        return
    real = Real.from_environment()
    where = f"| {real.layout.name} | {real.versions.kubernetes} | {real.versions.etcd} |"
    ends = {
        dict(report.user_properties)[DISASTER]: f" {end} | {report.duration:.0f} s |"
        for end in ("passed", "failed")
        for report in terminalreporter.getreports(end)
        if report.when == "call"
    }
    record({f"| {name} {where}": f"{end} {datetime.now(UTC):%Y-%m-%d} |" for name, end in ends.items()})


def record(found: dict[str, str], page: Path = PAGE) -> None:
    """Replaces the rows that begin with these words, and keeps the others."""
    kept = re.findall(r"^\| [A-Z].*$", page.read_text(), re.MULTILINE) if page.exists() else []
    kept = [row for row in kept if not row.startswith(tuple(found))]
    page.write_text(_TEXT.format(rows="\n".join(sorted([*kept, *(begin + end for begin, end in found.items())]))))
