"""The JSON Schema agrees with the loader: every document that loads is valid, including the examples."""

import copy
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.document import MarkedDocument
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.inventory.schema import inventory_schema
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError

EXAMPLES = sorted((Path(__file__).parents[4] / "inventories").glob("*.yml"))
SCHEMA = Draft202012Validator(inventory_schema(DISTROS))


def _load_yaml(file: Path) -> Any:
    return yaml.safe_load(file.read_text())


def _value_paths(value: Any, path: tuple[str | int, ...] = ()) -> Iterator[tuple[str | int, ...]]:
    """Yield the path of every value in a document, except the document itself."""
    pairs = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, child in pairs:
        yield (*path, key)
        yield from _value_paths(child, (*path, key))


def _with_value(document: Any, path: tuple[str | int, ...], value: Any) -> Any:
    changed = copy.deepcopy(document)
    parent = changed
    for part in path[:-1]:
        parent = parent[part]
    parent[path[-1]] = value
    return changed


def _loads(document: Any) -> bool:
    try:
        parse_inventory(MarkedDocument(document), "any.yml", DISTROS)
    except UsageError:
        return False
    return True


def test_example_inventories_exist() -> None:
    assert {file.name for file in EXAMPLES} >= {"kublr.yml", "kublr-minimal.yml", "lab.yml"}


def test_schema_is_valid_json_schema() -> None:
    Draft202012Validator.check_schema(inventory_schema(DISTROS))


@pytest.mark.parametrize("file", EXAMPLES, ids=lambda file: file.name)
def test_example_loads_and_validates(file: Path) -> None:
    assert load_inventory(file).masters
    assert [error.message for error in SCHEMA.iter_errors(_load_yaml(file))] == []


def test_every_key_has_description() -> None:
    schema = inventory_schema(DISTROS)
    models = {"the document": schema, **schema["$defs"]}
    undocumented = [
        f"{name}.{key}"
        for name, model in models.items()
        for key, definition in model.get("properties", {}).items()
        if not definition.get("description") and not models[definition["$ref"].removeprefix("#/$defs/")]["description"]
    ]
    assert undocumented == []


def test_examples_show_every_key() -> None:
    schema = inventory_schema(DISTROS)
    models = [schema, *schema["$defs"].values()]
    keys = {key for model in models for key in model.get("properties", {})}
    directory = Path(__file__).parents[4] / "inventories"
    text = "".join((directory / f"{name}.yml").read_text() for name in ("kublr", "kubeadm", "systemd"))
    assert sorted(key for key in keys if f"{key}:" not in text) == []


_INVALID_VALUES = st.sampled_from([None, True, -1, 0, 1.5, [], {}, ["x"], {"x": 1}, "", " ", "a b", "/", "no\n", "-x"])
_BASE = _load_yaml(Path(__file__).parents[4] / "inventories" / "kublr.yml")


@given(st.sampled_from(sorted(_value_paths(_BASE), key=str)), _INVALID_VALUES)
def test_loadable_document_is_valid(path: tuple[str | int, ...], invalid: object) -> None:
    document = _with_value(_BASE, path, invalid)
    if _loads(document):
        assert [error.message for error in SCHEMA.iter_errors(document)] == []


@pytest.mark.parametrize(
    ("path", "invalid"),
    [
        (("cluster",), "prod 1"),
        (("format",), 2),
        (("policies", "volumes"), "hook"),
        (("policies", "workers", "batch"), "0%"),
        (("masters", "hosts", "a b"), {"address": "10.0.0.1"}),
        (("masters", "hosts"), {}),
        (("defaults", "port"), 65536),
        (("defaults", "password"), "x"),
        (("masters", "settings", "paths", "state"), "/var/../lib"),
    ],
)
def test_refused_document_is_invalid(path: tuple[str | int, ...], invalid: object) -> None:
    document = _with_value(_BASE, path, invalid)
    assert not _loads(document)
    assert not SCHEMA.is_valid(document)


@pytest.mark.parametrize(
    ("hook", "is_valid"),
    [
        ({"hook": ["/opt/put", "-a", "2"], "on": "laptop"}, True),
        ({"hook": ["put"], "on": "masters", "undo": ["take"], "timeout_s": 5, "rerunnable": True}, True),
        ({"hook": [], "on": "laptop"}, False),
        ({"hook": ["put"]}, False),
        ({"hook": ["put"], "on": "workers"}, False),
        ({"hook": ["put"], "on": "laptop", "rerunnable": "maybe"}, False),
        ({"hook": ["put"], "on": "laptop", "timeout_s": 0}, False),
    ],
)
def test_loader_and_schema_agree_on_volumes_hook(hook: dict[str, object], is_valid: bool) -> None:
    document = _with_value(_BASE, ("policies", "volumes"), hook)
    assert (_loads(document), SCHEMA.is_valid(document)) == (is_valid, is_valid)


@given(st.text())
def test_arbitrary_text_raises_usage_error(text: str) -> None:
    with pytest.raises(UsageError):
        parse_inventory(read_yaml(text), "any.yml", DISTROS)


@given(
    st.integers(0, 3000),
    st.integers(0, 30),
    st.text(st.sampled_from(" :-{}[]&*!|>'\"#%@`,?\n\tax0<"), max_size=4),
)
def test_damaged_example_loads_or_raises_usage_error(start: int, length: int, replacement: str) -> None:
    text = (Path(__file__).parents[4] / "inventories" / "kublr.yml").read_text()
    damaged = text[:start] + replacement + text[start + length :]
    try:
        inventory = parse_inventory(read_yaml(damaged), "any.yml", DISTROS)
    except UsageError as error:
        assert "any.yml:" in error.message
    else:
        assert inventory.masters
