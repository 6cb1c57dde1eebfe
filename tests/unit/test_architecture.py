"""Rules about the source that import-linter cannot check. The layers themselves are in pyproject.toml."""

import ast
import re
from collections import Counter

import pytest

from tests.unit.source import PACKAGE, SOURCES, modules_with, nodes_of

PURE = ("errors", "formats", "frozen", "parse_limit", "etcd/", "kubernetes/", "core/", "distros/")
BUILTINS = ("open", "print", "input", "exec", "eval", "__import__")
METHODS = ("now", "utcnow", "today", "urlopen")


def side_effects(nodes):
    """Yield the line of each await, and of each call that does I/O or reads the clock."""
    for node in nodes:
        match node:
            case ast.AsyncFunctionDef() | ast.Await():
                yield node.lineno
            case ast.Call(func=ast.Name(id=name)) if name in BUILTINS + METHODS:
                yield node.lineno
            case ast.Call(func=ast.Attribute(attr=name)) if name in METHODS:
                yield node.lineno


def test_pure_layers_have_no_side_effects():
    assert sum(module.startswith(PURE) for module in SOURCES) > 100
    suspects = modules_with("|".join(("async ", "await ", *(rf"{name}\(" for name in BUILTINS + METHODS))))
    pure = [module for module in suspects if module.startswith(PURE)]
    assert [f"{module}:{line}" for module in pure for line in side_effects(nodes_of(module))] == []


@pytest.mark.parametrize("source", ["async def f(): ...", "text = open('x').read()", "at = datetime.now()"])
def test_side_effect_is_detected(source):
    assert list(side_effects(ast.walk(ast.parse(source)))) == [1]


@pytest.mark.parametrize(
    ("package", "above"), [("tools", "tests"), ("harness", "tests|tools"), ("orchestrator", "tests|tools|harness")]
)
def test_no_top_level_package_imports_one_above_it(package, above):
    forbidden = re.compile(rf"^ *(lazy )?(from|import) ({above})\b", re.MULTILINE)
    sources = (PACKAGE.parent / package).rglob("*.py")
    assert [path for path in sources if forbidden.search(path.read_text())] == []


def printed_texts(module):
    """Yield each string and the literal parts of each f-string, except docstrings."""
    docstrings = {id(node.value) for node in nodes_of(module) if isinstance(node, ast.Expr)}
    for node in nodes_of(module):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in docstrings:
            yield node.value


def test_only_one_module_counts_the_rest_of_a_list():
    assert [module for module, source in SOURCES.items() if re.search(r"and \{[^{}]*\} more\b", source)] == [
        "core/text.py"
    ]


def test_only_one_module_builds_a_kubectl_command():
    """A bare kubectl would use the laptop's current context."""
    mention = r"kubectl (cannot|is not|does not|instead|to \w+)|`kubectl logs`"
    command = re.compile(r"(?<![\w-])kubectl(?= |\Z)")
    allowed = {
        "core/inventory/kubectl.py",
        "adapters/objects/kubectl.py",  # runs it
        "core/report/runbook/page.py",  # its commands are typed on the hosts
        *("app/join/webhook_reach.py", "core/hosts/parse_host.py", "distros/join/kubeadm_facts.py"),  # a fact's name
        *("core/changes/actions.py", "core/diagnosis/evidence/changes.py"),  # a field manager's name
        *("core/report/changes/periodic.py", "kubernetes/moved_pods.py"),
    }
    found = {
        module
        for module in modules_with("kubectl")
        for text in printed_texts(module)
        if command.search(re.sub(mention, "", text))
    }
    assert found == allowed
    assert modules_with("IN_RUNBOOK") == ["core/inventory/kubectl.py", "core/report/runbook/page.py"]


def test_no_test_file_imports_another():
    forbidden = re.compile(r"^ *(lazy )?(from|import) tests\S*(\.| import )test_", re.MULTILINE)
    sources = (PACKAGE.parent / "tests").rglob("*.py")
    assert [path for path in sources if forbidden.search(path.read_text())] == []


def test_each_public_class_name_has_one_meaning():
    names = Counter(re.findall(r"^class ([A-Z]\w*)", "\n".join(SOURCES.values()), re.MULTILINE))
    assert [name for name, count in names.items() if count > 1] == []
