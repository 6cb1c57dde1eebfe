"""An option that is given twice is never silently dropped."""

import pytest
import typer.main

from orchestrator.cli.groups import find_repeated_option
from orchestrator.cli.main import app

PROGRAM = typer.main.get_command(app)


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("restore --snapshot a --snapshot=b", "--snapshot"),
        ("check -qia --inventory b", "--inventory"),
        ("snapshot get file -n a -nb", "-n"),
        ("backup schedule --keep 1 --keep 2", "--keep"),
        ("check -i a -i a", ""),
        ("check --override clock --override quota -q -q", ""),
        ("restore --confirm --snapshot --snapshot a", ""),
        ("snapshot get -n a -- -n b", ""),
    ],
)
def test_two_values_for_one_option_are_found(line, option):
    assert find_repeated_option(PROGRAM, line.split()) == option
