"""YAML as kubectl must read it. `tests/e2e/real/test_objects.py` asks kubectl itself."""

from __future__ import annotations

import pytest
import yaml

from orchestrator.adapters.config.yaml import write_yaml
from tests.support.kubernetes_objects import AMBIGUOUS_YAML


@pytest.mark.parametrize("text", AMBIGUOUS_YAML)
def test_text_that_could_be_misread_has_quotes(text: str) -> None:
    written = write_yaml({text: text})
    scalars = [it for it in yaml.scan(written) if isinstance(it, yaml.ScalarToken)]
    assert [(it.value, it.plain) for it in scalars] == [(text, False)] * 2
    assert written.replace("\n", "").isprintable()


def test_other_text_is_as_people_write_it() -> None:
    assert write_yaml({"args": ["--port=80", "yes please"], "conf": "1\n2\n"}) == (
        "args:\n- --port=80\n- yes please\nconf: |\n  1\n  2\n"
    )
