"""`make shellcheck`: check the rendered host scripts, with the variables that each script's header declares.

A variable that the header does not declare is reported as unassigned (SC2154), and a declared variable that the script
does not use as unused (SC2034). shellcheck sees each file separately, so `EXCLUDED` lists the warnings that includes
cause.
"""

import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from harness import programs
from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.script_header import parse_header
from orchestrator.core.scripts import Scripts
from orchestrator.distros import KUBLR
from tests.support import builders

EXPORTED_VARIABLES = ("STATE", "RUN", "ATTEMPT", "STEP")
"""The variables that `act.sh` exports to every action."""
TOP_LEVEL_SCRIPTS: dict[str, tuple[str, ...]] = {"act.sh": (), "host.sh": (), "relay.sh": ("SC2154",)}
TOP_LEVEL_SCRIPTS |= {f"by-hand/{name}.sh": ("SC2154",) for name in ("step", "check", "prepare", "guard")}
"""The top-level scripts (action wrapper, shell functions, runbook scripts) and the warnings excluded in each.

Their variables are set elsewhere: by the callers of relay.sh's functions, as each function's first line lists, or by
the runbook.
"""
EXCLUDED = {
    "SC1007": "`a= b=` empties several variables",
    "SC2030": "a function in a subshell keeps its variables to itself on purpose",
    "SC2031": "as SC2030",
    "SC2119": "an included function may take arguments that this script does not give",
    "SC2120": "as SC2119",
    "SC2174": "only the deepest directory of `mkdir -p -m` is ours",
    "SC2317": "an included function may have no caller in this script",
}


def with_values(text: str, *excluded: str) -> str:
    """Return the script, preceded by assignments to all its input variables."""
    header = parse_header(text)
    named = " ".join(f"{name}=value" for name in sorted(header.required | header.optional))
    given = " ".join(f"{name}=value" for name in EXPORTED_VARIABLES)
    disabled = ",".join((*EXCLUDED, *excluded))
    return f"#!/bin/sh\n# shellcheck disable={disabled}\nexport {given}\n{named}\nset -- one two\n{text}"


def unit_scripts(templates: Mapping[str, str]) -> dict[str, str]:
    """Render a schedule's scripts, with every optional part."""
    terms = ScheduleSettings(
        3600,
        1,
        "/backups",
        3,
        7,
        encrypt_to=("age1example",),
        verify_s=86400,
        wal=True,
        upload="true",
        with_secrets=True,
    )
    tools = (RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.1"),)
    views = {name: builders.altered(view, tools=tools) for name, view in builders.masters().items()}
    paths = dict.fromkeys(views, ("/etc/kubernetes",))
    files = render_schedule_files(builders.inventory(), views, KUBLR, Scripts(templates), templates, terms, paths)[
        "master-1"
    ]
    # SC2034: both scripts share their first lines, and `backup status` reads a setting from the text.
    head = f"#!/bin/sh\n# shellcheck disable={','.join(EXCLUDED)},SC2034\n"
    return {f"units/{Path(name).name}": head + text for name, text in files.items() if name.endswith(".sh")}


def main() -> int:
    """Run shellcheck and return its exit status."""
    try:
        programs.provide("shellcheck")
    except programs.MissingProgramError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    templates = read_templates()
    with tempfile.TemporaryDirectory() as directory:
        texts = {name: with_values(text) for name, text in Scripts(templates).items()}
        texts |= {name: with_values(templates[name], *TOP_LEVEL_SCRIPTS[name]) for name in TOP_LEVEL_SCRIPTS}
        texts |= unit_scripts(templates)
        for name, text in texts.items():
            path = Path(directory) / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        options = ("--shell=dash", "--severity=warning", "--format=gcc")
        return subprocess.run([programs.find("shellcheck"), *options, *texts], cwd=directory, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
