"""Choose the manifests with which a host ran at the time of a snapshot.

The snapshot's mirror pod decides what is right. A real file that matches it is better than a manifest derived from it,
because the file has the operator's comments and none of the filled-in defaults.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.settings import ManifestChange, Origin


@dataclass(frozen=True, slots=True)
class Candidate:
    """A manifest that may be from the snapshot's time. ``source`` is as in `ManifestChange`."""

    pod: StaticPod
    origin: Origin
    source: str = ""

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.pod.text.encode()).hexdigest()


def choose_manifests(
    role: Role, facts: HostFacts, mirrors: Sequence[StaticPod], candidates: Sequence[Candidate]
) -> Iterator[tuple[ManifestChange, str]]:
    """Yield each manifest that must change, with its text. The first of the ``candidates`` that matches is taken."""
    for component in ControlPlaneComponent:
        mirror = sole_pod(mirrors, component)
        current = sole_pod(facts.pods, component)
        if mirror is None or runs_as_unit(facts, component):
            continue
        if role is Role.API and component is ControlPlaneComponent.ETCD:
            continue  # that etcd stores Events, or the member has moved to another host since
        if current and _runs_the_same(current, mirror):
            continue
        matching = (candidate for candidate in candidates if _runs_the_same(candidate.pod, mirror))
        chosen = next(matching, Candidate(mirror, Origin.MIRROR_POD))
        change = ManifestChange(
            host=facts.host,
            file=current.file if current else f"{component}.yaml",
            origin=chosen.origin,
            source=chosen.source,
            sha256=chosen.sha256,
            size_bytes=len(chosen.pod.text.encode()),
            has_predecessor=current is not None,
        )
        yield change, chosen.pod.text


def sole_pod(pods: Sequence[StaticPod], component: ControlPlaneComponent) -> StaticPod | None:
    """Return the component's pod. Of several, as beside an etcd for Events, only one with the usual name counts."""
    found = [pod for pod in pods if pod.component is component]
    if len(found) == 1:
        return found[0]
    return next((pod for pod in found if pod.name == component), None)


def runs_as_unit(facts: HostFacts, component: ControlPlaneComponent) -> bool:
    has_pod = any(pod.component is component for pod in facts.pods)
    return component is ControlPlaneComponent.ETCD and facts.member.config is not None and not has_pod


def _runs_the_same(one: StaticPod, other: StaticPod) -> bool:
    return (one.component, one.containers_sha256) == (other.component, other.containers_sha256)


def manifests_sha256(facts: HostFacts) -> str:
    texts = sorted(pod.text for pod in facts.pods if pod.component)
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()
