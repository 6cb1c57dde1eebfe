"""Check that the versions of Kubernetes fit the data, and each other.

Source: Kubernetes documentation, "Version Skew Policy". Only minor versions matter.
"""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.model.finding import Finding, block
from orchestrator.etcd.versions import format_version, minor_version


def check_kubernetes_version(host: str, data_version: str, server_version: str, remedy: str = "") -> Iterator[Finding]:
    """Block data that is newer than the host's API server, or more than one minor version older.

    The caller says so if a version is unknown.
    """
    data = minor_version(data_version)
    server = minor_version(server_version)
    if data is None or server is None:
        return
    if data > server:
        risk = "an older API server drops the fields that it does not know, and cannot read newer objects"
    elif server > (data[0], data[1] + 1):
        risk = "that skips a minor version, so some objects may be unreadable"
    else:
        return
    what = f"the data is from Kubernetes {data_version}, but {server_version} would serve it: {risk}"
    remedy = remedy or f"install Kubernetes {format_version(data)} first"
    remedy += "; to take the risk: --override kubernetes-version"
    yield block("kubernetes-version", host, what, remedy, can_override=True)
