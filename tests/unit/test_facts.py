"""The facts that host scripts print, that modules declare in FACTS, and that modules read are the same."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

from tests.unit.source import calls_of, modules_with, nodes_of

SCRIPTS = Path(__file__).parents[2] / "templates" / "host"

_COMMENT = re.compile(r"(^|\s)#\s.*$", re.MULTILINE)
_PRINTED = re.compile(r"""(?<![\w."'-])(?:begin_fact|fact) +("[^"\n]+"|[\w:$]+)""")
_FILLED_IN = re.compile(r"\$\{[^}]*\}|\$\w+?(?=_|\W|$)")
_HOLDERS = ("fact", "facts")


def test_scripts_print_the_declared_facts() -> None:
    assert _by_script(_declared()) == {file: names for file, names in _printed().items() if names}


def test_modules_read_the_facts_that_they_declare() -> None:
    declared = _declared()
    for module in modules_with(r"FACTS|facts?(\[|\.get\(|\.items\()| in facts?\b"):
        names = {name for names in declared.get(module, {}).values() for name in names}
        assert _read(nodes_of(module)) == names, module


def test_services_are_printed_under_the_names_that_are_read() -> None:
    printed = {name for text in _texts().values() for name in re.findall(r"\bunit_facts (\w+) ", text)}
    read = {call.args[0].value for _, _, call in calls_of("read_service") if isinstance(call.args[0], ast.Constant)}
    assert printed == read != set()


def test_wildcard_facts_do_not_overlap_plain_facts() -> None:
    patterns = {name for names in _printed().values() for name in names if "*" in name}
    assert patterns == {"*_unit", "*_environment_*", "file:*", "static_pod_*", "pod_config_*"} | {
        f"wal_{part}_*" for part in ("directory", "files", "head", "tail")
    }
    plain = {name for names in _printed().values() for name in names} - patterns
    assert not [name for name in plain for pattern in patterns if fnmatchcase(name, pattern)]


def _texts() -> dict[str, str]:
    return {
        str(path.relative_to(SCRIPTS)): _COMMENT.sub("", path.read_text()) for path in sorted(SCRIPTS.rglob("*.sh"))
    }


def _printed() -> dict[str, set[str]]:
    """Return the fact names by script, with ``*`` for variable parts. facts.sh only prints for its callers."""
    return {
        file: {_FILLED_IN.sub("*", name.strip('"')) for name in _PRINTED.findall(text)}
        for file, text in _texts().items()
        if file != "lib/facts.sh"
    }


def _declared() -> dict[str, dict[str, list[str]]]:
    facts_by_module: dict[str, dict[str, list[str]]] = {}
    for module in modules_with("FACTS"):
        for node in nodes_of(module):
            if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "FACTS":
                declared: dict[str, str] = ast.literal_eval(node.value)
                facts_by_module[module] = {file: names.split() for file, names in declared.items()}
    return facts_by_module


def _by_script(declared: dict[str, dict[str, list[str]]]) -> dict[str, set[str]]:
    scripts: dict[str, set[str]] = {}
    for facts in declared.values():
        for file, names in facts.items():
            scripts.setdefault(file, set()).update(names)
    return scripts


def _read(nodes: tuple[ast.AST, ...]) -> set[str]:
    """Return the names in ``facts[...]``, ``facts.get(...)`` and ``... in facts``, and prefixes matched in loops."""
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
