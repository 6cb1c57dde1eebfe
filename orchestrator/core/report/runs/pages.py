"""Render the reports of runs and rehearsals: as HTML for a browser, and as Markdown for a ticket.

A rehearsal is a trial restore into a temporary etcd.

The HTML page is a single file without scripts, fonts or links. Jinja escapes all text that came from the hosts.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

from jinja2 import DictLoader, Environment, StrictUndefined, Template
from markupsafe import Markup

from orchestrator.core.model.step_name import step_phase
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.backups.rehearsal import rehearsal_lines
from orchestrator.core.report.output import Lines
from orchestrator.core.report.runs.stored_report import RunReport, phase_rows
from orchestrator.core.text import format_duration, format_utc, strip_controls

HTML_TEMPLATE, MARKDOWN_TEMPLATE = "report/report.html", "report/report.md"
MAX_TIMELINE_HOSTS = 60
"""The most hosts that the timeline shows. A page with 200 workers would be unreadable and take 300 kB."""
MAX_IDLE_S = 60.0
"""The longest idle period that is drawn to scale. Longer ones are shortened, because a run may resume a day later."""
TIMELINE_WIDTH = 1000.0
"""The width of the whole timeline, in the units of its drawing."""
_SNAPSHOT_LABELS = ("snapshot", "age")
_CODE_SPAN = re.compile(r"`([^`\n]+)`")
_PHASE_CLASSES = {
    **dict.fromkeys(("claim", "safeguard", "stage", "resolve"), "prepare"),
    **dict.fromkeys(("stop", "down"), "stop"),
    **dict.fromkeys(("keep", "commit", "volumes"), "data"),
    **dict.fromkeys(("start", "api"), "start"),
    **dict.fromkeys(("workers", "release"), "after"),
}
"""The CSS class that colours the steps of each phase."""


@dataclass(frozen=True, slots=True)
class TimelineBar:
    """One bar in a timeline.

    Attributes:
        x: The position of the left edge, from 0 to ``TIMELINE_WIDTH``.
        width: The width, in the same unit.
        kind: The CSS class that colours the bar.
        label: The text that describes the bar.
    """

    x: float
    width: float
    kind: str
    label: str


@dataclass(frozen=True, slots=True)
class TimeScale:
    """A time axis on which long idle periods are shortened.

    ``points`` pairs each timestamp with its distance from the start of the shortened axis, in seconds.
    """

    points: tuple[tuple[float, float], ...]

    def position(self, moment_s: float) -> float:
        """Return the position of a timestamp, from 0 to ``TIMELINE_WIDTH``."""
        length = self.points[-1][1] or 1.0
        for (left_s, left), (right_s, right) in pairwise(self.points):
            if moment_s <= right_s:
                fraction = max(0.0, moment_s - left_s) / ((right_s - left_s) or 1.0)
                return (left + fraction * (right - left)) / length * TIMELINE_WIDTH
        return TIMELINE_WIDTH


def build_scale(moments: Iterable[float]) -> TimeScale:
    """Build a time axis that covers all these timestamps."""
    offset, points, previous_s = 0.0, [], None
    for moment_s in sorted(moments):
        offset += min(moment_s - previous_s, MAX_IDLE_S) if previous_s is not None else 0.0
        points.append((moment_s, offset))
        previous_s = moment_s
    return TimeScale(tuple(points) or ((0.0, 0.0),))


def build_timeline(report: RunReport) -> tuple[TimeScale, dict[str, tuple[TimelineBar, ...]]]:
    """Return the time axis, and a bar for each step of each host, in the order of the hosts.

    If it is unknown when a step ended, its bar extends to the end of the attempt that ran the step.
    """
    attempt_ends = {attempt.attempt: attempt.ended_s for attempt in report.attempts}
    moments = [step.began_s for step in report.steps] + [step.ended_s for step in report.steps if step.ended_s]
    moments += [attempt.began_s for attempt in report.attempts]
    moments += [attempt.ended_s for attempt in report.attempts if attempt.ended_s]
    scale = build_scale(moments)
    bars: dict[str, list[TimelineBar]] = {host: [] for host in report.hosts[:MAX_TIMELINE_HOSTS]}
    for step in report.steps:
        if step.host in bars:
            ended_s = step.ended_s or attempt_ends.get(step.attempt) or step.began_s
            x = scale.position(step.began_s)
            kind = _PHASE_CLASSES.get(step_phase(step.step) or "", "prepare") if step.ok else "failed"
            failure = "" if step.ok else f": {step.reason or 'did not finish'}"
            label = f"{step.step} {format_duration(ended_s - step.began_s)}{failure}"
            bars[step.host].append(
                TimelineBar(round(x, 1), round(max(scale.position(ended_s) - x, 1.5), 1), kind, label)
            )
    return scale, {host: tuple(host_bars) for host, host_bars in bars.items()}


def _outage_bar(report: RunReport, scale: TimeScale) -> TimelineBar | None:
    if report.outage_began_s is None:
        return None
    x = scale.position(report.outage_began_s)
    end = TIMELINE_WIDTH if report.outage_ended_s is None else scale.position(report.outage_ended_s)
    return TimelineBar(round(x, 1), round(max(end - x, 1.5), 1), "outage", "control plane outage")


def _ticks(report: RunReport, scale: TimeScale) -> Iterator[tuple[float, str]]:
    """Yield the start of each attempt as a position in percent and a time of day."""
    for attempt in report.attempts:
        yield round(scale.position(attempt.began_s) / TIMELINE_WIDTH * 100, 1), format_utc(attempt.began_s)[11:]


def _load_template(templates: Mapping[str, str], name: str) -> Template:
    environment = Environment(
        loader=DictLoader(dict(templates)),
        autoescape=name.endswith(".html"),
        undefined=StrictUndefined,
        finalize=_without_controls,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters |= {"at_utc": format_utc, "duration": format_duration, "cell": _markdown_cell}
    environment.filters |= {"prose": _html_prose, "plain": _without_code_marks}
    return environment.get_template(name)


def render_report(templates: Mapping[str, str], name: str, report: RunReport) -> str:
    """Render a run's report with the template ``name``, which is ``HTML_TEMPLATE`` or ``MARKDOWN_TEMPLATE``."""
    scale, bars = build_timeline(report)
    snapshot, identity = _split_identity(report.identity)
    return _load_template(templates, name).render(
        report=report,
        snapshot=snapshot,
        identity=identity,
        bars=bars,
        hidden=len(report.hosts) - len(bars),
        outage=_outage_bar(report, scale),
        ticks=list(_ticks(report, scale)),
        phases=phase_rows(report),
    )


def _split_identity(identity: Lines) -> tuple[Lines, Lines]:
    """Return the lines about the snapshot, and the others. A line without a label continues the line before it."""
    snapshot: list[tuple[str, str]] = []
    others: list[tuple[str, str]] = []
    group = others
    for label, text in identity:
        if label:
            group = snapshot if label in _SNAPSHOT_LABELS else others
        group.append((label, text))
    return tuple(snapshot), tuple(others)


def render_rehearsal(
    templates: Mapping[str, str], name: str, address: str, rehearsal: Rehearsal, extra_lines: Mapping[str, str]
) -> str:
    """Render the report for the rehearsal of the snapshot at ``address``.

    ``extra_lines`` maps labels to further values that the report shows.
    """
    (_, verdict), *lines = rehearsal_lines(rehearsal)
    return _load_template(templates, name).render(
        address=address,
        is_good=rehearsal.is_good and not rehearsal.fails_rebuild,
        verdict=verdict,
        lines=[*lines, ("sha256", rehearsal.snapshot.sha256), *extra_lines.items()],
        bars=_rehearsal_bars(rehearsal),
    )


def _rehearsal_bars(rehearsal: Rehearsal) -> Iterator[TimelineBar]:
    phases = [("data", "restore", rehearsal.restore_s), ("start", "etcd", rehearsal.start_s)]
    phases += [("after", "API server", rehearsal.api.ready_s)] if rehearsal.api else []
    x, total_s = 0.0, sum(seconds for _, _, seconds in phases) or 1.0
    for kind, name, seconds in phases:
        width = seconds / total_s * TIMELINE_WIDTH
        yield TimelineBar(round(x, 1), round(width, 1), kind, f"{name}, {format_duration(seconds)}")
        x += width


def _without_controls(value: object) -> object:
    """Keep a file name's escapes, and its bytes that are not UTF-8, out of a page."""
    if isinstance(value, str):
        return type(value)(strip_controls(value))  # `Markup` must not be escaped again
    return value


def _html_prose(text: str) -> str:
    """Escape a text, and turn its `code spans` into elements."""
    parts = _CODE_SPAN.split(text)
    parts[1::2] = [Markup("<code>{}</code>").format(code) for code in parts[1::2]]
    return Markup().join(parts)


def _without_code_marks(text: str) -> str:
    """Format a text for a tooltip, which can have no elements."""
    return _CODE_SPAN.sub(r"\1", text)


def _markdown_cell(text: object) -> str:
    """Format text for a Markdown table cell: one line, with markup escaped, because the text may come from a host."""
    cell = " ".join(str(text).split())
    for character in "\\|<[*_`":
        cell = cell.replace(character, f"\\{character}")
    return cell
