"""Parser for the facts that host scripts print. A fact is a named piece of text, such as the output of one command.

Each fact is printed as plain text between two lines that carry a random UUID, and the first of these lines also has the
fact's name (templates/host/lib/facts/facts.sh). Unlike an encoding such as base64, this format needs no extra process
on the host for each fact.
"""

import re

_OPENING_LINE = re.compile(r"^([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}) .+$", re.MULTILINE)


def parse_facts(text: str) -> dict[str, str]:
    """Return the value of each fact by name.

    Text outside the facts is ignored, and so is a final value that a broken connection has cut short.
    """
    opening = _OPENING_LINE.search(text)
    if not opening:
        return {}
    facts: dict[str, str] = {}
    for section in f"\n{text}".split(f"\n{opening[1]}")[1:-1]:
        name, _, value = section.partition("\n")
        if name:
            facts[name.removeprefix(" ")] = value
    return facts
