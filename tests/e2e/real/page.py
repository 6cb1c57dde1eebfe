"""The page docs/evidence/real.md: sections that different commands write, and the table of chaos runs."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from tests.e2e.real.hosts import REPOSITORY

PAGE = REPOSITORY / "docs" / "evidence" / "real.md"
TESTS, METHOD, CHAOS = "Tests by layout", "How it is measured", "Chaos"
_LAST = (METHOD, CHAOS)
"""Sections below those of the layouts."""
_TESTS = """`make real-test LAYOUT=… RECORD=1` writes a row of this table. The tests restore, resume, abort,
roll back and rejoin members. `kubectl`, `etcdctl`, client-go informers and the list of processes
judge. The versions are those of Kubernetes and etcd.

| layout | Kubernetes | etcd | passed | time | date |
| --- | --- | --- | --- | --: | --- |
{rows}
"""
BAD_END = "**not well**"
_TITLE = "# Restores of real Kubernetes\n"
_CHAOS = """`make real-chaos RUNS=30 SEED=1` writes this section. {summary} The last one ended on {date}.

Each run restores a real cluster while one to three faults happen at random moments. Then the operator
resumes, aborts or rolls back, and follows `next:`. `kubectl`, `etcdctl`, a client-go informer and the
list of processes judge the end: either every API server and every member has what the backup has, or
everything is as before. A seed and a number repeat one story.

| seed | run | layout | faults | commands and exit codes | end | time |
| --: | --: | --- | --- | --- | --- | --: |
{rows}
"""


def read_sections(page: Path = PAGE) -> dict[str, str]:
    """The text below each heading."""
    found = re.findall(r"^## ([^\n]*)\n\n(.*?)(?=^## |\Z)", page.read_text(), re.MULTILINE | re.DOTALL)
    return {heading: text.strip() for heading, text in found}


def write_section(heading: str, text: str, page: Path = PAGE) -> None:
    """Replaces one section and keeps the others."""
    sections = read_sections(page) | {heading: text.strip()}
    order = sorted(sections, key=lambda name: (_LAST.index(name) + 1 if name in _LAST else 0, name))
    page.write_text("\n".join([_TITLE, *(f"## {name}\n\n{sections[name]}\n" for name in order)]))


def record_tests(layout: str, kubernetes: str, etcd: str, ends: Sequence[str], page: Path = PAGE) -> None:
    """Writes the row of one layout and version, and keeps the others. ``ends`` are its last cells but the date."""
    rows = re.findall(r"^\| [a-z].*$", read_sections(page).get(TESTS, ""), re.MULTILINE)
    key = f"| {layout} | {kubernetes} |"
    cells = (etcd, *ends, datetime.now(UTC).strftime("%Y-%m-%d"))
    new = f"{key} {' | '.join(cells)} |"
    others = [row for row in rows if not row.startswith((key, "| layout "))]
    write_section(TESTS, _TESTS.format(rows="\n".join(sorted([*others, new]))), page)


@dataclass(slots=True)
class ChaosTable:
    """The rows of all chaos runs, by seed and number. The page itself is what remembers them."""

    page: Path = PAGE
    _rows: dict[tuple[int, int], str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for line in re.findall(r"^\| \d+ \| \d+ \|.*$", read_sections(self.page).get(CHAOS, ""), re.MULTILINE):
            seed, number = (int(cell) for cell in line.split("|")[1:3])
            self._rows[seed, number] = line

    def ended_well(self, seed: int, number: int) -> bool:
        return BAD_END not in self._rows.get((seed, number), BAD_END)

    def add(self, seed: int, number: int, cells: Sequence[str]) -> None:
        """Adds a run, or replaces its row."""
        self._rows[seed, number] = f"| {seed} | {number} | {' | '.join(cells)} |"
        date = datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC")
        rows = "\n".join(row for _, row in sorted(self._rows.items()))
        write_section(CHAOS, _CHAOS.format(date=date, summary=self.summary(), rows=rows), self.page)

    def summary(self) -> str:
        well = sum(self.ended_well(*key) for key in self._rows)
        return f"{well} of {len(self._rows)} runs ended well."
