"""Scripts need no younger programs than those of Red Hat 7: systemd 219, coreutils 8.22, util-linux 2.23, bash 4.2."""

from __future__ import annotations

import re
import subprocess

import pytest

from orchestrator.adapters.templates import read_templates
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

TEXTS = read_templates()
KNOWN = {
    219: 'case " $* " in *" --collect "*) echo "unrecognized option --collect" >&2; exit 1 ;; esac',
    236: "",
}


@WITHOUT_APPLETS
@pytest.mark.parametrize("version", KNOWN)
def test_a_unit_starts_once_whatever_systemd_knows(host: FakeHost, version: int) -> None:
    host.program("systemd-run", f'{KNOWN[version]}\necho "$*"')
    text = "\n".join((TEXTS["host/lib/forget.sh"], TEXTS["host.sh"], "run_in_unit orchestrator-x sh /act 'a b'"))
    environment = {"PATH": f"{host.programs}:/usr/bin:/bin"}
    ended = subprocess.run([*host.shell, "-c", text], capture_output=True, text=True, env=environment, check=True)
    common = "--quiet --property=KillMode=process --unit=orchestrator-x sh /act a b\n"
    assert ended.stdout == (common if version == 219 else f"--collect {common}")


YOUNGER = {
    r"\bsystemctl\b.* --(value|now)\b": "systemd 220 and 230",
    r"\bsystemd-run\b.* --(wait|pipe)\b": "systemd 232",
    r"\bjournalctl\b.* --(output-fields|invocation)\b": "systemd 236",
    r"\bflock\b.* (-F|--no-fork)\b": "util-linux 2.30",
    r"\bsetsid\b.* (-w|--wait)\b": "util-linux 2.24",
    r"\benv (-S|--split-string)\b": "coreutils 8.30",
    r"\bcp\b.* --(debug|update=)": "coreutils 9",
    r"\bdate\b.* --resolution\b": "coreutils 9",
    r"\bwait -n\b": "bash 4.3",
}
"""Options, and what they came with."""


@pytest.mark.parametrize("option", YOUNGER)
def test_no_script_uses_a_younger_option(option: str) -> None:
    found = [f"{name}: {line}" for name, text in TEXTS.items() for line in text.splitlines() if re.search(option, line)]
    assert found == [], YOUNGER[option]
