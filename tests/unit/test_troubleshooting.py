"""docs/troubleshooting.md has every error by its words, and no words that no error has."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tools.docs.markdown import ROOT, read

PAGE = ROOT / "docs/troubleshooting.md"
_NOT_LISTED = {"UsageError", "InterruptedRunError"}
"""They say completely what to type, or what the operator has done."""
_ERRORS = set(re.findall(r"^class (\w+Error)\(", read(ROOT / "orchestrator/errors.py"), re.MULTILINE)) - _NOT_LISTED
_SHELL_VARIABLE = re.compile(r"\$\{[^}]+\}|\$\w+")
_FEWEST_LETTERS = 8
"""Fewer are no words of ours: `f"{host}: {reason}"`."""


def words_of(node: ast.AST) -> str:
    """The text of an expression, with `…` for what is known only at run time."""
    if isinstance(node, ast.Constant):
        return node.value if isinstance(node.value, str) else ""
    if isinstance(node, ast.JoinedStr):
        return "".join(words_of(part) if isinstance(part, ast.Constant) else "…" for part in node.values)
    if isinstance(node, ast.BinOp):
        return words_of(node.left) + words_of(node.right)
    if isinstance(node, ast.Call):
        return " ".join(words_of(argument) for argument in node.args)
    return "…"


def of_python() -> Iterator[tuple[str, str]]:
    """Every text of the program, with the kind of error that is made of it at that place, or ""."""
    for path in sorted((ROOT / "orchestrator").rglob("*.py")):
        for node in ast.walk(ast.parse(read(path))):
            if isinstance(node, ast.Call) and node.args:
                name = node.func.id if isinstance(node.func, ast.Name) else getattr(node.func, "attr", "")
                yield "OrchestratorError" if name == "refused" else name, words_of(node.args[0])
            elif isinstance(node, ast.JoinedStr | ast.Constant):
                yield "", words_of(node)


def of_scripts(command: str) -> set[str]:
    """Every text that the hosts' scripts give to that command."""
    scripts = "\n".join(map(read, (ROOT / "templates/host").rglob("*.sh")))
    return {_SHELL_VARIABLE.sub("…", text) for text in re.findall(f'{command} "([^"]+)"', scripts)}


TEXTS = {
    (name, text.replace("\n", " ")) for name, text in of_python() if len(re.findall("[a-z]", text)) >= _FEWEST_LETTERS
}
RAISED = sorted({text for name, text in TEXTS if name in _ERRORS} | of_scripts("refuse"))
EVERYTHING = "\n".join(sorted({text for _, text in TEXTS} | of_scripts("refuse") | of_scripts("echo")))
LISTED = [
    code.strip()
    for row in re.findall(r"^\| (`.+?) \| ", read(PAGE), re.MULTILINE)
    for _, code in re.findall(r"(`+)(.+?)\1", row)
]


def has(lines: str, listed: str) -> bool:
    """Whether one of these texts is an error that the page lists."""
    return re.search(".*".join(re.escape(part) for part in listed.strip("… ").split("…")), lines) is not None


@pytest.mark.parametrize("text", RAISED)
def test_every_error_is_on_the_page(text: str) -> None:
    assert [it for it in LISTED if has(text, it)], f"add a row for: {text}"


@pytest.mark.parametrize("listed", LISTED)
def test_every_row_is_an_error(listed: str) -> None:
    assert has(EVERYTHING, listed)


def test_errors_are_found() -> None:
    assert len(RAISED) > 80
    assert len(LISTED) > 80
