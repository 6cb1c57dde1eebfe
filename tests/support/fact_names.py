"""Find the names of the facts that a module reads. A ``*`` stands for a variable part of a name."""

import ast
from collections.abc import Iterator

from tests.unit.source import modules_with, nodes_of

READERS = modules_with(r"facts?(\[|\.get\(|\.items\()| in facts?\b")
"""The modules that may read facts."""
_HOLDERS = ("fact", "facts")


def facts_read_by(module: str) -> set[str]:
    """Return the names in ``facts[...]``, ``facts.get(...)`` and ``... in facts``, and prefixes matched in loops."""
    nodes = nodes_of(module) if module in READERS else ()
    loops = _loops(nodes)
    return {name for node in nodes for key in _keys(node) for name in _names(key, loops)}


def _keys(node: ast.AST) -> Iterator[ast.expr]:
    match node:
        case ast.Subscript(value=ast.Name(id=holder), slice=key) if holder in _HOLDERS:
            yield key
        case ast.Call(func=ast.Attribute(value=ast.Name(id=holder), attr="get"), args=[key, *_]) if holder in _HOLDERS:
            yield key
        case ast.Compare(left=key, ops=[ast.In() | ast.NotIn()], comparators=[ast.Name(id=holder)]) if (
            holder in _HOLDERS
        ):
            yield key
        case ast.comprehension(iter=ast.Call(func=ast.Attribute(value=ast.Name(id=holder), attr="items")), ifs=tests):
            if holder in _HOLDERS:
                yield from (_prefix(test) for test in tests if isinstance(test, ast.Call) and _is_prefix(test))


def _is_prefix(test: ast.Call) -> bool:
    return isinstance(test.func, ast.Attribute) and test.func.attr == "startswith"


def _prefix(test: ast.Call) -> ast.expr:
    (start,) = test.args
    return ast.JoinedStr([start, ast.FormattedValue(start, -1)])


def _loops(nodes: tuple[ast.AST, ...]) -> dict[str, set[str]]:
    """Return the values of each variable that loops over a tuple of strings."""
    loops: dict[str, set[str]] = {}
    for node in nodes:
        match node:
            case (
                ast.comprehension(target=ast.Name(id=name), iter=ast.Tuple(elts=elements))
                | ast.For(target=ast.Name(id=name), iter=ast.Tuple(elts=elements))
            ):
                texts = {
                    element.value
                    for element in elements
                    if isinstance(element, ast.Constant) and isinstance(element.value, str)
                }
                loops.setdefault(name, set()).update(texts)
    return loops


def _names(key: ast.expr, loops: dict[str, set[str]]) -> set[str]:
    match key:
        case ast.Constant(value=str(name)):
            return {name}
        case ast.JoinedStr(values=parts):
            return {"".join(str(part.value) if isinstance(part, ast.Constant) else "*" for part in parts)}
        case ast.Name(id=name):
            return loops.get(name, set())
    return set()
