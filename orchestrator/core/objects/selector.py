"""A label selector as kubectl takes it: `app=web,tier!=db,zone in (a,b),!old`. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from orchestrator.errors import UsageError

Selector = Callable[[Mapping[str, str]], bool]

_NAME = r"[A-Za-z0-9][-A-Za-z0-9_./]*"
_TERM = re.compile(
    rf"\s*(?:(?P<no>!?)\s*(?P<has>{_NAME})"
    rf"|(?P<name>{_NAME})\s*(?:(?P<sign>==?|!=)\s*(?P<one>[-A-Za-z0-9_.]*)"
    rf"|\s(?P<set>in|notin)\s*\((?P<many>[-A-Za-z0-9_.,\s]*)\)))\s*"
)


def parse_selector(text: str) -> Selector:
    """The test for an object's labels; an empty text matches all. Raises UsageError."""
    terms = [_term(part, text) for part in re.split(r",(?![^(]*\))", text)] if text.strip() else []
    return lambda labels: all(term(labels) for term in terms)


def _term(part: str, text: str) -> Selector:
    match = _TERM.fullmatch(part)
    if not match:
        raise UsageError(f"invalid selector {text!r} (expected for example app=web,tier!=db)")
    if name := match["has"]:
        return lambda labels: (name in labels) is not bool(match["no"])
    values = {it.strip() for it in match["many"].split(",")} if match["set"] else {match["one"]}
    is_in = match["set"] == "in" or match["sign"] in ("=", "==")
    return lambda labels: (labels.get(match["name"]) in values) is is_in
