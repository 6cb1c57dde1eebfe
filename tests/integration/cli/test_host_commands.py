"""A repair runs as printed. Like the real programs, the stand-in for ssh joins its words, and sudo's does not."""

import io
import os
import re
import subprocess
from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.check_tables import print_diagnosis
from orchestrator.adapters.screen.reporters import make_console
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.hosts.etcdctl import etcdctl_command
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.text import shell_line
from tests.support.builders import altered, inventory, masters
from tests.support.observations import observations

PROGRAMS = {
    "ssh": 'until [ "$1" != "${1#*@}" ]; do shift; done; export AS="${1%@*}"; shift; exec sh -c "$*"',
    "sudo": '[ "$1" = sh ] && AS=root exec "$@"',
    "pgrep": "echo self",
    "show": 'printf "[%s]" "$AS" "$@"; echo',
}
COMMANDS = (
    "show " + " ".join(f"--option-{number}=value" for number in range(12)),
    shell_line(("show", "/a  disk/" * 12, "$HOME `id` \\", '"')),
    shell_line(("show", "now!")),
    'show -f "^([^ ]*/)?(a|b) " || true',
    "show a; show b && show 'c d'",
    "show $(echo 1) | tail -n 1",
)


@pytest.fixture
def run(tmp_path):
    for name, body in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "AS": "root"}
    return lambda script: subprocess.check_output(["sh", "-ec", script], env=environment, text=True, timeout=10)


@pytest.mark.parametrize("width", [40, 80, 10_000])
@pytest.mark.parametrize("user", ["root", "admin"])
def test_printed_lines_and_json_do_what_root_would(run, tmp_path, user, width):
    in_container = altered(masters()["master-1"], etcdctl=f"/proc/99999999/root{tmp_path}/show")
    commands = (*COMMANDS, etcdctl_command(in_container, "alarm", "disarm"))
    hosts = tuple(host.model_copy(update={"user": user}) for host in inventory().hosts)
    step = suggest_on_host("master-1", commands, inventory().model_copy(update={"hosts": hosts}))
    screen = io.StringIO()
    console = make_console(screen)
    console.width = width
    print_diagnosis(console, replace(diagnose(observations(masters())), next_step=step), render_after())

    _, *printed = re.split(r"(?m)^(?:next|then): ", screen.getvalue())
    expected = list(map(run, commands))
    assert list(map(run, printed)) == ["".join(expected)]
    assert run(render_after()(step)) == "".join(expected)
    assert "'\"'\"'" not in screen.getvalue()
