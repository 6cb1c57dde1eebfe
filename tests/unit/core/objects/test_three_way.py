"""A merge splits only what the schema lets it split."""

import pytest

from orchestrator.core.objects.shapes import OpenApi, Shape
from orchestrator.core.objects.three_way import revert

TEXT = {"type": "string"}
MAP = {"additionalProperties": TEXT}
STRUCTURE = {"properties": {"name": TEXT}}
SECTION = {"properties": {"a": STRUCTURE}}
KEYED = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"], "items": STRUCTURE}
PATCHED = {"x-kubernetes-patch-strategy": "merge", "x-kubernetes-patch-merge-key": "name", "items": STRUCTURE}
SELECTOR = {"allOf": [{"$ref": "#/components/schemas/Selector"}]}
BUILT_IN = "io.k8s.api.core.v1.Thing"
CUSTOM = "io.k8s.networking.gateway.v1.Thing"


def root_shape(name, properties, kind="Thing", **parts):
    kinds = [{"group": "", "version": "v1", "kind": kind}]
    schemas = {
        name: {"x-kubernetes-group-version-kind": kinds, "properties": properties},
        "Selector": SECTION | {"x-kubernetes-map-type": "atomic"},
    }
    return OpenApi.parse({"components": {"schemas": schemas}}).shape_of({"apiVersion": "v1", "kind": kind, **parts})


def shape(schema, name=BUILT_IN):
    return root_shape(name, {"spec": {"properties": {"field": schema}}}).of_field("spec").of_field("field")


def secret(secret_type):
    return root_shape(BUILT_IN, {"data": MAP}, "Secret", type=secret_type).of_field("data")


def maps(text):
    """Turn "a1 b2 | a2" into two maps. An empty version is a missing field."""
    return [dict(version.split()) or None for version in text.split("|")]


def lists(text):
    versions = map(str.split, text.split("|"))
    return [[{"name": name, "value": value} for name, value in words] for words in versions]


@pytest.mark.parametrize(
    ("place", "versions"),
    [
        (shape(KEYED), lists("a1 b1 | a2 b1 | c1 a2 b2 | c1 a1 b2")),
        (shape(KEYED, CUSTOM), lists("a1 b1 c1 | a1 c1 d1 | e1 a1 c1 d1 | e1 a1 b1 c1")),
        (shape(PATCHED), lists("a1 b1 | b1 a1 | b2 a1 | a1 b2")),
        (shape(KEYED), lists("| a1 | a1 b1 | b1")),
        (shape({"x-kubernetes-list-type": "set"}), ([1], [1, 2], [1, 2, 3], [1, 3])),
        (shape(MAP), maps("| a1 | a1 b1 | b1")),
        (shape(MAP), maps("a1 b1 | b1 | | a1")),
        (shape(SECTION, CUSTOM), maps("a1 b1 | a2 b1 | a2 b2 | a1 b2")),
        (shape(SELECTOR | {"x-kubernetes-map-type": "granular"}), maps("a1 b1 | a2 b1 | a2 b2 | a1 b2")),
        (secret("Opaque"), maps("a1 | a2 | a2 b1 | a1 b1")),
        (Shape().of_field("metadata").of_field("labels"), maps("a1 | a2 | a2 b1 | a1 b1")),
        (shape(SELECTOR), ({"emptyDir": {}}, {}, {"time": None}, {"emptyDir": {}})),
    ],
)
def test_later_changes_of_other_fields_stay(place, versions):
    before, after, live, expected = versions
    merge = revert(before, after, live, place)
    assert merge.value == expected
    assert {one.is_conflict for one in merge.fields} == {False}
    assert not revert(before, after, expected, place).fields


@pytest.mark.parametrize(
    "place",
    [
        shape(SELECTOR),
        shape(STRUCTURE),
        shape(MAP, CUSTOM),
        shape({"properties": {"matchLabels": MAP}}, CUSTOM),
        shape(SECTION | {"oneOf": []}),
        shape(PATCHED | {"x-kubernetes-patch-strategy": "merge,retainKeys"}).of_item(),
        shape({"x-kubernetes-preserve-unknown-fields": True}),
        shape({"properties": 7, "allOf": "?", "$ref": "#/nowhere"}),
        secret("Opaque"),
        Shape().of_field("spec"),
    ],
)
def test_fields_that_belong_together_are_not_mixed(place):
    assert revert(*maps("a1 b1 | a2 b1 | a2 b2"), place).conflicts == [""]


@pytest.mark.parametrize(
    ("place", "versions", "path"),
    [
        (shape(KEYED), lists("a1 | a2 | a3"), "[a].value"),
        (shape(KEYED), lists("a1 b1 | a1 b2 | a1"), "[b]"),
        (shape(KEYED), lists("a1 | a1 b1 | a1 b2"), "[b]"),
        (shape(KEYED), lists("a1 | b1 | c1"), ""),
        (shape(KEYED), lists("a1 | a2 | a2 b1 b2"), ""),
        (shape(KEYED), lists("a1 b1 | b1 a1 | b1 c1 a1"), ""),
        (shape({"items": STRUCTURE}), lists("a1 | a2 | a2 b1"), ""),
        (shape(MAP), maps("a1 | a1 b1 | b1"), ""),
        (shape(MAP), maps("a1 | b1 | c1"), ""),
        (shape(SECTION), maps("a1 b1 | a1 |"), ""),
        (shape(SECTION, CUSTOM), maps("a1 b1 | a1 | a1 c1"), ""),
        (secret("kubernetes.io/tls"), maps("a1 | a2 | a2 b1"), ""),
    ],
)
def test_value_that_was_changed_again_is_a_conflict_and_is_overwritten_whole(place, versions, path):
    merge = revert(*versions, place)
    assert merge.conflicts == [path]
    assert merge.value == versions[0]
