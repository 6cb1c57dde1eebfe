"""Read and write objects in the namespace of the databases, web applications and clients."""

import json
from pathlib import Path
from string import Template
from typing import Any

from harness.real.cluster import RealCluster

NAMESPACE = "apps"
_TEMPLATES = Path(__file__).parent / "templates"


def kubectl(real: RealCluster, *arguments: str, stdin: bytes = b"") -> str:
    return real.kubectl("--namespace", NAMESPACE, *arguments, stdin=stdin)


def get(real: RealCluster, *arguments: str) -> dict[str, Any]:
    return json.loads(kubectl(real, "get", "--output=json", *arguments))


def apply(real: RealCluster, template: str, **values: object) -> None:
    """Apply a file of templates/ with its `${placeholders}` filled in."""
    text = Template((_TEMPLATES / template).read_text()).substitute(values)
    kubectl(real, "apply", "--filename=-", stdin=text.encode())


def service_name(service: str) -> str:
    """Return the Service's absolute DNS name, which takes exactly one query to resolve."""
    return f"{service}.{NAMESPACE}.svc.cluster.local."


def is_ready(item: dict[str, Any]) -> bool:
    conditions = item.get("status", {}).get("conditions", ())
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
