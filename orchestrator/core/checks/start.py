"""Check that a master can start on some data. Every run that starts a member asks this first."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.checks.encryption import check_encryption_keys
from orchestrator.core.checks.etcd import check_etcd_version, check_quota
from orchestrator.core.checks.settings import check_kubernetes_version
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.model.finding import Finding, unchecked
from orchestrator.etcd.versions import image_version


def check_can_start(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Check the host's etcd and API server, if it has them. ``facts`` has the settings with which they would start."""
    if facts.member.config:
        yield from check_etcd_version(facts, data)
        yield from check_quota(facts, data)
    if facts.api.is_installed:
        yield from check_encryption_keys(facts, data)
        yield from _check_api_version(facts, data)


def _check_api_version(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    if not data.kubernetes_version:
        return
    if server := _api_version(facts):
        yield from check_kubernetes_version(facts.host, data.kubernetes_version, server)
    else:
        what = f"whether its API server can serve {data.name}: its version is unknown"
        yield unchecked("kubernetes-version", facts.host, what, f"compare it with {data.kubernetes_version}")


def _api_version(facts: HostFacts) -> str:
    images = (pod.image for pod in facts.pods if pod.component is ControlPlaneComponent.API_SERVER)
    return image_version(next(images, "")) or facts.api.version
