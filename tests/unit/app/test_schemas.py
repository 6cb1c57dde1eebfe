"""The published schemas."""

import pkgutil
from importlib import import_module

from orchestrator import app, core
from orchestrator.app.schemas import DOCUMENTS
from orchestrator.frozen import Document
from tools.release import with_subclasses


def test_table_lists_every_document_under_its_kind():
    for layer in (app, core):
        for module in pkgutil.walk_packages(layer.__path__, f"{layer.__name__}."):
            import_module(module.name)
    printed = [model for model in with_subclasses(Document) if "kind" in model.model_fields]
    assert {model.model_fields["kind"].default: model for model in printed} == DOCUMENTS
