"""`recover` on a real API server: a deleted namespace comes back, and nothing else changes."""

from __future__ import annotations

import json
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from orchestrator.core.snapshots.differences import differences
from tests.e2e.lab.laptop import Ended, Laptop
from tests.e2e.real.build import Versions, build_kubernetes
from tests.e2e.real.loopback import NAME, ControlPlane
from tests.integration.ssh.sshd import Sshd, login_name

LEAST_KINDS = 30
PASSWORD = "do-not-print-me"
_OWN_METADATA = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields", "ownerReferences")
_ASSIGNED = {
    "Service": {"spec.clusterIP", "spec.clusterIPs"},
    "PersistentVolume": {"spec.claimRef.resourceVersion", "spec.claimRef.uid"},
    "Secret": {"data.token", "metadata.annotations.kubernetes.io/service-account.uid"},
    "Job": {
        "spec.selector.matchLabels.batch.kubernetes.io/controller-uid",
        "spec.template.metadata.labels.batch.kubernetes.io/controller-uid",
        "spec.template.metadata.labels.controller-uid",
    },
    "Pod": {"spec.containers", "spec.volumes"},
    "Endpoints": {"metadata.annotations.endpoints.kubernetes.io/last-change-trigger-time"},
}
"""What a cluster writes into an object itself, and may write otherwise the next time."""


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A cluster with the namespace `shop`, and a snapshot of it."""
    with ControlPlane(tmp_path_factory.mktemp("plane"), build_kubernetes(Versions())) as plane:
        plane.open_shop()
        plane.snapshot(plane.folder / "snapshot.db")
        yield plane


def recover(plane: ControlPlane, *words: str) -> Ended:
    options = ("--kubeconfig", str(plane.kubeconfig), "--snapshot", str(plane.folder / "snapshot.db"))
    return orchestrator(plane, "recover", *options, *words)


def orchestrator(plane: ControlPlane, *words: str) -> Ended:
    """Run the program, with kubectl on its PATH."""
    path = {"PATH": f"{plane.programs['kubectl'].parent}:{os.environ['PATH']}"}
    ended = Laptop(Path(tempfile.mkdtemp(dir=plane.folder)), None, path).run(*words)
    assert PASSWORD not in ended.out + ended.err
    return ended


def changes(before: dict[str, Any], after: dict[str, Any]) -> dict[str, set[str]]:
    """What differs between two states of the cluster, without what it writes itself."""
    found = {}
    for key in before.keys() | after.keys():
        kind, namespace, name = key.split("/", 2)
        one, other = before.get(key), after.get(key)
        if one is None or other is None:
            found[key] = {"missing" if other is None else "new"}
        elif paths := {it.path for it in differences(_own(one), _own(other)) if not _is_assigned(kind, it.path)}:
            found[key] = paths
        elif namespace != "shop" and name != "shop" and one["metadata"]["uid"] != other["metadata"]["uid"]:
            found[key] = {"another object of that name"}
    return found


def _is_assigned(kind: str, path: str) -> bool:
    return path.startswith(tuple(_ASSIGNED.get(kind, ())))


def _own(value: dict[str, Any]) -> dict[str, Any]:
    metadata = {name: it for name, it in value["metadata"].items() if name not in _OWN_METADATA}
    return {**value, "metadata": metadata, "status": None}


def _are_made_again(key: str) -> bool:
    """Objects with generated names: other ones take their place."""
    return key.startswith(("Pod/shop/", "EndpointSlice/shop/", "IPAddress/"))


def test_a_deleted_namespace_comes_back(plane: ControlPlane) -> None:
    before = plane.objects()
    kinds = {key.split("/")[0] for key in before if "shop" in key.split("/")[1:]}
    assert len(kinds) >= LEAST_KINDS, sorted(kinds)
    plane.kubectl("delete", "namespace", "shop", "--timeout=120s")

    refused = recover(plane, "-n", "shop")
    assert (refused.code, refused.error) == (5, "not confirmed: no terminal to ask on")
    assert "Namespace//shop" not in plane.objects(), "it has written before it was confirmed"

    ended = recover(plane, "-n", "shop", "--confirm", NAME)
    assert ended.code == 0, ended
    plane.wait_for_shop()
    found = changes(before, plane.objects())
    assert {key: it for key, it in found.items() if not _are_made_again(key)} == {}
    assert "Pod/shop/alone" not in found

    again = json.loads(recover(plane, "-n", "shop", "--confirm", NAME, "--json").out)
    assert {it["fate"] for it in again["objects"]} == {"same", "made again"}


def test_manifests_are_printed_for_kubectl(plane: ControlPlane) -> None:
    before = plane.objects()
    plane.kubectl("delete", "roles,networkpolicies", "--all", "--namespace=shop")
    plane.kubectl("delete", "secrets", "--field-selector=type=Opaque", "--namespace=shop")
    ended = recover(plane, "-n", "shop", "-o", "yaml")
    assert (ended.code, "left out: add --show-secrets" in ended.err) == (0, True), ended
    assert not plane.kubectl("get", "roles", "--namespace=shop", "--output=name")
    plane.kubectl("create", "--filename=-", stdin=ended.out)
    assert {key.split("/")[0] for key in changes(before, plane.objects())} == {"Secret"}
    plane.kubectl("create", "--filename=-", stdin=recover(plane, "-n", "shop", "-o", "yaml", "--show-secrets").out)
    assert not changes(before, plane.objects())


def test_labels_alone_choose_from_all_namespaces(plane: ControlPlane) -> None:
    ended = recover(plane, "-l", "app=web", "--confirm", NAME)
    assert ended.code == 0, ended
    assert "no such object" in recover(plane, "-l", "app=mistyped").error


def test_newer_objects_stay_unless_they_are_to_be_replaced(plane: ControlPlane) -> None:
    plane.kubectl("patch", "configmap/prices", "--namespace=shop", '--patch={"data":{"tea":"9"}}')
    plane.kubectl("delete", "secret/login", "service/web", "--namespace=shop")
    before = plane.objects()
    files = (str(plane.folder / "snapshot.db"), str(plane.snapshot(plane.folder / "now.db")))
    shown = orchestrator(plane, "snapshot", "diff", *files, "--values").out
    assert '~ configmaps shop/prices\n    data.tea: "3" -> "9"\n' in shown

    ended = recover(plane, "-n", "shop", "-l", "app=web", "--confirm", NAME)
    assert ended.code == 0, ended
    assert changes(before, plane.objects()).keys() >= {"Secret/shop/login", "Service/shop/web"}
    assert plane.objects()["ConfigMap/shop/prices"] == before["ConfigMap/shop/prices"]

    ended = recover(plane, "cm/prices", "-n", "shop", "--replace", "--confirm", NAME)
    assert "data.tea; written at 2" in ended.err, ended
    assert plane.objects()["ConfigMap/shop/prices"]["data"]["tea"] == "3"


def test_what_the_api_server_refuses_is_said_before_and_after(plane: ControlPlane) -> None:
    plane.kubectl("delete", "service/web", "--namespace=shop")
    plane.kubectl("create", "service", "nodeport", "thief", "--tcp=80", "--node-port=30080")
    ended = recover(plane, "svc/web", "-n", "shop", "--confirm", NAME)
    assert ended.code == 3, ended
    assert "the API server would refuse 1 object" in ended.err
    assert "provided port is already allocated" in ended.error

    plane.kubectl("delete", "service/thief")
    assert recover(plane, "svc/web", "-n", "shop", "--confirm", NAME).code == 0


def test_a_master_asks_its_own_api_server(plane: ControlPlane, tmp_path: Path) -> None:
    before = plane.objects()
    plane.kubectl("delete", "namespace", "shop", "--timeout=120s")
    plane.kubectl("delete", "crd/widgets.example.com")
    server = Sshd.make(tmp_path / "sshd")
    try:
        inventory = _inventory(plane, server, tmp_path)
        words = ("recover", "-i", inventory, "--snapshot", plane.folder / "snapshot.db", "-n", "shop")
        ended = Laptop(tmp_path / "laptop", None).run(*words, "--confirm", NAME)
    finally:
        server.stop()
    assert ended.code == 0, ended
    assert "refused" not in ended.err
    plane.wait_for_shop()
    found = changes(before, plane.objects())
    of_definition = {"CustomResourceDefinition//widgets.example.com", "APIService//v1.example.com"}
    assert {key for key in found if not _are_made_again(key)} == of_definition, found
    assert all(found[key] == {"another object of that name"} for key in of_definition)


def _inventory(plane: ControlPlane, server: Sshd, folder: Path) -> Path:
    """This machine as a master of kubeadm: the manifest of its API server names the port."""
    (folder / "manifests").mkdir()
    container = {"name": "kube-apiserver", "command": ["kube-apiserver", f"--secure-port={plane.port}"]}
    metadata = {"name": "kube-apiserver", "namespace": "kube-system"}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}
    (folder / "manifests" / "kube-apiserver.yaml").write_text(json.dumps(pod))
    master = {
        "address": "127.0.0.1",
        "port": server.port,
        "user": login_name(),
        "key": str(server.key),
        "known_hosts": [str(server.known_hosts)],
        "config": "none",
        "paths": {
            "state": str(folder / "state"),
            "manifests": str(folder / "manifests"),
            "kubeconfig": str(plane.kubeconfig),
        },
    }
    path = folder / "shop-1.yml"
    path.write_text(
        json.dumps({"format": 1, "cluster": NAME, "distribution": "kubeadm", "masters": {"hosts": {"m1": master}}})
    )
    return path
