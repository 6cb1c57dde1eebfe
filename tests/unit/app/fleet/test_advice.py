"""A fleet's results never advise an option as if `fleet` took it."""

import pytest

from orchestrator.cli.choices import foreign_options
from orchestrator.core.checks.hosts import UNREACHABLE_REMEDY
from orchestrator.core.text import name_commands


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (UNREACHABLE_REMEDY, "lost: `check --without HOST`"),
        ("otherwise: --override api-server; more", ": `check --override api-server`; more"),
        ("pass --gone.", "pass `check --gone`."),
        ("rehearse on a host with --on HOST, or unpack", "with `rehearse --on HOST`, or"),
        ("provide one: --etcdutl FILE", ": `plan --etcdutl FILE`"),
        ("omit --keep and --keep-days, and", "omit `backup --keep` and `backup --keep-days`,"),
    ],
)
def test_option_of_another_command_gets_its_name(text: str, advice: str) -> None:
    assert advice in name_commands(text, foreign_options("fleet"))


@pytest.mark.parametrize(
    "text", ["add --host-timeout SECONDS", "configured with --force-new-cluster", "join m1 --override member-healthy"]
)
def test_other_options_are_left_alone(text: str) -> None:
    assert name_commands(text, foreign_options("fleet")) == text
