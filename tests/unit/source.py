"""The product's source, for the tests that inspect it. Parsing is slow, so each file is parsed only when needed."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "orchestrator"
SOURCES = {str(path.relative_to(PACKAGE)): path.read_text(encoding="utf-8") for path in sorted(PACKAGE.rglob("*.py"))}
"""The text of each module, by its path in the package."""


def modules_with(pattern: str) -> list[str]:
    """Return the modules whose text matches a regular expression."""
    return [module for module, text in SOURCES.items() if re.search(pattern, text)]


@cache
def nodes_of(module: str) -> tuple[ast.AST, ...]:
    return tuple(ast.walk(ast.parse(SOURCES[module])))


def calls_of(*functions: str) -> Iterator[tuple[str, str, ast.Call]]:
    """Yield the module, the function and the node of each call to one of these functions by its plain name."""
    for module in modules_with("|".join(rf"{function}\(" for function in functions)):
        for node in nodes_of(module):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in functions:
                yield module, node.func.id, node
