"""Parser for the facts that host scripts print.

Each fact is printed as plain text between two lines that carry a random UUID, and the first of these lines also has the
fact's name (templates/host/lib/facts.sh). Unlike an encoding such as base64, this needs no extra process for each fact.

A module that reads facts declares them in ``FACTS``, which maps a script below templates/host/ to fact names. A ``*``
stands for a variable part of a name. tests/unit/test_facts.py compares these declarations with the scripts and modules.
"""

from __future__ import annotations

import re

_OPENING_LINE = re.compile(r"^([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}) .+$", re.MULTILINE)


def parse_facts(text: str) -> dict[str, str]:
    """Return the values by fact name, ignoring any other text and a value that a broken connection has cut short."""
    opening = _OPENING_LINE.search(text)
    if not opening:
        return {}
    facts: dict[str, str] = {}
    for section in f"\n{text}".split(f"\n{opening[1]}")[1:-1]:
        name, _, value = section.partition("\n")
        if name:
            facts[name.removeprefix(" ")] = value
    return facts
