"""A download warns if sudo keeps a copy of it."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from harness.next_steps import choices_of
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import WithheldKeysError, require_unlogged, warn_of_sudo_log
from orchestrator.cli.choices import render
from orchestrator.cli.exit import run_command
from orchestrator.core.hosts.sudo_log import parse_sudo_logs
from orchestrator.core.model.outcome import Output

MARK = "0b9f6c1e-52a7-4d0c-9a53-7f1e2d3c4b5a"


@pytest.mark.parametrize(
    ("defaults", "rules", "streams"),
    [
        ("log_stdin,\n    log_stdout", "ALL", ("input", "output")),
        ("log_output, !log_stdout, log_ttyout", "ALL", ()),
        ("log_output\n    Defaults!/usr/bin/sudoreplay !log_output", "ALL", ("output",)),
        ("use_pty\n    Defaults>bin log_output    Defaults!/bin/bash, /bin/sh log_input", "ALL", ("input",)),
        ("use_pty", "LOG_OUTPUT: /bin/id, /bin/sh -s, NOLOG_OUTPUT: /bin/ls", ("output",)),
        ("log_output", "NOPASSWD: NOLOG_OUTPUT: ALL\n    (bin) LOG_OUTPUT: ALL", ()),
        ("log_output", "NOLOG_OUTPUT: ALL\n    (root) ALL", ("output",)),
    ],
)
def test_last_setting_for_a_root_shell_decides(defaults, rules, streams):
    listing = f"Matching Defaults entries for a on b:\n    {defaults}\n\n"
    listing += f"User a may run the following commands on b:\n    (ALL : ALL) {rules}\n"
    assert parse_sudo_logs({"sudo_rules": listing}) == streams


@pytest.mark.parametrize(("listing", "count"), [("log_output", 1), ("unlisted", 1), ("log_input", 0), ("", 0)])
def test_downloads_warn_once_per_host(listing, count):
    async def query(host, script):
        return Output(0, f"\n{MARK} sudo_rules\n{listing}\n{MARK}\n".encode())

    notes = []
    cluster = SimpleNamespace(query=query, sudo_checked=set(), reporter=SimpleNamespace(note=notes.append))
    for _ in range(2):
        asyncio.run(warn_of_sudo_log(cluster, "master-1"))
    assert len(notes) == count


READERS = (
    "recover",
    "changes",
    "snapshot get a.db",
    "snapshot ls a.db",
    "snapshot replay a.db --at end --to b.db --override unhashed",
    "rehearse a.db",
    "put-back --from a",
)


@pytest.mark.parametrize("command", [*READERS, "apply plan.json"])
def test_override_is_advised_only_to_a_command_that_takes_it(command):
    async def query(host, script):
        return Output(0, f"\n{MARK} sudo_rules\nlog_output\n{MARK}\n".encode())

    typed = choices_of(f"{command} -i c.yml")
    cluster = SimpleNamespace(query=query, allows_logged_keys=False, render=partial(render, typed=typed))
    with pytest.raises(WithheldKeysError, match="NOLOG_OUTPUT") as refusal:
        asyncio.run(require_unlogged(cluster, "master-1"))
    assert ("--override sudo-log" in refusal.value.message) is (command in READERS)


@pytest.mark.parametrize("command", READERS)
def test_override_reaches_the_session_of_every_command_that_reads_keys(command, monkeypatch):
    async def use_case(request, session):
        return session.allows_logged_keys

    for options, is_allowed in (("", False), ("--override sudo-log", True)):
        monkeypatch.setattr("orchestrator.cli.exit.typed_choices", partial(choices_of, f"{command} -i c.yml {options}"))
        assert run_command(use_case, None, Session(quiet=True)) == is_allowed
