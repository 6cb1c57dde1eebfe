"""Change and compare the objects of the shared cluster, and run the product against it."""

import json
import os
import tempfile
from base64 import b64encode
from pathlib import Path
from typing import Any

from harness.laptop import FinishedCommand, Laptop
from harness.real.loopback import ControlPlane
from orchestrator.core.objects.differences import diff_fields

KEY = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
WORKFLOW = "flows.example.org/v1/Workflow"
PASSWORD = "do-not-print-me"
_SERVER_METADATA = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields")
_ASSIGNED = {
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
"""Fields that the cluster assigns itself, and that may differ when the object is recreated."""


def create(plane: ControlPlane, kind: str, name: str, owner: Any = None, namespace: str = "shop", **parts: Any) -> Any:
    """Create an object, controlled by ``owner``, and return it."""
    metadata: dict[str, Any] = {"name": name, "namespace": namespace}
    if owner:
        reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True}
        metadata["ownerReferences"] = [reference | {part: owner["metadata"][part] for part in ("name", "uid")}]
    version, _, kind = kind.rpartition("/")
    value = {"apiVersion": version or "v1", "kind": kind, "metadata": metadata, **parts}
    return json.loads(plane.kubectl("create", "--filename=-", "--output=json", stdin=json.dumps(value)))


def get(plane: ControlPlane, what: str, namespace: str = "shop") -> Any:
    output = plane.kubectl("get", what, f"--namespace={namespace}", "--output=json", "--ignore-not-found")
    return json.loads(output) if output else None


def orchestrator(plane: ControlPlane, *words: str | Path, state: Path | None = None) -> FinishedCommand:
    """Run the product with kubectl on its PATH. Assert that its output and files contain no key or password."""
    path = {"PATH": f"{plane.programs['kubectl'].parent}:{os.environ['PATH']}"}
    home = Path(tempfile.mkdtemp(dir=plane.folder))
    if state:
        (home / "state").symlink_to(state)
    ended = Laptop(home, None, path).run(*words)
    written = ended.err + "".join(
        file.read_text(errors="replace") for file in home.rglob("*") if file.is_file() and file.name != "out"
    )
    secrets = (KEY, PASSWORD, b64encode(PASSWORD.encode()).decode())
    assert not [
        secret for secret in secrets if secret in written or (secret in ended.out and "--show-secrets" not in words)
    ]
    return ended


def changes(before: dict[str, Any], after: dict[str, Any]) -> dict[str, set[str]]:
    """Return the differences between two cluster states, ignoring the fields that the cluster assigns."""
    changed = {}
    for key in before.keys() | after.keys():
        kind, namespace, name = key.split("/", 2)
        old, new = before.get(key), after.get(key)
        if old is None or new is None:
            changed[key] = {"missing" if new is None else "new"}
        elif paths := {
            difference.path
            for difference in diff_fields(_comparable(old), _comparable(new))
            if not _is_assigned(kind, difference.path)
        }:
            changed[key] = paths
        elif namespace != "shop" and name != "shop" and old["metadata"]["uid"] != new["metadata"]["uid"]:
            changed[key] = {"another object of that name"}
    return changed


def _is_assigned(kind: str, path: str) -> bool:
    return path.startswith(tuple(_ASSIGNED.get(kind, ())))


def _comparable(value: dict[str, Any]) -> dict[str, Any]:
    metadata = {name: item for name, item in value["metadata"].items() if name not in _SERVER_METADATA}
    metadata["ownerReferences"] = [{**owner, "uid": None} for owner in metadata.get("ownerReferences", ())]
    return {**value, "metadata": metadata, "status": None}
