"""Objects decoded from a snapshot equal what the API server returned when the snapshot was taken."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kubernetes_objects import AMBIGUOUS_YAML
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import MANIFESTS, ControlPlane
from orchestrator.adapters.config.yaml_writer import write_yaml
from orchestrator.adapters.objects.at_rest import NO_KEYS
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.objects.reading import decode_objects, find_objects, open_object_store
from orchestrator.kubernetes.store import ObjectQuery

pytestmark = pytest.mark.full

BETA = ("resource.k8s.io/v1beta1", "resource.k8s.io/v1beta2", "storage.k8s.io/v1beta1", "networking.k8s.io/v1beta1")
"""Recent kinds are stored in these versions, which the API server serves only if they are enabled."""
TRICKY_WIDGET = {
    "apiVersion": "example.com/v1",
    "kind": "Widget",
    "metadata": {"name": "odd", "namespace": "shop"},
    "spec": {
        "texts": {text: text for text in (*AMBIGUOUS_YAML, "<<", " a\n\n", "a\n---\nb")},
        "others": [1, 1.5, True],
    },
}


def test_every_stored_kind_is_decoded(tmp_path: Path) -> None:
    with ControlPlane(tmp_path, build_kubernetes(Versions()), f"--runtime-config={','.join(BETA)}") as plane:
        plane.create_shop()
        plane.kubectl("apply", f"--filename={MANIFESTS}/cluster.yml")
        plane.kubectl("create", "--filename=-", stdin=json.dumps(TRICKY_WIDGET))
        resources = plane.kubectl("api-resources", "--verbs=watch", "--no-headers").splitlines()
        # CRDs are stored as v1beta1, which API servers do not serve. A test of `recover` covers them.
        remaining = {line.split()[-1] for line in resources} - {"CustomResourceDefinition"}
        assert "Widget" in remaining
        for number in range(5):  # controllers may still write some of them
            shown = _all_objects(plane.kubectl, *_beta_resources(plane))
            plane.snapshot(tmp_path / f"{number}.db")
            if not (remaining := remaining - _compare(tmp_path / f"{number}.db", shown)):
                break
        _compare_through_yaml(plane, tmp_path / f"{number}.db")
    assert len(resources) >= 55
    assert not remaining, " ".join(remaining)


def _compare_through_yaml(plane: ControlPlane, path: Path) -> None:
    """Assert that kubectl parses the YAML of every object back into the same object."""
    store = open_object_store(path, QuietReporter())
    values = [
        decoded.value
        for decoded in decode_objects(find_objects(store, [ObjectQuery()]), NO_KEYS, secrets=True)
        if "name" in decoded.value.get("metadata", ())
    ]
    assert TRICKY_WIDGET["spec"] in [value.get("spec") for value in values]
    text = "---\n".join(map(write_yaml, values))
    words = ("patch", "--local", "--type=merge", "--patch={}", "--filename=-", "--output=json", "--show-managed-fields")
    printed = json.loads("[" + plane.kubectl(*words, stdin=text).replace("\n}\n{", "\n},{") + "]")
    assert _without_null(printed) == _without_null(values)


def _beta_resources(plane: ControlPlane) -> Iterator[str]:
    for api in BETA:
        group, version = api.split("/")
        listed = json.loads(plane.kubectl("get", "--raw", f"/apis/{api}"))["resources"]
        yield from (f"{resource['name']}.{version}.{group}" for resource in listed if "watch" in resource["verbs"])


def _compare(path: Path, shown: dict[tuple[int, str], Any]) -> set[str]:
    """Compare each object that did not change between the API listing and the snapshot. Return their kinds."""
    stored, kinds, wrong = list(find_objects(open_object_store(path, QuietReporter()), [ObjectQuery()])), set(), {}
    for decoded, entry in zip(decode_objects(stored, NO_KEYS, secrets=True), stored, strict=True):
        if api := not decoded.fault and shown.get((entry.revision, decoded.value.get("apiVersion", ""))):
            kinds.add(api["kind"])
            if _without_null(decoded.value) != _without_null(api) or decoded.unknown:
                wrong[f"{entry.key.resource} {entry.key.full_name}"] = (decoded.value, api, decoded.unknown)
    assert not wrong, json.dumps(wrong, sort_keys=True)
    return kinds


def _all_objects(kubectl: Callable[..., str], *others: str) -> dict[tuple[int, str], Any]:
    """Return every stored object as the API shows it, keyed by its resourceVersion and API version."""
    names = kubectl("api-resources", "--verbs=watch", "--output=name").split()
    get = ("get", ",".join((*names, *others)), "--all-namespaces", "--output=json", "--show-managed-fields")
    return {
        (int(item["metadata"]["resourceVersion"]), item["apiVersion"]): item
        for item in json.loads(kubectl(*get))["items"]
    }


def _without_null(value: Any) -> Any:
    """Drop null fields. The API shows some missing fields as null, which is equivalent."""
    if isinstance(value, dict):
        return {name: _without_null(item) for name, item in value.items() if item is not None}
    return [_without_null(item) for item in value] if isinstance(value, list) else value
