"""Wait until a cluster works: it accepts a new Deployment, and gives that Deployment's pod a node."""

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
_PLACED_PODS = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app%3D{_NAME}&fieldSelector=spec.nodeName!%3D"
_WAIT_S = 180


class FirstPod:
    """Uses plain requests, because polling with kubectl would take CPU from the cluster that is being timed."""

    def __init__(self, real: RealCluster) -> None:
        self._endpoint = real.api_endpoint(real.hosts.servers[0].name)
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
        deadline_s = time.monotonic() + _WAIT_S
        while not self._request("GET", _PLACED_PODS)["items"]:
            if time.monotonic() > deadline_s:
                raise LabError(f"no pod has a node after {_WAIT_S} s")
            time.sleep(0.25)

    def remove(self) -> None:
        self._request("DELETE", f"{_DEPLOYMENTS}/{_NAME}")

    def _request(self, method: str, path: str, body: str | None = None) -> Any:
        with closing(http.client.HTTPSConnection(self._endpoint, timeout=30, context=self._context)) as connection:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status >= 300:
                raise LabError(f"{method} {path}: HTTP {response.status}")
            return json.load(response)
