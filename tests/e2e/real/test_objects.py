"""Objects out of a snapshot are what the API server answered when it was taken."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from orchestrator.adapters.at_rest import NO_KEYS
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.yaml import write_yaml
from orchestrator.app.objects import find, open_store, read
from orchestrator.etcd.store import Query
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.build import Versions, build_kubernetes
from tests.e2e.real.loopback import MANIFESTS, ControlPlane
from tests.e2e.real.scene import Scene
from tests.support.kubernetes_objects import MISREAD

LEAST_KINDS = 20
BETA = ("resource.k8s.io/v1beta1", "resource.k8s.io/v1beta2", "storage.k8s.io/v1beta1", "networking.k8s.io/v1beta1")
"""Young kinds are stored in these versions, which the API server shows only if it is told to."""
ODD = {
    "apiVersion": "example.com/v1",
    "kind": "Widget",
    "metadata": {"name": "odd", "namespace": "shop"},
    "spec": {"texts": {text: text for text in (*MISREAD, "<<", " a\n\n", "a\n---\nb")}, "others": [1, 1.5, True]},
}


def test_snapshot_has_every_object_as_the_api_shows_it(scene: Scene, laptop: Laptop) -> None:
    shown = _all_objects(scene.real.kubectl)
    ended = laptop.run("backup", "-i", scene.real.inventory, "--to", laptop.home / "now", "--json")
    assert ended.code == 0, ended
    (path,) = (laptop.home / "now").glob("*.db")
    assert len(_compare(path, shown)) >= LEAST_KINDS


def test_every_kind_that_the_api_server_stores_is_read(tmp_path: Path) -> None:
    with ControlPlane(tmp_path, build_kubernetes(Versions()), f"--runtime-config={','.join(BETA)}") as plane:
        plane.open_shop()
        plane.kubectl("apply", f"--filename={MANIFESTS}/cluster.yml")
        plane.kubectl("create", "--filename=-", stdin=json.dumps(ODD))
        resources = plane.kubectl("api-resources", "--verbs=watch", "--no-headers").splitlines()
        # A definition is stored as v1beta1, which no API server shows any more. `recover` has a test for it.
        left = {line.split()[-1] for line in resources} - {"CustomResourceDefinition"}
        assert "Widget" in left
        for number in range(5):  # controllers may still write some of them
            shown = _all_objects(plane.kubectl, *_beta_resources(plane))
            plane.snapshot(tmp_path / f"{number}.db")
            if not (left := left - _compare(tmp_path / f"{number}.db", shown)):
                break
        _compare_through_yaml(plane, tmp_path / f"{number}.db")
    assert len(resources) >= 55
    assert not left, " ".join(left)


def _compare_through_yaml(plane: ControlPlane, path: Path) -> None:
    """kubectl must read the YAML of every object as that object."""
    store = open_store(path, QuietReporter())
    values = [
        it.value for it in read(find(store, [Query()]), NO_KEYS, secrets=True) if "name" in it.value.get("metadata", ())
    ]
    assert ODD["spec"] in [it.get("spec") for it in values]
    text = "---\n".join(map(write_yaml, values))
    words = ("patch", "--local", "--type=merge", "--patch={}", "--filename=-", "--output=json", "--show-managed-fields")
    printed = json.loads("[" + plane.kubectl(*words, stdin=text).replace("\n}\n{", "\n},{") + "]")
    assert _without_null(printed) == _without_null(values)


def _beta_resources(plane: ControlPlane) -> Iterator[str]:
    for api in BETA:
        group, version = api.split("/")
        listed = json.loads(plane.kubectl("get", "--raw", f"/apis/{api}"))["resources"]
        yield from (f"{it['name']}.{version}.{group}" for it in listed if "watch" in it["verbs"])


def _compare(path: Path, shown: dict[tuple[int, str], Any]) -> set[str]:
    """Compare each object that nobody has written between the answer and the snapshot. Return their kinds."""
    stored, kinds, wrong = list(find(open_store(path, QuietReporter()), [Query()])), set(), {}
    for found, it in zip(read(stored, NO_KEYS, secrets=True), stored, strict=True):
        if api := not found.fault and shown.get((it.revision, found.value.get("apiVersion", ""))):
            kinds.add(api["kind"])
            if _without_null(found.value) != _without_null(api) or found.unknown:
                wrong[f"{it.key.resource} {it.key.full_name}"] = (found.value, api, found.unknown)
    assert not wrong, json.dumps(wrong, sort_keys=True)
    return kinds


def _all_objects(kubectl: Callable[..., str], *others: str) -> dict[tuple[int, str], Any]:
    """Every object that etcd holds, as the API shows it, by the revision that wrote it last and by its version."""
    names = kubectl("api-resources", "--verbs=watch", "--output=name").split()
    get = ("get", ",".join((*names, *others)), "--all-namespaces", "--output=json", "--show-managed-fields")
    return {(int(it["metadata"]["resourceVersion"]), it["apiVersion"]): it for it in json.loads(kubectl(*get))["items"]}


def _without_null(value: Any) -> Any:
    """The API shows some missing fields as null, which means the same."""
    if isinstance(value, dict):
        return {name: _without_null(it) for name, it in value.items() if it is not None}
    return [_without_null(it) for it in value] if isinstance(value, list) else value
