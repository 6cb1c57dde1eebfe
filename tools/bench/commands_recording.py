"""Record what a real API server and its controllers store for one team, before and during a working day."""

import json
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.text import format_utc
from orchestrator.etcd.history import KeyVersion, decode_version
from tools.bench.commands_workload import TEAM, Recording

SHAPES = {"ordinary": "deployments", "custom": "rulebooks", "batch": "cronjobs"}
"""Each shape of a team, with the kind that `snapshot get` prints."""
_SERVICES = ("web", "api", "queue", "search")
_REPLICAS = 6
_RULES = 500
_CRON_JOBS = ("billing", "export", "index", "report", "vacuum")
_VOLUMES = 6
_NODE = "worker-1"
_HOUR_S = 3600
_NEVER = "0 0 31 2 *"
_RUNS_AGO_H = {1: (5, 4, 3), 2: (2,)}
"""When the CronJobs have run, before and during the working day."""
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
    updates their status. A `batch` team has six PVs, and five CronJobs that keep three Jobs each, and run once more.
    """
    deployers: dict[str, Callable[[ControlPlane, int], None]] = {
        "ordinary": _deploy_services,
        "custom": _deploy_rulebooks,
        "batch": partial(_run_batch, hour_s=int(time.time()) // _HOUR_S * _HOUR_S),
    }
    deploy = deployers[shape]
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
    _report_pods(plane, {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})


def _report_pods(plane: ControlPlane, status: Manifest) -> None:
    """Stand in for kubelet."""
    _wait_for_controllers(plane)
    pods = plane.kubectl("get", "pods", f"--namespace={TEAM}", "--output=jsonpath={.items[*].metadata.name}").split()
    reports = [_manifest("v1", "Pod", pod, status=status) for pod in pods]
    _apply(plane, reports, "--server-side", "--force-conflicts", "--subresource=status", "--field-manager=kubelet")


def _container(name: str, release: int, settings: int = 15) -> Manifest:
    return {
        "name": name,
        "image": f"{name}:{release}",
        "env": [{"name": f"SETTING_{number}", "value": f"value-{number}"} for number in range(settings)],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}},
    }


def _deployment(name: str, release: int) -> Manifest:
    container = _container(name, release) | {
        "envFrom": [{"configMapRef": {"name": name}}, {"secretRef": {"name": name}}],
        "ports": [{"containerPort": 80}],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 80}},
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


def _run_batch(plane: ControlPlane, release: int, hour_s: int) -> None:
    """Make the controller catch up on one missed run after another. Each time, the next one is an hour later."""
    namespace = f"--namespace={TEAM}"
    runs_s = [hour_s - hours * _HOUR_S for hours in _RUNS_AGO_H[release]]
    if release == 1:
        _apply(plane, [_manifest("v1", "Node", _NODE)])
        _apply(plane, [manifest for number in range(_VOLUMES) for manifest in _volume(number)])
        _schedule(plane, _NEVER)
        status = {"lastScheduleTime": format_utc(runs_s[0] - _HOUR_S)}
        reports = [_manifest("batch/v1", "CronJob", name, status=status) for name in _CRON_JOBS]
        _apply(plane, reports, "--server-side", "--subresource=status")
        _wait_for_controllers(plane)  # a write that conflicts with the start of a run makes the controller lose it
        _schedule(plane, _daily_at(runs_s[0]))
    for run_s in runs_s:
        # After a change of the schedule alone, the controller sleeps until the next day's run.
        plane.kubectl("annotate", "cronjobs", "--all", namespace, "--overwrite", f"run={run_s}")
        has_started = f"--for=jsonpath={{.status.lastScheduleTime}}={format_utc(run_s)}"
        plane.kubectl("wait", "cronjobs", "--all", namespace, has_started)
        _report_pods(plane, {"phase": "Succeeded"})
        _wait_for_controllers(plane)
        _schedule(plane, _daily_at(run_s + _HOUR_S))
    plane.kubectl("delete", "--raw", f"/api/v1/namespaces/{TEAM}/events")  # they would have expired


def _daily_at(due_s: int) -> str:
    return f"0 {time.gmtime(due_s).tm_hour} * * *"


def _schedule(plane: ControlPlane, schedule: str) -> None:
    _apply(plane, [_cron_job(name, schedule) for name in _CRON_JOBS])


def _cron_job(name: str, schedule: str) -> Manifest:
    pod = {"nodeName": _NODE, "restartPolicy": "Never", "containers": [_container(name, 1, settings=24)]}
    spec = {"schedule": schedule, "timeZone": "Etc/UTC", "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    return _manifest("batch/v1", "CronJob", name, spec=spec)


def _volume(number: int) -> tuple[Manifest, Manifest]:
    name = f"{TEAM}-{number}"
    size = {"storage": "10Gi"}
    modes = {"accessModes": ["ReadWriteOnce"]}
    disk = {"driver": "disks.example.com", "volumeHandle": name}
    volume = {**modes, "capacity": size, "csi": disk, "persistentVolumeReclaimPolicy": "Delete"}
    claim = {**modes, "resources": {"requests": size}, "volumeName": name}
    return (
        _manifest("v1", "PersistentVolume", name, spec=volume),
        _manifest("v1", "PersistentVolumeClaim", name, spec=claim),
    )
