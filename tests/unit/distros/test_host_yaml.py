"""A small YAML document from a host cannot expand into a large one on the laptop."""

import tracemalloc

import pytest

from orchestrator.distros.host_yaml import read_documents, write_document
from orchestrator.distros.pod import parse_pod

INVALID_VALUE = "^it has an invalid character, date, number or tag$"
LAYERS = 12
REPEATED = "a0: &a0 [x]\n" + "".join(
    f"a{index}: &a{index} [{', '.join([f'*a{index - 1}'] * 9)}]\n" for index in range(1, LAYERS)
)
"""31 billion values in 600 characters."""
MERGED = "a0: &a0 {x: 1}\n" + "".join(
    f"a{index}: &a{index} {{<<: [*a{index - 1}, *a{index - 1}]}}\n" for index in range(1, 40)
)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (REPEATED, "anchors repeat too much"),
        ("&a [*a]", "nesting depth"),
        ("[" * 100_000, "nesting depth"),
        ("a: 2001-13-45", INVALID_VALUE),
        ("a: " + "9" * 5000, INVALID_VALUE),
        ("a: {", "expected"),
        (MERGED, "anchors repeat too much"),
        ("a: !!bool x", INVALID_VALUE),
    ],
    ids=["repeated", "endless", "deep", "date", "number", "damaged", "merged", "tag"],
)
def test_unreadable_yaml_raises_value_error(text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        list(read_documents(text))


def test_ordinary_anchors_are_accepted() -> None:
    assert list(read_documents("a: &a [1]\nb: *a\n---\nc: 2\n")) == [{"a": [1], "b": [1]}, {"c": 2}]


def test_exponential_variable_expansion_is_bounded() -> None:
    doubling = "".join(f"    - {{name: v{index}, value: $(v{index - 1})$(v{index - 1})}}\n" for index in range(1, 60))
    text = f"kind: Pod\nspec:\n  containers:\n  - name: etcd\n    env:\n    - {{name: v0, value: xxxx}}\n{doubling}"
    variables = parse_pod(text, "etcd.yaml").containers[0].environment
    assert variables["v3"] == "x" * 32
    assert sum(map(len, variables.values())) < 1 << 20


def test_pod_security_context_is_not_copied_per_container() -> None:
    context = ", ".join(f"k{index}: 1" for index in range(2000))
    tracemalloc.start()
    try:
        parse_pod(f"kind: Pod\nspec: {{securityContext: {{{context}}}, containers: [{'{},' * 500}]}}", "etcd.yaml")
        assert tracemalloc.get_traced_memory()[1] < 5 << 20
    finally:
        tracemalloc.stop()


def test_list_in_place_of_string_is_ignored() -> None:
    assert parse_pod("kind: Pod\nspec: {containers: [{image: [a]}]}", "etcd.yaml").containers[0].image == ""


def test_written_bytes_are_those_whose_hash_earlier_plans_have():
    shared = {"cpu": "1"}
    document = {"requests": shared, "limits": shared, "args": ["--a=é", "y", "1e3", "2Gi", "a\nb"]}
    assert write_document(document) == (
        'args:\n- "--a=\\xE9"\n- "y"\n- "1e3"\n- 2Gi\n- \'a\n\n  b\'\nlimits: &id001\n  cpu: "1"\nrequests: *id001\n'
    )
