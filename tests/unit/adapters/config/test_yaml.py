"""Writing YAML that kubectl reads correctly. `tests/e2e/loopback/test_decoding.py` checks this with kubectl."""

import pytest
import yaml

from harness.kubernetes_objects import AMBIGUOUS_YAML
from orchestrator.adapters.config.yaml_writer import write_yaml


@pytest.mark.parametrize("text", AMBIGUOUS_YAML)
def test_ambiguous_string_is_quoted(text: str) -> None:
    written = write_yaml({text: text})
    scalars = [token for token in yaml.scan(written) if isinstance(token, yaml.ScalarToken)]
    assert [(token.value, token.plain) for token in scalars] == [(text, False)] * 2
    assert written.replace("\n", "").isprintable()


@pytest.mark.parametrize("text", ["a 😀\nb\n", "\ud800", "", " a\n\n", "\x00"])
def test_unusual_text_and_other_scalars_are_read_back(text: str) -> None:
    value = {text: [text, None, True, 1e30, 2**70, [], {}]}
    assert yaml.safe_load(write_yaml(value)) == value


def test_emoji_does_not_cost_a_file_its_lines() -> None:
    assert write_yaml({"a": "😀\nb\n"}) == "a: |\n  😀\n  b\n"


def test_depth_has_no_limit() -> None:
    value: object = "end"
    for _ in range(1100):
        value = [value]
    assert write_yaml(value) == f"{'- ' * 1100}end\n"


def test_unambiguous_string_is_not_quoted() -> None:
    assert write_yaml({"args": ["--port=80", "yes please"], "conf": "1\n2\n"}) == (
        "args:\n- --port=80\n- yes please\nconf: |\n  1\n  2\n"
    )
