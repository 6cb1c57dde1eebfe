"""Find and identify the manifests of a host's control plane."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.model.settings import Origin


@dataclass(frozen=True, slots=True)
class Candidate:
    """A manifest that may be from the snapshot's time. ``source`` is as in `ManifestChange`."""

    pod: StaticPod
    origin: Origin
    source: str = ""

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.pod.text.encode()).hexdigest()


def sole_pod(pods: Sequence[StaticPod], component: ControlPlaneComponent) -> StaticPod | None:
    """Return the component's pod. Of several, as beside an etcd for Events, only one with the usual name counts."""
    found = [pod for pod in pods if pod.component is component]
    if len(found) == 1:
        return found[0]
    return next((pod for pod in found if pod.name == component), None)


def runs_as_unit(facts: HostFacts, component: ControlPlaneComponent) -> bool:
    has_pod = any(pod.component is component for pod in facts.pods)
    return component is ControlPlaneComponent.ETCD and facts.member.config is not None and not has_pod


def manifests_sha256(facts: HostFacts) -> str:
    texts = sorted(pod.text for pod in facts.pods if pod.component)
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()
