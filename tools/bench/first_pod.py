"""Wait until a cluster works: it accepts a new Deployment, gives that Deployment's pod a node, and runs it."""

import http.client
import json
import ssl
import tempfile
import time
from base64 import b64decode
from contextlib import closing
from typing import Any

import yaml

from harness.commands import LabError
from harness.real.cluster import RealCluster
from harness.real.scene import NAMESPACE, deployment

_NAME = "first-pod"
_DEPLOYMENTS = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments"
_PODS = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app%3D{_NAME}"
_WAIT_S = 300


class FirstPod:
    """Uses plain requests, because polling with kubectl would take CPU from the cluster that is being timed."""

    def __init__(self, real: RealCluster) -> None:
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
        self._request("POST", _DEPLOYMENTS, json.dumps(deployment(_NAME, 1)))
        self._await_pod("spec.nodeName!%3D", "has a node")

    def await_running(self) -> None:
        """Raise LabError if the pod runs on a master, whose kubelet every variant has just started."""
        node = self._await_pod("status.phase%3DRunning", "runs")["spec"]["nodeName"]
        if node not in self._workers:
            raise LabError(f"the pod runs on {node}, which is not a worker")

    def remove(self) -> None:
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
