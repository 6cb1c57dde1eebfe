"""Rendering of the shell scripts that hosts run, from the templates in `templates/`."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import override

from orchestrator.core.model.call import Exec, Script
lazy from orchestrator.core.model.plan import Phase

SCRIPT_DIR = "host/"
"""The directory of the host scripts, relative to `templates/`."""
LIBRARY_DIR = "lib/"
"""The subdirectory of SCRIPT_DIR with the fragments that scripts include. A fragment does not run on its own."""
RELEASED_DIR = "released/"
"""The directory with one file per release. Each file lists the rendered scripts' hashes, in sha256sum's format."""
FUNCTION_TEMPLATES = ("host/lib/run/forget.sh", "host/lib/run/is_trusted.sh", "host.sh")
"""The templates of the shell functions that start steps and lock out older attempts, in load order."""
_INCLUDE = re.compile(r'{% include "([^"]+)" %}')
"""The only template syntax that the scripts use. Jinja would need as long as an SSH login to compile the scripts."""
_COMMENT_LINE = re.compile(r"(?m)^# (?!shellcheck ).*\n")
_SENT_WITHOUT_COMMENTS = ("_facts.sh", "/restored_pods.sh", "/unready_pods.sh")
"""Every worker gets these fragments, perhaps over one thin link."""


class Scripts(Mapping[str, str]):
    """A mapping from the file name of each host script to its text, with includes expanded.

    A script is rendered on first access. Rendering all scripts would be the slowest thing that a command does before it
    connects to the hosts.
    """

    def __init__(self, templates: Mapping[str, str]) -> None:
        self._templates = templates
        names = [name.removeprefix(SCRIPT_DIR) for name in templates if name.startswith(SCRIPT_DIR)]
        self._names = [name for name in names if not name.startswith(LIBRARY_DIR)]
        self._texts: dict[str, str] = {}

    @override
    def __getitem__(self, name: str) -> str:
        if name not in self._texts:
            if name not in self._names:
                raise KeyError(name)
            self._texts[name] = self._render(SCRIPT_DIR + name)
        return self._texts[name]

    def is_genuine(self, name: str, text: str) -> bool:
        """Return whether this release or an earlier one has exactly this script under this name."""
        if self.get(name) == text:
            return True
        line = f"{hashlib.sha256(text.encode(errors='replace')).hexdigest()}  {name}"
        return any(line in sums.splitlines() for path, sums in self._templates.items() if path.startswith(RELEASED_DIR))

    def _render(self, name: str) -> str:
        text = self._templates[name]
        if name.endswith(_SENT_WITHOUT_COMMENTS):
            text = _COMMENT_LINE.sub("", text)
        return _INCLUDE.sub(lambda match: self._render(match[1]), text)

    @override
    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    @override
    def __len__(self) -> int:
        return len(self._names)


def host_calls(phases: Iterable[Phase]) -> Iterator[Exec | Script]:
    """Yield every command and script that the phases run on hosts, except the operator's own commands (hooks)."""
    for phase in phases:
        probes = [phase.requires, phase.barrier]
        probes += [probe for step in phase.all_steps for probe in (step.requires, step.done_if, step.awaits)]
        yield from (query.call for probe in probes if probe for query in probe.looks)
        yield from (query.call for query in phase.queries)
        yield from (step.act for step in phase.all_steps if isinstance(step.act, Exec | Script))
        yield from (step.act.call for step in phase.all_steps if step.act.kind == "reboot")


def scripts_used_by(phases: Iterable[Phase], scripts: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each script that the phases use, by name. A plan stores exactly these scripts."""
    names = {call.file for call in host_calls(phases) if isinstance(call, Script)}
    return {name: scripts[name] for name in sorted(names)}
