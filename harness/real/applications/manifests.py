"""The applications' objects. Each pod runs `app.sh` with its host's busybox, so its image is only a name."""

from __future__ import annotations

from typing import Any

Manifest = dict[str, Any]
NAMESPACE = "office"
FOLDER = "/srv/office"
"""The script and the log on each host."""
DISKS = "/tmp/office"
"""Kubernetes reclaims a hostPath volume only below /tmp."""
LABEL = "office.lab/app"
WEBHOOK = "doorman"
GUARDED = "guarded"
"""The only namespace whose pods the webhook judges."""


def image(version: int) -> str:
    return f"office.lab/app:{version}"


def _object(api_version: str, kind: str, name: str, **fields: object) -> Manifest:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "labels": {LABEL: name}}, **fields}


def namespace(name: str) -> Manifest:
    return _object("v1", "Namespace", name)


def pod(app: str, host: str, version: int = 1, *, has_claim: bool = False, **variables: object) -> Manifest:
    """Return a pod, which is also the template of a workload. Its claim has the application's name."""
    values = {"APP": app, "VERSION": version, **variables}
    environment: list[Manifest] = [{"name": name, "value": str(value)} for name, value in values.items()]
    environment.append({"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}})
    volumes = [
        {"name": "busybox", "hostPath": {"path": "/bin/busybox"}},
        {"name": "lab", "hostPath": {"path": FOLDER}},
    ]
    if has_claim:
        volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": app}})
    container = {
        "name": app,
        "image": image(version),
        "imagePullPolicy": "Never",
        "command": ["/busybox", "sh", "/lab/app.sh"],
        "env": environment,
        "volumeMounts": [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes],
    }
    spec = {
        "containers": [container],
        "volumes": volumes,
        "nodeSelector": {"kubernetes.io/hostname": host},
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
        "terminationGracePeriodSeconds": 60,
    }
    return _object("v1", "Pod", app, spec=spec)


def _template(pod: Manifest, **spec: object) -> Manifest:
    return {"metadata": {"labels": pod["metadata"]["labels"]}, "spec": pod["spec"] | spec}


def workload(kind: str, pod: Manifest, **spec: object) -> Manifest:
    """Return a Deployment or a StatefulSet."""
    spec |= {"selector": {"matchLabels": pod["metadata"]["labels"]}, "template": _template(pod)}
    return _object("apps/v1", kind, pod["metadata"]["name"], spec=spec)


def job(pod: Manifest) -> Manifest:
    spec = {"template": _template(pod, restartPolicy="OnFailure")}
    return _object("batch/v1", "Job", pod["metadata"]["name"], spec=spec)


def cron_job(pod: Manifest, schedule: str) -> Manifest:
    spec = {"schedule": schedule, "jobTemplate": {"spec": job(pod)["spec"]}}
    return _object("batch/v1", "CronJob", pod["metadata"]["name"], spec=spec)


def volume(name: str, reclaim_policy: str = "Retain") -> Manifest:
    """Return the only volume of the storage class with that name."""
    spec = {
        "storageClassName": name,
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Mi"},
        "persistentVolumeReclaimPolicy": reclaim_policy,
        "hostPath": {"path": f"{DISKS}/{name}", "type": "DirectoryOrCreate"},
    }
    return _object("v1", "PersistentVolume", name, spec=spec)


def claim(name: str, storage_class: str) -> Manifest:
    spec = {
        "storageClassName": storage_class,
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
    }
    return _object("v1", "PersistentVolumeClaim", name, spec=spec)


def webhook() -> Manifest:
    """Return a webhook whose server no snapshot brings back."""
    hook = {
        "name": f"{WEBHOOK}.office.lab",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": NAMESPACE, "name": WEBHOOK}},
        "namespaceSelector": {"matchLabels": {LABEL: GUARDED}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    }
    return _object("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", WEBHOOK, webhooks=[hook])
