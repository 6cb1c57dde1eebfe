"""Parsing a script's header, and passing its named values to the shell."""

import pytest

from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.script_header import ScriptHeader, bind_values, parse_header, shell_assignments
from orchestrator.frozen import canonical_json

TEXT = "# Keeps units down.\n# values: directory units...\n# values: [owner]\n#   directory   where units are\necho\n"


def test_header_lists_required_optional_and_list() -> None:
    assert parse_header(TEXT) == ScriptHeader(frozenset({"directory"}), frozenset({"owner"}), "units")
    assert parse_header(TEXT).names == {"directory", "owner", "units"}
    assert parse_header("echo\n").names == frozenset()


@pytest.mark.parametrize("names", ["a... b...", "A", "a-b", "9", "[a..."])
def test_header_rejects_invalid_names(names: str) -> None:
    with pytest.raises(ValueError, match=r"two lists|cannot name"):
        parse_header(f"# values: {names}\n")


def test_optional_value_is_empty_if_not_given() -> None:
    assert bind_values("a.sh", TEXT, {"directory": "/u"}) == ({"directory": "/u", "owner": ""}, ())
    assert bind_values("a.sh", TEXT, {"units": ("a", "b"), "directory": "/u"}) == (
        {"directory": "/u", "owner": ""},
        ("a", "b"),
    )


@pytest.mark.parametrize(
    "values",
    [{}, {"directory": "/u", "other": ""}, {"directory": ("/u",)}, {"directory": "/u", "units": "a b"}],
    ids=["missing", "not in the header", "list for a value", "value for a list"],
)
def test_values_must_match_header(values: dict[str, str | tuple[str, ...]]) -> None:
    with pytest.raises(ValueError, match=r"a\.sh"):
        bind_values("a.sh", TEXT, values)


def test_name_with_shell_syntax_is_rejected() -> None:
    with pytest.raises(ValueError, match="cannot name"):
        shell_assignments({"x;id": "a"})


def test_order_of_values_does_not_matter() -> None:
    first, second = (Script(file="a", values=values) for values in ({"a": "1", "b": ("2",)}, {"b": ("2",), "a": "1"}))
    assert canonical_json(first) == canonical_json(second)
    assert Script.model_validate_json(canonical_json(first)) == first


def test_displayed_command_shows_named_values() -> None:
    command = Command(("a.sh", "x"), "text", values={"directory": "/u", "owner": ""})
    assert command.words == ("a.sh", "directory=/u", "x")
