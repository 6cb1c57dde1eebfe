"""Scripts work with the binaries of Red Hat 7: systemd 219, coreutils 8.22, util-linux 2.23 and bash 4.2."""

import re
import subprocess

import pytest

from orchestrator.adapters.templates import read_templates
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

TEXTS = read_templates()
SYSTEMD_RUN_STUBS = {
    219: 'case " $* " in *" --collect "*) echo "unrecognized option --collect" >&2; exit 1 ;; esac',
    236: "",
}


@WITHOUT_APPLETS
@pytest.mark.parametrize("version", SYSTEMD_RUN_STUBS)
def test_unit_starts_once_on_old_and_new_systemd(host: FakeHost, version: int) -> None:
    host.program("systemd-run", f'{SYSTEMD_RUN_STUBS[version]}\necho "$*"')
    text = "\n".join((TEXTS["host/lib/run/forget.sh"], TEXTS["host.sh"], "run_in_unit orchestrator-x sh /act 'a b'"))
    environment = {"PATH": f"{host.programs}:/usr/bin:/bin"}
    result = subprocess.run([*host.shell, "-c", text], capture_output=True, text=True, env=environment, check=True)
    path = environment["PATH"]
    common = f"--quiet --property=KillMode=process --setenv=PATH={path} --unit=orchestrator-x sh /act a b\n"
    assert result.stdout == (common if version == 219 else f"--collect --property=IgnoreSIGPIPE=no {common}")


NEWER_OPTIONS = {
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
"""Patterns of options, and the versions that introduced them."""


@pytest.mark.parametrize("option", NEWER_OPTIONS)
def test_no_script_uses_newer_option(option: str) -> None:
    matches = [
        f"{name}: {line}" for name, text in TEXTS.items() for line in text.splitlines() if re.search(option, line)
    ]
    assert matches == [], NEWER_OPTIONS[option]
