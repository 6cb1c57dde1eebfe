"""Label selectors behave as they do in kubectl."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.objects.resource_names import parse_selector
from orchestrator.errors import UsageError

LABELS = {"app": "web", "example.com/tier": "front", "empty": ""}
NAMES = st.sampled_from(["app", "tier", "example.com/tier"])
VALUES = st.sampled_from(["web", "db", "front", ""])
LABEL_SETS = st.dictionaries(NAMES, VALUES)


@pytest.mark.parametrize(
    ("text", "matches"),
    [
        ("", True),
        ("app=web", True),
        ("app == web , example.com/tier=front", True),
        ("app=web,example.com/tier=back", False),
        ("app!=web", False),
        ("missing!=web", True),
        ("empty=", True),
        ("app", True),
        ("!app", False),
        ("!missing", True),
        ("app in (db, web)", True),
        ("app notin (db,web),app", False),
        ("missing in (a)", False),
        ("missing notin (a)", True),
    ],
)
def test_selector_matches_labels(text: str, matches: bool) -> None:
    assert parse_selector(text)(LABELS) is matches


@pytest.mark.parametrize("text", ["app=web,", "=web", "app in web", "app=a b", "app>3", "a=b=c"])
def test_invalid_selector_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="invalid selector"):
        parse_selector(text)


@given(labels=LABEL_SETS, name=NAMES, values=st.lists(VALUES, min_size=1))
def test_negated_operator_gives_the_opposite_result(labels: dict[str, str], name: str, values: list[str]) -> None:
    value_set = f"({','.join(values)})"
    for positive, negative in (
        (f"{name}={values[0]}", f"{name}!={values[0]}"),
        (f"{name} in {value_set}", f"{name} notin {value_set}"),
    ):
        assert parse_selector(positive)(labels) is not parse_selector(negative)(labels)
    assert parse_selector(f"{name} in {value_set}")(labels) is any(
        parse_selector(f"{name}={value}")(labels) for value in values
    )


@given(labels=LABEL_SETS, terms=st.lists(st.builds("{}={}".format, NAMES, VALUES), min_size=1))
def test_all_terms_must_match(labels: dict[str, str], terms: list[str]) -> None:
    assert parse_selector(",".join(terms))(labels) is all(parse_selector(term)(labels) for term in terms)
