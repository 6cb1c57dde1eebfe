"""What differs between two states of an object."""

from __future__ import annotations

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


@given(one=JSON, other=JSON)
def test_differences_are_mutual_and_ignore_null(one: Any, other: Any) -> None:
    assert not list(diff_fields({"a": one}, {"a": one, "b": None}))
    found = list(diff_fields({"a": one}, {"a": other}))
    back = diff_fields({"a": other}, {"a": one})
    assert found == [FieldChange(path=it.path, old=it.new, new=it.old) for it in back]
    assert found or str(one).replace("None", "") == str(other).replace("None", "") or "None" in f"{one}{other}"


@pytest.mark.parametrize(
    ("one", "other", "path"),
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
def test_a_difference_has_a_path(one: dict[str, Any], other: dict[str, Any], path: str) -> None:
    assert [it.path for it in diff_fields(one, other)] == [path]


def test_a_secret_shows_that_it_changed_and_not_how() -> None:
    old, new = ({"kind": "Secret", "metadata": {"generation": n}, "data": {"password": n}} for n in (1, 2))
    (change,) = diff_for_display(old, new, show_secrets=False)
    assert (change.path, change.old, change.new) == ("data.password", HIDDEN_VALUE, HIDDEN_VALUE)
    (change,) = diff_for_display(old, new, show_secrets=True)
    assert (change.old, change.new) == (1, 2)
