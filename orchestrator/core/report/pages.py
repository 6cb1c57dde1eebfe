"""The pages of a report: HTML for people, Markdown for a ticket. Pure: the templates' texts in, pages out.

The HTML page is one file without scripts, fonts or links. All that hosts said is escaped by the template's engine.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

from jinja2 import DictLoader, Environment, StrictUndefined, Template

from orchestrator.core.model.step_name import phase_of
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.rehearsal import rehearsal_lines
from orchestrator.core.report.run_report import Report, phase_rows
from orchestrator.core.text import format_duration, format_utc

HTML, MARKDOWN = "report/report.html", "report/report.md"
MOST_HOSTS = 60
"""The largest number of hosts in the timeline: a page of 200 workers is read by nobody, and takes 300 kB."""
IDLE_S = 60.0
"""A longer time in which no step ran is drawn as long as this: a run may be resumed a day later."""
WIDTH = 1000.0
_KINDS = {
    **dict.fromkeys(("claim", "safeguard", "stage", "resolve"), "prepare"),
    **dict.fromkeys(("stop", "down"), "stop"),
    **dict.fromkeys(("keep", "commit", "volumes"), "data"),
    **dict.fromkeys(("start", "api"), "start"),
    **dict.fromkeys(("workers", "release"), "after"),
}
"""The colours of phases."""


@dataclass(frozen=True, slots=True)
class Bar:
    """A part of a host's line: where it begins and how wide it is, of ``WIDTH``; its colour; what it was."""

    x: float
    width: float
    kind: str
    words: str


@dataclass(frozen=True, slots=True)
class Scale:
    """Moments as places on a line where long idle times are short. ``points`` are pairs of a moment and its place."""

    points: tuple[tuple[float, float], ...]

    def place(self, moment_s: float) -> float:
        """Where a moment is, of ``WIDTH``."""
        whole = self.points[-1][1] or 1.0
        for (began_s, began), (ended_s, ended) in pairwise(self.points):
            if moment_s <= ended_s:
                part = max(0.0, moment_s - began_s) / ((ended_s - began_s) or 1.0)
                return (began + part * (ended - began)) / whole * WIDTH
        return WIDTH


def scale_of(moments: Iterable[float]) -> Scale:
    """The scale that has all these moments."""
    place, points, before = 0.0, [], None
    for moment_s in sorted(moments):
        place += min(moment_s - before, IDLE_S) if before is not None else 0.0
        points.append((moment_s, place))
        before = moment_s
    return Scale(tuple(points) or ((0.0, 0.0),))


def timeline(report: Report) -> tuple[Scale, dict[str, tuple[Bar, ...]]]:
    """The bars of each host, in the order of the hosts. A step without a known end ends with its attempt."""
    ends = {it.attempt: it.ended_s for it in report.attempts}
    moments = [it.began_s for it in report.steps] + [it.ended_s for it in report.steps if it.ended_s]
    moments += [it.began_s for it in report.attempts] + [it.ended_s for it in report.attempts if it.ended_s]
    scale = scale_of(moments)
    bars: dict[str, list[Bar]] = {host: [] for host in report.hosts[:MOST_HOSTS]}
    for step in report.steps:
        if step.host in bars:
            ended_s = step.ended_s or ends.get(step.attempt) or step.began_s
            x = scale.place(step.began_s)
            kind = _KINDS.get(phase_of(step.step) or "", "prepare") if step.ok else "failed"
            why = "" if step.ok else f": {step.reason or 'no end'}"
            words = f"{step.step} {format_duration(ended_s - step.began_s)}{why}"
            bars[step.host].append(Bar(round(x, 1), round(max(scale.place(ended_s) - x, 1.5), 1), kind, words))
    return scale, {host: tuple(found) for host, found in bars.items()}


def _outage(report: Report, scale: Scale) -> Bar | None:
    if report.outage_began_s is None:
        return None
    x = scale.place(report.outage_began_s)
    end = WIDTH if report.outage_ended_s is None else scale.place(report.outage_ended_s)
    return Bar(round(x, 1), round(max(end - x, 1.5), 1), "outage", "outage")


def _ticks(report: Report, scale: Scale) -> Iterator[tuple[float, str]]:
    """Where each attempt begins, and when."""
    for attempt in report.attempts:
        yield round(scale.place(attempt.began_s) / WIDTH * 100, 1), format_utc(attempt.began_s)[11:19]


def _template(templates: Mapping[str, str], name: str) -> Template:
    environment = Environment(
        loader=DictLoader(dict(templates)),
        autoescape=name.endswith(".html"),
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters |= {"at_utc": format_utc, "duration": format_duration, "cell": _cell}
    return environment.get_template(name)


def page(templates: Mapping[str, str], name: str, report: Report) -> str:
    """Render ``HTML`` or ``MARKDOWN``."""
    scale, bars = timeline(report)
    return _template(templates, name).render(
        it=report,
        bars=bars,
        hidden=len(report.hosts) - len(bars),
        outage=_outage(report, scale),
        ticks=list(_ticks(report, scale)),
        phases=phase_rows(report),
    )


def rehearsal_page(
    templates: Mapping[str, str], name: str, address: str, found: Rehearsal, about: Mapping[str, str]
) -> str:
    """Render a template for the rehearsal of the file at ``address``. ``about`` are further lines, by their label."""
    (_, verdict), *lines = rehearsal_lines(found)
    return _template(templates, name).render(
        address=address,
        is_good=found.is_good,
        verdict=verdict,
        lines=[*lines, ("sha256", found.snapshot.sha256), *about.items()],
        bars=_phases(found),
    )


def _phases(found: Rehearsal) -> Iterator[Bar]:
    phases = [("data", "restore", found.restore_s), ("start", "etcd", found.start_s)]
    phases += [("after", "API server", found.api.ready_s)] if found.api else []
    x, whole_s = 0.0, sum(seconds for _, _, seconds in phases) or 1.0
    for kind, name, seconds in phases:
        width = seconds / whole_s * WIDTH
        yield Bar(round(x, 1), round(width, 1), kind, f"{name}, {format_duration(seconds)}")
        x += width


def _cell(text: object) -> str:
    """Text for a table in Markdown: one line, no markup of the host's own."""
    words = " ".join(str(text).split())
    for character in "\\|<[*_`":
        words = words.replace(character, f"\\{character}")
    return words
