"""Copies of models."""

import ast
from copy import replace

import pytest

from tests.support import builders
from tools.release import ROOT


@pytest.mark.parametrize("build", [builders.plan, builders.inventory, builders.snapshot_facts])
def test_a_test_cannot_misspell_a_field(build):
    with pytest.raises(TypeError, match="has no field revison"):
        replace(build(), revison=1)


def test_mypy_sees_every_changed_field():
    """It checks the arguments of `copy.replace`, but not the dictionary of `model_copy`."""
    texts = [path.read_text() for path in (ROOT / "orchestrator").rglob("*.py")]
    trees = [ast.parse(text) for text in texts if "model_copy" in text]
    calls = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call) and node.keywords]
    copies = {ast.unparse(call.func) for call in calls if ast.unparse(call.func).endswith(".model_copy")}
    assert copies == {"super().model_copy"}
