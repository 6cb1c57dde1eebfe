"""The applications' objects. Each pod runs `app.sh` with its host's busybox, so its image is only a name."""

from collections.abc import Sequence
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


def pod(app: str, host: str, version: int = 1, *, has_pvc: bool = False, **variables: object) -> Manifest:
    """Return a pod, which is also the template of a workload. Its claim has the application's name."""
    values = {"APP": app, "VERSION": version, **variables}
    environment: list[Manifest] = [{"name": name, "value": str(value)} for name, value in values.items()]
    environment.append({"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}})
    volumes = [
        {"name": "busybox", "hostPath": {"path": "/bin/busybox"}},
        {"name": "lab", "hostPath": {"path": FOLDER}},
    ]
    if has_pvc:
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


def with_sidecar(main: Manifest) -> Manifest:
    """Add the application APP-sidecar, which kubelet stops after the pod's own container."""
    sidecar = pod(f"{main['metadata']['name']}-sidecar", "")["spec"]["containers"][0]
    return main | {"spec": main["spec"] | {"initContainers": [sidecar | {"restartPolicy": "Always"}]}}


def with_index(main: Manifest, label: str) -> Manifest:
    """Let the pod's variables use $(INDEX), the value of that label, and log as APP-INDEX."""
    (container,) = main["spec"]["containers"]
    index = {"name": "INDEX", "valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{label}']"}}}
    app = {"name": "APP", "value": f"{container['name']}-$(INDEX)"}
    others = [variable for variable in container["env"] if variable["name"] != "APP"]
    return _with_container(main, env=[index, app, *others])


def with_readiness(main: Manifest, script: str) -> Manifest:
    probe = {"exec": {"command": ["/busybox", "sh", f"/lab/{script}"]}, "periodSeconds": 3, "timeoutSeconds": 10}
    return _with_container(main, readinessProbe=probe)


def _with_container(main: Manifest, **fields: object) -> Manifest:
    (container,) = main["spec"]["containers"]
    return main | {"spec": main["spec"] | {"containers": [container | fields]}}


def _template(pod: Manifest, **spec: object) -> Manifest:
    return {"metadata": {"labels": pod["metadata"]["labels"]}, "spec": pod["spec"] | spec}


def workload(kind: str, pod: Manifest, **spec: object) -> Manifest:
    """Return a Deployment or a StatefulSet."""
    spec |= {"selector": {"matchLabels": pod["metadata"]["labels"]}, "template": _template(pod)}
    return _object("apps/v1", kind, pod["metadata"]["name"], spec=spec)


def job(pod: Manifest, **spec: object) -> Manifest:
    spec |= {"template": _template(pod, restartPolicy="OnFailure")}
    return _object("batch/v1", "Job", pod["metadata"]["name"], spec=spec)


def cron_job(pod: Manifest, schedule: str, **spec: object) -> Manifest:
    spec |= {"schedule": schedule, "jobTemplate": {"spec": job(pod)["spec"]}}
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


def local_volume(name: str, hosts: Sequence[str]) -> Manifest:
    """Return a volume that kubelet mounts, unlike a hostPath. It stands in for a disk that any of the hosts can use."""
    spec = volume(name)["spec"]
    spec["local"] = {"path": spec.pop("hostPath")["path"]}
    on_hosts = {"key": "kubernetes.io/hostname", "operator": "In", "values": list(hosts)}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_hosts]}]}}
    return _object("v1", "PersistentVolume", name, spec=spec)


def pvc(name: str, storage_class: str) -> Manifest:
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
