"""The estimate of a model's memory counts every JSON object, but not the braces of a script."""

import pytest

from orchestrator.parse_limit import estimate_model_memory, estimate_parse_memory


@pytest.mark.parametrize("space", [b"", b" ", b"\t", b"\n", b"\r"])
@pytest.mark.parametrize("content", [b"", b'"a":1'])
def test_object_counts_however_it_is_spaced(space: bytes, content: bytes) -> None:
    text = b"{" + space + content + b"}"
    assert estimate_model_memory(text) > estimate_parse_memory(text)


def test_braces_of_a_script_are_no_objects() -> None:
    text = rb'"greet() {\n echo ${name}\n}"'
    assert estimate_model_memory(text) == estimate_parse_memory(text)
