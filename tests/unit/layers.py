"""The layers of the package, and the imports of its modules."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "orchestrator"


ORDER = (
    ("errors", "formats"),
    ("etcd",),
    ("core.timeouts", "core.text"),
    ("core.inventory", "core.transfer"),
    ("core.model",),
    ("core.hosts", "core.runs", "core.scripts"),
    ("core.cost", "core.objects", "core.proof", "core.snapshots"),
    ("core.checks", "core.report"),
    ("core.plans",),
    ("distros", "ports"),
    ("engine", "adapters"),
    ("app",),
    ("cli",),
    ("__main__",),
)


RANK = {room: rank for rank, rooms in enumerate(ORDER) for room in rooms}


FILES = sorted(PACKAGE.rglob("*.py"))


def room_of(module: str) -> str:
    """`orchestrator.core.plans.restore` -> `core.plans`, `orchestrator.app.undo` -> `app`; the package itself is ``."""
    parts = module.split(".")[1:]
    return ".".join(parts[:2] if parts[:1] == ["core"] else parts[:1])


def module_of(path: Path) -> str:
    parts = path.relative_to(PACKAGE.parent).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


def imports(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Line and module of every import, also of those inside functions."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield node.lineno, alias.name
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"line {node.lineno}: imports are absolute here"
            yield node.lineno, node.module or ""
            for (
                alias
            ) in node.names:  # `from orchestrator import cli`, `from orchestrator.core import text` import rooms
                if (
                    node.module in ("orchestrator", "orchestrator.core")
                    and room_of(f"{node.module}.{alias.name}") in RANK
                ):
                    yield node.lineno, f"{node.module}.{alias.name}"


def parsed(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"), str(path))
