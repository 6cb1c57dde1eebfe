"""Find and identify the manifests of a host's control plane."""

import hashlib
import posixpath
from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.start_requirements import qualified_image_name
from orchestrator.core.model.settings import Origin
from orchestrator.etcd.versions import image_version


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
    """Return the component's pod. If there are several, as with a separate etcd for Events, use the standard name."""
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


def old_image(present: str, recorded: str, running: str) -> str:
    """Return the image that ran. A webhook may have given the ``recorded`` one another registry, or a digest."""
    if running and qualified_image_name(running) == qualified_image_name(recorded):
        return recorded
    # A runtime reports any one of an image's names, so the reported name may differ without a webhook too.
    if present == recorded:
        return present
    if not image_version(recorded):
        return running if image_version(running) else recorded
    return next(image for image in (present, running, recorded) if _name_and_tag(image) == _name_and_tag(recorded))


def _name_and_tag(image: str) -> str:
    return posixpath.basename(image.partition("@")[0])
