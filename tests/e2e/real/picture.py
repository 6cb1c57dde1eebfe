"""A probe's log as a picture: when each API server answered, and which processes of the control plane lived. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from html import escape

from tests.e2e.real.outage import Life, Summary

_WIDTH, _LEFT, _RIGHT, _TOP = 860, 170, 20, 92
_ROW, _BAR, _HOST_GAP = 17, 11, 14
_INK, _RULE = "#7d8590", "#7d859055"  # visible on white and on black
_READY, _AWAY = "#2da44e", "#e5534b"
_OLD, _NEW = "#8b949e", "#539bf5"
_PROGRAMS = {
    "kube-apiserver": "API server",
    "kube-controller": "controllers",
    "kube-scheduler": "scheduler",
    "etcd": "etcd",
    "kubelet": "kubelet",
}
_MARGIN_S = 2.0
"""Shown before the first process ends and after the last API server is back."""


def draw(summary: Summary, title: str) -> str:
    """The whole SVG: for each host a bar of its API server's answers, and below it one for each program."""
    begin, end = _span(summary)
    scale = (_WIDTH - _LEFT - _RIGHT) / (end - begin)

    def x(at: float) -> float:
        return _LEFT + (min(max(at, begin), end) - begin) * scale

    body, y = [], _TOP
    for host in sorted({life.host for life in summary.lives} | set(summary.away)):
        body.append(_text(16, y + _BAR, host, "font-weight='600'"))
        if host in summary.away:
            away = summary.away_at[host]
            body += _row(y, "/readyz", [(x(begin), x(end), _READY), (x(away[0]), x(away[1]), _AWAY)])
            y += _ROW
        for program, label in _PROGRAMS.items():
            lives = [it for it in summary.lives if (it.host, it.program) == (host, program) and _is_shown(it, begin)]
            if lives:
                spans = [(x(it.started), x(end if it.ended is None else it.ended), _colour(it)) for it in lives]
                body += _row(y, label, spans)
                y += _ROW
        y += _HOST_GAP
    return "\n".join([*_head(title, y + 6), *_axis(begin, end, x(begin), scale, y - 8), *body, "</svg>"]) + "\n"


def _span(summary: Summary) -> tuple[float, float]:
    """The part of the log that has something to show."""
    ends = [life.ended for life in summary.old_control_plane() if life.ended is not None]
    aways = [span for span in summary.away_at.values() if span[1]]
    begins, backs = [*ends, *(span[0] for span in aways)], [*ends, *(span[1] for span in aways)]
    return max(min(begins, default=0.0) - _MARGIN_S, 0.0), max(backs, default=1.0) + _MARGIN_S


def _is_shown(life: Life, begin: float) -> bool:
    return life.ended is None or life.ended > begin


def _colour(life: Life) -> str:
    return _OLD if life.started == 0.0 else _NEW


def _row(y: int, label: str, spans: Iterable[tuple[float, float, str]]) -> list[str]:
    return [
        _text(_LEFT - 8, y + _BAR - 1, label, "text-anchor='end' font-size='11'"),
        *(
            f"<rect x='{start:.1f}' y='{y}' width='{max(end - start, 1):.1f}' height='{_BAR}' fill='{colour}'/>"
            for start, end, colour in spans
            if end > start
        ),
    ]


def _head(title: str, height: int) -> Sequence[str]:
    keys = ((_READY, "ready"), (_AWAY, "not ready"), (_OLD, "process from before"), (_NEW, "new process"))
    drawn = [
        f"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {_WIDTH} {height}' width='{_WIDTH}' height='{height}' "
        f"font-family='system-ui, sans-serif' font-size='13' fill='{_INK}'>",
        f"<title>{escape(title)}</title>",
        _text(16, 24, title, "font-size='17' font-weight='600'"),
    ]
    at = 16
    for colour, words in keys:
        drawn.append(f"<rect x='{at}' y='38' width='12' height='12' fill='{colour}'/>")
        drawn.append(_text(at + 18, 49, words, "font-size='12'"))
        at += 40 + 7 * len(words)
    return drawn


def _axis(begin: float, end: float, left: float, scale: float, bottom: int) -> list[str]:
    """A thin line every few seconds, counted from the first change."""
    step = next(it for it in (1, 2, 5, 10, 20, 60, 600) if (end - begin) / it <= 15)
    drawn = []
    for number in range(int((end - begin - _MARGIN_S) / step) + 1):
        at = left + (_MARGIN_S + number * step) * scale
        drawn.append(f"<line x1='{at:.1f}' x2='{at:.1f}' y1='{_TOP - 6}' y2='{bottom}' stroke='{_RULE}'/>")
        drawn.append(_text(at, _TOP - 12, f"{number * step} s", "text-anchor='middle' font-size='11'"))
    return drawn


def _text(x: float, y: float, text: str, attributes: str) -> str:
    return f"<text x='{x:.1f}' y='{y}' {attributes}>{escape(text)}</text>"
