"""Rules about the source that import-linter cannot check. The layers themselves are in pyproject.toml."""

import ast
import re
from collections import Counter
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "orchestrator"
SOURCES = {str(path.relative_to(PACKAGE)): path.read_text(encoding="utf-8") for path in sorted(PACKAGE.rglob("*.py"))}
PURE = ("errors", "formats", "frozen", "parse_limit", "etcd/", "kubernetes/", "core/", "distros/")
DISTRIBUTION_NAMES = re.compile(
    r"[Kk]ublr|[Kk]ubeadm|reinitialize\b|Systemd|distribution systemd|[\"']systemd[\"'] *[=!]="
)
"""Words that are specific to one distribution. systemd itself may supervise the hosts of any distribution."""
INVENTORY_KEYS = "core/inventory/declared.py"  # inventories have the keys `units.kublr` and `paths.kublr`


def side_effects(source):
    """Yield the line of each await, and of each call that does I/O or reads the clock."""
    for node in ast.walk(ast.parse(source)):
        called = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
        if (
            isinstance(node, ast.AsyncFunctionDef | ast.Await)
            or called in ("open", "print", "input", "exec", "eval", "__import__")
            or called.rpartition(".")[2] in ("now", "utcnow", "today", "urlopen")
        ):
            yield node.lineno


def test_pure_layers_have_no_side_effects():
    pure = {name: source for name, source in SOURCES.items() if name.startswith(PURE)}
    assert len(pure) > 100
    assert [f"{name}:{line}" for name, source in pure.items() for line in side_effects(source)] == []


@pytest.mark.parametrize("source", ["async def f(): ...", "text = open('x').read()", "at = datetime.now()"])
def test_side_effect_is_detected(source):
    assert list(side_effects(source)) == [1]


def test_core_names_no_distribution():
    core = {name: source for name, source in SOURCES.items() if name.startswith("core/") and name != INVENTORY_KEYS}
    lines = [f"{name}: {line.strip()}" for name, source in core.items() for line in source.splitlines()]
    assert [line for line in lines if DISTRIBUTION_NAMES.search(line)] == []


def test_public_class_names_are_unique():
    names = Counter(
        name for source in SOURCES.values() for name in re.findall(r"^class ([A-Z]\w*)", source, re.MULTILINE)
    )
    assert [name for name, uses in names.items() if uses > 1] == []
