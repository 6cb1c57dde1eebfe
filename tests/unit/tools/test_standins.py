"""The demo's hosts must understand every call that a host script makes, or that the product advises."""

import ast
import re
import runpy
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from orchestrator.core.backups.schedules import calendar_events

ROOT = Path(__file__).parents[3]
DAY_S = 86400
_VALUE = "1"
"""Replaces whatever is only known on the host. It passes for a name, a number and a time."""
_SHELL_VALUE = re.compile(r'"@?\$\(stat [^)]*\)"|"name=[^"]*"|\$\{[^}]*\}|\$[\w@]+')
_BEFORE_CALL = r"(?:^|[(;!:|&]|\b(?:if|then|do|exec|see|ask_runtime|inspect_image|\S+\.sock|(?:timeout|fact) \S+) ) *"
_ARGUMENTS = r"""((?: +(?!\d>)(?:"[^"]*"|'[^']*'|[^\s;|&<>)#`'"]+))+)"""


def _script_lines() -> Iterator[str]:
    for path in (ROOT / "templates").rglob("*.sh"):
        for line in path.read_text().replace("\\\n", " ").splitlines():
            if not line.lstrip().startswith("#"):
                line = line.replace('"is-$state"', "is-failed")
                line = line.replace('docker "$@"', "")  # the callers of ask_runtime have the arguments
                yield _SHELL_VALUE.sub(lambda value: "name=1" if "name=" in value[0] else _VALUE, line)


def _advice_lines(program: str) -> Iterator[str]:
    """Yield the product's texts and tuples of arguments."""
    for path in (ROOT / "orchestrator").rglob("*.py"):
        source = path.read_text()
        if program in source:
            yield from _texts(ast.parse(source), program)


def _texts(node: ast.AST, program: str) -> Iterator[str]:
    match node:
        case ast.Expr(ast.Constant()):  # a docstring
            pass
        case ast.Tuple([ast.Constant(first), ast.Constant(second), *_]) if first == program:
            if second not in ("containerd", "run", "test"):  # tuples of names, which nothing runs
                yield " ".join(map(_literal, node.elts))
        case ast.JoinedStr(parts):
            yield "".join(map(_literal, parts))
        case ast.Constant(str(text)):
            yield text
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _texts(child, program)


def _literal(node: ast.expr) -> str:
    return str(node.value) if isinstance(node, ast.Constant) else _VALUE


@pytest.mark.parametrize(
    ("program", "example"),
    [("docker", "logs --since 1 --tail 2000 1"), ("systemctl", "unmask 1"), ("journalctl", "--no-pager -n 50 -u 1")],
)
def test_standin_accepts_every_call(program: str, example: str) -> None:
    parse_arguments = runpy.run_path(str(ROOT / "harness/standins" / program))["parse_arguments"]
    lines = [line for line in (*_script_lines(), *_advice_lines(program)) if program in line]
    calls = [shlex.split(call) for line in lines for call in re.findall(_BEFORE_CALL + program + _ARGUMENTS, line)]
    assert example.split() in calls
    for words in calls:
        try:
            parse_arguments(words)
        except SystemExit:
            pytest.fail(f"the stand-in refuses: {program} {shlex.join(words)}")


@pytest.mark.parametrize("period_s", [300, 2700, 6 * 3600, DAY_S, 7 * DAY_S])
def test_timer_fires_once_in_each_period(period_s: int) -> None:
    is_due = runpy.run_path(str(ROOT / "harness/standins/systemctl"))["is_due"]
    monday_s = 4 * DAY_S
    offset_s = period_s - 10
    calendars = calendar_events(period_s, offset_s)
    seconds = range(290, 2 * period_s, 300)
    due = [second for second in seconds if any(is_due(text, time.gmtime(monday_s + second)) for text in calendars)]
    assert due == [offset_s, offset_s + period_s]
