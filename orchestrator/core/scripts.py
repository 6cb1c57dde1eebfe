"""The texts that hosts run, rendered from `templates/`. Pure: sources in, texts out."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from orchestrator.core.model.call import Exec, Script

if TYPE_CHECKING:
    from orchestrator.core.model.plan import Phase

FOLDER = "host/"
INCLUDED = "lib/"
"""The folder of texts that scripts include: they do not run alone."""
RELEASED = "released/"
"""The folder with one list per release: the sha256 of each of its rendered scripts, as sha256sum prints them."""
FUNCTIONS = ("host/lib/forget.sh", "host/lib/is_trusted.sh", "host.sh")
"""The templates with the shell functions that settle a host and start its acts, in their order."""
_INCLUDE = re.compile(r'{% include "([^"]+)" %}')
"""All that these templates need. Jinja would take as long to compile them as a login takes."""


class Scripts(Mapping[str, str]):
    """Every script for a host, by its file name, with what it includes put in its place. Each is rendered when it is
    asked for first: all of them take longer than anything else that a command does before it logs in."""

    def __init__(self, templates: Mapping[str, str]) -> None:
        self._templates = templates
        names = [name.removeprefix(FOLDER) for name in templates if name.startswith(FOLDER)]
        self._names = [name for name in names if not name.startswith(INCLUDED)]
        self._texts: dict[str, str] = {}

    def __getitem__(self, name: str) -> str:
        if name not in self._texts:
            if name not in self._names:
                raise KeyError(name)
            self._texts[name] = self._render(FOLDER + name)
        return self._texts[name]

    def is_ours(self, name: str, text: str) -> bool:
        """Return whether this release, or an earlier one, has that script under that name."""
        if self.get(name) == text:
            return True
        line = f"{hashlib.sha256(text.encode(errors='replace')).hexdigest()}  {name}"
        return any(line in sums.splitlines() for path, sums in self._templates.items() if path.startswith(RELEASED))

    def _render(self, name: str) -> str:
        return _INCLUDE.sub(lambda found: self._render(found[1]), self._templates[name])

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)


def calls_of(phases: Iterable[Phase]) -> Iterator[Exec | Script]:
    """Every program and script that these phases run on hosts, to look or to act; without the operator's hooks."""
    for phase in phases:
        probes = [phase.requires, phase.barrier]
        probes += [probe for step in phase.steps for probe in (step.requires, step.done_if)]
        yield from (look.call for probe in probes if probe for look in probe.looks)
        yield from (step.act for step in phase.steps if isinstance(step.act, Exec | Script))


def used_by(phases: Iterable[Phase], scripts: Mapping[str, str]) -> dict[str, str]:
    """Those of the scripts that a plan's phases name: a plan carries all that it runs, and no more."""
    names = {call.file for call in calls_of(phases) if isinstance(call, Script)}
    return {name: scripts[name] for name in sorted(names)}
