"""The house's rules, read from the source: who may import whom, and which rooms are pure.

    cli -> app -> {engine, adapters} -> {distros, ports} -> core -> etcd -> errors

A room may import what stands further right, itself, and nobody beside it: the coordinator knows no adapter.
`core` has rooms of its own, with an order of their own.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.layers import FILES, PACKAGE, RANK, imports, module_of, parsed, room_of

PURE = ("errors", "etcd", "core", "distros")
# fmt: off
EFFECTS = {
    "asyncio", "builtins", "ctypes", "fcntl", "getpass", "glob", "importlib", "io", "logging", "mmap",
    "multiprocessing", "os", "pathlib", "platform", "pty", "random", "secrets", "select", "selectors",
    "shutil", "signal", "socket", "socketserver", "ssl", "subprocess", "sys", "tempfile", "threading", "time",
    "urllib.request", "uuid",
}
# fmt: on
"""Modules of the standard library with which a room could do, draw or read more than it was given."""

OUTER = {
    "errors": set(),
    "formats": {"pydantic", "pydantic_core"},
    "etcd": {"pydantic", "pydantic_core", "crc32c", "cbor2"},
    "core": {"pydantic", "pydantic_core", "jinja2"},
    "distros": {"yaml"},
    "ports": set(),
    "engine": set(),
    "adapters": {
        "platformdirs",
        "apprise",
        "asyncssh",
        "backports",
        "compression",
        "distributed",
        "obstore",
        "pydantic",
        "pyrage",
        "cryptography",
        "nacl",
        "rich",
        "tenacity",
        "yaml",
    },
    "app": {"platformdirs"},
    "cli": {"typer"},
    "__main__": set(),
}
"""The libraries that each room may use: an outer library has one door."""


def top_of(room: str) -> str:
    """The folder or file of the package in which a room is."""
    return room.partition(".")[0]


def offences(source: str, room: str) -> list[str]:
    """What a file of that room must not import or call."""
    tree = ast.parse(source)
    return [*_wrong_way(tree, room), *_outer(tree, room), *(_effects(tree) if top_of(room) in PURE else ())]


def _wrong_way(tree: ast.Module, room: str) -> Iterator[str]:
    for line, module in imports(tree):
        other = room_of(module)
        if module.partition(".")[0] != "orchestrator" or other in ("", "core", room):
            continue
        if RANK[other] >= RANK[room]:
            yield f"line {line}: {room} must not import {module}"


def _outer(tree: ast.Module, room: str) -> Iterator[str]:
    for line, module in imports(tree):
        top = module.partition(".")[0]
        if top != "orchestrator" and top not in sys.stdlib_module_names and top not in OUTER[top_of(room)]:
            yield f"line {line}: {room} must not use {top}"


def _effects(tree: ast.Module) -> Iterator[str]:
    for line, module in imports(tree):
        if module in EFFECTS or module.partition(".")[0] in EFFECTS:
            yield f"line {line}: {module} in a pure room"
    for node in ast.walk(tree):
        if isinstance(node, ast.AsyncFunctionDef | ast.Await):
            yield f"line {node.lineno}: nothing waits in a pure room"
        if isinstance(node, ast.Call):
            called = ast.unparse(node.func)
            if called in ("open", "print", "input", "exec", "eval", "__import__"):
                yield f"line {node.lineno}: {called}() in a pure room"
            if called.rpartition(".")[2] in ("now", "utcnow", "today"):
                yield f"line {node.lineno}: {called}() reads the clock"


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(PACKAGE)))
def test_a_file_keeps_to_its_room(path: Path) -> None:
    room = room_of(module_of(path))
    if room in RANK:
        assert offences(path.read_text(encoding="utf-8"), room) == []
    else:
        assert list(imports(parsed(path))) == []


def test_every_room_has_its_place_in_the_order() -> None:
    assert {room_of(module_of(path)) for path in FILES} - {"", "core"} == set(RANK)


@pytest.mark.parametrize(
    ("source", "room"),
    [
        ("from orchestrator.core import model", "etcd"),
        ("from orchestrator.core.plans import restore", "core.proof"),
        ("from orchestrator.core.checks import member", "core.report"),
        ("from orchestrator.core import scripts", "core.inventory"),
        ("def f():\n    from orchestrator.app import planning", "engine"),
        ("from orchestrator.adapters.ssh.fleet import Fleet", "engine"),
        ("import orchestrator.ports", "distros"),
        ("from orchestrator import cli", "app"),
        ("import asyncssh", "engine"),
        ("import os.path", "core.plans"),
        ("from time import time", "etcd"),
        ("def f():\n    import random", "distros"),
        ("async def f(): ...", "core.text"),
        ("text = open('x').read()", "core.hosts"),
        ("from datetime import datetime\nat = datetime.now()", "core.cost"),
    ],
)
def test_an_offence_is_found(source: str, room: str) -> None:
    assert len(offences(source, room)) == 1


def test_the_heavy_libraries_come_in_only_where_they_are_used() -> None:
    """`--help` answers at once: the top of `cli/` imports Typer, the errors, itself and the standard library."""
    later = (ast.FunctionDef, ast.AsyncFunctionDef, ast.If)  # an If at the top asks for TYPE_CHECKING
    body = [
        node for path in (PACKAGE / "cli").glob("*.py") for node in parsed(path).body if not isinstance(node, later)
    ]
    tops = {module.partition(".")[0] for _, module in imports(ast.Module(body, []))}
    rooms = {room_of(module) for _, module in imports(ast.Module(body, [])) if module.startswith("orchestrator")}
    assert tops - set(sys.stdlib_module_names) == {"typer", "orchestrator"}
    assert rooms - {""} == {"cli", "errors"}


DISTRIBUTIONS = re.compile(r"[Kk]ublr|[Kk]ubeadm|reinitialize\b|Systemd|distribution systemd|[\"']systemd[\"'] *[=!]=")
"""What names a distribution, or is known of one alone. systemd itself may supervise the hosts of any."""
INVENTORY_KEYS = "core/inventory/declared.py"  # `units.kublr`, `paths.kublr`: an operator's inventory has these keys


def test_core_names_no_distribution() -> None:
    core = [path for path in (PACKAGE / "core").rglob("*.py") if not path.match(INVENTORY_KEYS)]
    lines = [(path, line) for path in core for line in path.read_text(encoding="utf-8").splitlines()]
    assert [f"{path.relative_to(PACKAGE)}: {line.strip()}" for path, line in lines if DISTRIBUTIONS.search(line)] == []
