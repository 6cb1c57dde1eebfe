"""Record what a real API server and its controllers store for one team, before and during a working day."""

import json
import time
from collections.abc import Sequence
from typing import Any

from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.etcd.history import KeyVersion, decode_version
from tools.bench.commands_workload import TEAM, Recording

SHAPES = {"ordinary": "deployments", "custom": "rulebooks"}
"""Each shape of a team, with the kind that `snapshot get` prints."""
_SERVICES = ("web", "api", "queue", "search")
_REPLICAS = 6
_RULES = 500
_QUIET_S = 2.0
_DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "rulebooks.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Rulebook", "plural": "rulebooks"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}

Manifest = dict[str, Any]


def record_team(plane: ControlPlane, shape: str) -> Recording:
    """Create the team's namespace, and change it.

    An `ordinary` team rolls out four Deployments. A `custom` team edits two custom resources of 100 KB, whose operator
    updates their status.
    """
    deploy = _deploy_rulebooks if shape == "custom" else _deploy_services
    plane.kubectl("create", "namespace", TEAM)
    plane.kubectl("create", "configmap", "legacy", "--from-literal=mode=live", f"--namespace={TEAM}")
    deploy(plane, 1)
    before = _history(plane)
    deploy(plane, 2)
    plane.kubectl("delete", "configmap", "legacy", f"--namespace={TEAM}")
    return as_recording(before, _history(plane)[len(before) :])


def as_recording(before: Sequence[KeyVersion], day: Sequence[KeyVersion]) -> Recording:
    live = {version.key: version.value for version in before}
    shared = {}
    objects = {}
    for key, value in live.items():
        if not value:
            continue
        if TEAM.encode() in key:
            objects[key] = value
        elif not key.startswith(b"/registry/leases/"):
            shared[key] = value
    own_day = [version for version in day if TEAM.encode() in version.key]
    writes = [(version.key, version.value or None) for version in own_day]
    return Recording(shared, objects, writes, time.time())


def _history(plane: ControlPlane) -> list[KeyVersion]:
    """Return every write so far. The API server compacts them only after five minutes."""
    _wait_for_controllers(plane)
    snapshot = open_snapshot(plane.snapshot(plane.folder / f"{time.monotonic_ns()}.db"))
    return [decode_version(snapshot.keys.entry(ordinal)) for ordinal in range(snapshot.keys.entries)]


def _wait_for_controllers(plane: ControlPlane) -> None:
    seen = None
    while (listed := plane.kubectl("get", "all,events", f"--namespace={TEAM}", "--output=json")) != seen:
        seen = listed
        time.sleep(_QUIET_S)


def _apply(plane: ControlPlane, manifests: list[Manifest], *options: str) -> None:
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests})
    plane.kubectl("apply", f"--namespace={TEAM}", "--filename=-", *options, stdin=listed)


def _manifest(api_version: str, kind: str, name: str, **fields: object) -> Manifest:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def _deploy_services(plane: ControlPlane, release: int) -> None:
    manifests = []
    for name in _SERVICES:
        settings = {f"option-{number}": f"value {number} of release {release}" for number in range(20)}
        manifests.append(_manifest("v1", "ConfigMap", name, data=settings))
        manifests.append(_manifest("v1", "Secret", name, stringData={"password": name * 8}))
        manifests.append(_manifest("v1", "Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]}))
        manifests.append(_deployment(name, release))
    _apply(plane, manifests)
    _wait_for_controllers(plane)
    # There is no kubelet to report on the pods.
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    pods = plane.kubectl("get", "pods", f"--namespace={TEAM}", "--output=jsonpath={.items[*].metadata.name}").split()
    reports = [_manifest("v1", "Pod", pod, status=status) for pod in pods]
    _apply(plane, reports, "--server-side", "--force-conflicts", "--subresource=status", "--field-manager=kubelet")


def _deployment(name: str, release: int) -> Manifest:
    container = {
        "name": name,
        "image": f"{name}:{release}",
        "env": [{"name": f"SETTING_{number}", "value": f"value-{number}"} for number in range(15)],
        "envFrom": [{"configMapRef": {"name": name}}, {"secretRef": {"name": name}}],
        "ports": [{"containerPort": 80}],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 80}},
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}},
    }
    spec = {
        "replicas": _REPLICAS,
        "strategy": {"rollingUpdate": {"maxUnavailable": "100%"}},
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}},
    }
    return _manifest("apps/v1", "Deployment", name, spec=spec)


def _deploy_rulebooks(plane: ControlPlane, release: int) -> None:
    _apply(plane, [_DEFINITION])
    plane.kubectl("wait", "--for=condition=Established", "crd/rulebooks.example.com")
    rules = [_rule(number, release if number == 0 else 1) for number in range(_RULES)]
    names = ("alerts", "records")
    _apply(
        plane, [_manifest("example.com/v1", "Rulebook", name, spec={"rules": rules}) for name in names], "--server-side"
    )
    for phase in ("Loading", "Ready"):
        reports = [_manifest("example.com/v1", "Rulebook", name, status={"phase": phase}) for name in names]
        _apply(plane, reports, "--server-side", "--subresource=status", "--field-manager=rulebook-operator")


def _rule(number: int, threshold: int) -> Manifest:
    return {
        "alert": f"Rule{number}",
        "expr": f'rate(requests_total{{job="job-{number}", code=~"5.."}}[5m]) > {threshold}',
        "for": "10m",
        "labels": {"severity": "warning", "team": TEAM},
        "summary": f"Job {number} fails too many requests.",
    }
