"""Manifests of static pods that mount paths of their host."""

from collections.abc import Sequence
from typing import Any

import yaml


def mount(path: str, kind: str = "", at: str = "", **options: object) -> dict[str, Any]:
    return {"hostPath": {"path": path, "type": kind}, "mount": {"mountPath": at or path, **options}}


def manifest(name: str, *mounts: dict[str, Any], command: Sequence[str] = ()) -> str:
    container = {
        "name": name,
        "image": f"{name}:1",
        "command": list(command),
        "volumeMounts": [{"name": f"v{number}", **each["mount"]} for number, each in enumerate(mounts)],
    }
    volumes = [{"name": f"v{number}", "hostPath": each["hostPath"]} for number, each in enumerate(mounts)]
    metadata = {"name": name, "namespace": "kube-system"}
    spec = {"containers": [container], "volumes": volumes}
    return yaml.safe_dump({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


HAPROXY = manifest("haproxy", mount("/etc/haproxy/haproxy.cfg", "FileOrCreate", "/usr/local/etc/haproxy/haproxy.cfg"))
"""As in kubeadm's "High Availability Considerations"."""
