"""Wait until a cluster works: it accepts a new Deployment, gives its pod a node, runs it, and routes requests to it."""

import http.client
import json
import ssl
import tempfile
import time
from base64 import b64decode
from contextlib import closing
from typing import Any

import yaml

from harness.commands import LabError, each
from harness.real.addons.images import ADDONS_IMAGE
from harness.real.addons.install import LAYOUT as ADDONS
from harness.real.cluster import RealCluster
from harness.real.scene import NAMESPACE, deployment

_NAME = "first-pod"
_DEPLOYMENTS = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments"
_PODS = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app%3D{_NAME}"
_SERVICES = f"/api/v1/namespaces/{NAMESPACE}/services"
_WAIT_S = 300
_WEB = {
    "image": ADDONS_IMAGE,
    "command": ["python3", "/usr/local/lib/real/web.py"],
    "env": [{"name": "VERSION", "value": "1"}, {"name": "DRAIN_S", "value": "0"}],
}
_SERVICE = {"metadata": {"name": _NAME}, "spec": {"selector": {"app": _NAME}, "ports": [{"port": 8080}]}}


class FirstPod:
    """Uses plain requests, because polling with kubectl would take CPU from the cluster that is being timed."""

    def __init__(self, real: RealCluster) -> None:
        self.has_service = real.layout is ADDONS
        self._machines = real.machines
        self._service_address = ""
        self._endpoint = real.api_endpoint(real.hosts.servers[0].name)
        self._workers = [host.name for host in real.hosts.workers]
        config = yaml.safe_load((real.folder / "admin.conf").read_text())
        authority = config["clusters"][0]["cluster"]["certificate-authority-data"]
        user = config["users"][0]["user"]
        self._context = ssl.create_default_context(cadata=b64decode(authority).decode())
        with tempfile.NamedTemporaryFile() as file:
            file.write(b64decode(user["client-certificate-data"]) + b64decode(user["client-key-data"]))
            file.flush()
            self._context.load_cert_chain(file.name)

    def place(self) -> None:
        manifest = deployment(_NAME, 1)
        if self.has_service:
            manifest["spec"]["template"]["spec"]["containers"][0].update(_WEB)
            self._service_address = self._request("POST", _SERVICES, json.dumps(_SERVICE))["spec"]["clusterIP"]
        self._request("POST", _DEPLOYMENTS, json.dumps(manifest))
        self._await_pod("spec.nodeName!%3D", "has a node")

    def await_running(self) -> None:
        """Raise LabError if the pod runs on a master, whose kubelet every variant has just started."""
        node = self._await_pod("status.phase%3DRunning", "runs")["spec"]["nodeName"]
        if node not in self._workers:
            raise LabError(f"the pod runs on {node}, which is not a worker")

    def await_served(self) -> None:
        """Wait until each worker's kube-proxy routes a request to the pod. The lab drops the packets until then."""
        request = f"curl --silent --fail --noproxy '*' --connect-timeout 0.3 http://{self._service_address}:8080"
        command = ["timeout", str(_WAIT_S), "sh", "-c", f"until {request}; do sleep 0.1; done"]
        each(self._workers, lambda worker: self._machines.exec(worker, command))

    def remove(self) -> None:
        if self.has_service:
            self._request("DELETE", f"{_SERVICES}/{_NAME}")
        self._request("DELETE", f"{_DEPLOYMENTS}/{_NAME}")

    def _await_pod(self, field_selector: str, goal: str) -> Any:
        deadline_s = time.monotonic() + _WAIT_S
        while not (pods := self._request("GET", f"{_PODS}&fieldSelector={field_selector}")["items"]):
            if time.monotonic() > deadline_s:
                raise LabError(f"no pod {goal} after {_WAIT_S} s")
            time.sleep(0.1)
        return pods[0]

    def _request(self, method: str, path: str, body: str | None = None) -> Any:
        with closing(http.client.HTTPSConnection(self._endpoint, timeout=30, context=self._context)) as connection:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status >= 300:
                raise LabError(f"{method} {path}: HTTP {response.status}")
            return json.load(response)
