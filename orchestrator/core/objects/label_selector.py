"""Parse label selectors in kubectl's syntax, such as `app=web,tier!=db,zone in (a,b),!old`."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from orchestrator.errors import UsageError

LabelSelector = Callable[[Mapping[str, str]], bool]
"""A function that takes an object's labels and returns whether they match."""

_NAME = r"[A-Za-z0-9][-A-Za-z0-9_./]*"
_TERM = re.compile(
    rf"\s*(?:(?P<negation>!?)\s*(?P<bare_name>{_NAME})"
    rf"|(?P<name>{_NAME})\s*(?:(?P<operator>==?|!=)\s*(?P<value>[-A-Za-z0-9_.]*)"
    rf"|\s(?P<set_operator>in|notin)\s*\((?P<values>[-A-Za-z0-9_.,\s]*)\)))\s*"
)


def parse_selector(text: str) -> LabelSelector:
    """Parse a label selector into a function that tests an object's labels.

    An empty selector matches every object. Raises UsageError if the selector is invalid.
    """
    terms = [_compile_term(part, text) for part in re.split(r",(?![^(]*\))", text)] if text.strip() else []
    return lambda labels: all(term(labels) for term in terms)


def _compile_term(part: str, text: str) -> LabelSelector:
    match = _TERM.fullmatch(part)
    if not match:
        raise UsageError(f"invalid selector {text!r} (expected for example app=web,tier!=db)")
    if name := match["bare_name"]:
        must_exist = not match["negation"]
        return lambda labels: (name in labels) is must_exist
    values = {value.strip() for value in match["values"].split(",")} if match["set_operator"] else {match["value"]}
    must_match = match["set_operator"] == "in" or match["operator"] in ("=", "==")
    return lambda labels: (labels.get(match["name"]) in values) is must_match
