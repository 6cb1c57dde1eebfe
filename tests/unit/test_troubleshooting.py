"""docs/troubleshooting.md lists every error message, and only messages that exist."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tools.docs.markdown import ROOT, read

PAGE = ROOT / "docs/troubleshooting.md"
_NOT_LISTED = {"UsageError", "InterruptedRunError"}
"""These errors need no row: they state what to type, or report the operator's own interrupt."""
_ERRORS = set(re.findall(r"^class (\w+Error)\(", read(ROOT / "orchestrator/errors.py"), re.MULTILINE)) - _NOT_LISTED
_SHELL_VARIABLE = re.compile(r"\$\{[^}]+\}|\$\w+")
_MIN_LETTERS = 8
"""A text with fewer letters, such as `f"{host}: {reason}"`, has no wording of its own."""


def text_of(node: ast.AST) -> str:
    """Return the text of an expression, with `…` for the parts that are known only at run time."""
    if isinstance(node, ast.Constant):
        return node.value if isinstance(node.value, str) else ""
    if isinstance(node, ast.JoinedStr):
        return "".join(text_of(part) if isinstance(part, ast.Constant) else "…" for part in node.values)
    if isinstance(node, ast.BinOp):
        return text_of(node.left) + text_of(node.right)
    if isinstance(node, ast.Call):
        return " ".join(text_of(argument) for argument in node.args)
    return "…"


def python_strings() -> Iterator[tuple[str, str]]:
    """Yield every string in the source, with the name of the function or class that receives it, if any."""
    for path in sorted((ROOT / "orchestrator").rglob("*.py")):
        for node in ast.walk(ast.parse(read(path))):
            if isinstance(node, ast.Call) and node.args:
                name = node.func.id if isinstance(node.func, ast.Name) else getattr(node.func, "attr", "")
                yield "OrchestratorError" if name == "refused" else name, text_of(node.args[0])
            elif isinstance(node, ast.JoinedStr | ast.Constant):
                yield "", text_of(node)


def script_strings(command: str) -> set[str]:
    """Return every string that the host scripts pass to ``command``."""
    scripts = "\n".join(map(read, (ROOT / "templates/host").rglob("*.sh")))
    return {_SHELL_VARIABLE.sub("…", text) for text in re.findall(f'{command} "([^"]+)"', scripts)}


TEXTS = {
    (name, text.replace("\n", " ")) for name, text in python_strings() if len(re.findall("[a-z]", text)) >= _MIN_LETTERS
}
RAISED = sorted({text for name, text in TEXTS if name in _ERRORS} | script_strings("refuse"))
ALL_STRINGS = "\n".join(sorted({text for _, text in TEXTS} | script_strings("refuse") | script_strings("echo")))
LISTED = [
    code.strip()
    for row in re.findall(r"^\| (`.+?) \| ", read(PAGE), re.MULTILINE)
    for _, code in re.findall(r"(`+)(.+?)\1", row)
]


def matches(lines: str, listed: str) -> bool:
    """Return whether any of the lines matches a message listed on the page."""
    return re.search(".*".join(re.escape(part) for part in listed.strip("… ").split("…")), lines) is not None


@pytest.mark.parametrize("text", RAISED)
def test_every_error_is_on_the_page(text: str) -> None:
    assert [listed for listed in LISTED if matches(text, listed)], f"add a row for: {text}"


@pytest.mark.parametrize("listed", LISTED)
def test_every_row_is_an_error(listed: str) -> None:
    assert matches(ALL_STRINGS, listed)


def test_errors_are_found() -> None:
    assert len(RAISED) > 80
    assert len(LISTED) > 80
