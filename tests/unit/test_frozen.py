"""The base class of the models."""

import ast

import pytest

from tests.support import builders
from tools.release import ROOT


@pytest.mark.parametrize("build", [builders.plan, builders.inventory, builders.snapshot_facts])
def test_copy_refuses_a_misspelt_field(build):
    with pytest.raises(TypeError, match="has no field revison"):
        build().model_copy(update={"revison": 1})


def test_every_model_inherits_that_check():
    texts = [path.read_text() for path in (ROOT / "orchestrator").rglob("*.py")]
    trees = [ast.parse(text) for text in texts if "BaseModel" in text]
    classes = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.ClassDef)]
    assert [node.name for node in classes if "BaseModel" in map(ast.unparse, node.bases)] == ["Frozen"]
