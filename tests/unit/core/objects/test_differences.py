"""Field differences between two versions of an object."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.objects.differences import HIDDEN_VALUE, FieldChange, diff_fields, diff_for_display

WORD = st.text("abc", min_size=1, max_size=3)
JSON = st.recursive(
    st.none() | st.integers() | WORD,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORD, inner, max_size=3),
)


@given(old=JSON, new=JSON)
def test_differences_are_symmetric_and_ignore_null(old: Any, new: Any) -> None:
    assert not list(diff_fields({"a": old}, {"a": old, "b": None}))
    changes = list(diff_fields({"a": old}, {"a": new}))
    reverse = diff_fields({"a": new}, {"a": old})
    assert changes == [FieldChange(path=change.path, old=change.new, new=change.old) for change in reverse]
    assert changes or str(old).replace("None", "") == str(new).replace("None", "") or "None" in f"{old}{new}"


@pytest.mark.parametrize(
    ("old", "new", "path"),
    [
        (
            {"from": [{"namespaceSelector": {}}]},
            {"from": [{}]},
            "from[0].namespaceSelector",
        ),  # all namespaces, or this one
        ({"spec": {"replicas": 1}}, {"spec": {}}, "spec.replicas"),
        ({"args": ["a", "b"]}, {"args": ["a"]}, "args"),
        ({"data": {"a": "1", "b": "2"}}, {"data": {"a": "1", "b": "3"}}, "data.b"),
    ],
)
def test_difference_has_a_path(old: dict[str, Any], new: dict[str, Any], path: str) -> None:
    assert [change.path for change in diff_fields(old, new)] == [path]


def test_changed_secret_values_are_hidden_unless_requested() -> None:
    old, new = ({"kind": "Secret", "metadata": {"generation": n}, "data": {"password": n}} for n in (1, 2))
    (change,) = diff_for_display(old, new, show_secrets=False)
    assert (change.path, change.old, change.new) == ("data.password", HIDDEN_VALUE, HIDDEN_VALUE)
    (change,) = diff_for_display(old, new, show_secrets=True)
    assert (change.old, change.new) == (1, 2)
