"""The static pods that a host's kubelet runs, and the control plane components among them."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class ControlPlaneComponent(StrEnum):
    """A component of the control plane. The value is the name of its binary."""

    API_SERVER = "kube-apiserver"
    CONTROLLER_MANAGER = "kube-controller-manager"
    SCHEDULER = "kube-scheduler"
    ETCD = "etcd"


CONTROLLERS = (ControlPlaneComponent.CONTROLLER_MANAGER, ControlPlaneComponent.SCHEDULER)


@dataclass(frozen=True, slots=True)
class StaticPod:
    """One manifest that kubelet runs, or that an unfinished restore has moved out of kubelet's directory.

    Attributes:
        path: The path of the manifest.
        component: The component that the pod runs; None if the pod is not part of this control plane.
        flags: The name and value of each flag of the component's container. For a pod without a component, these are
            the first container's flags. Paths are translated to paths on the host.
        ports: The ports that the pod uses on the host's network.
        files: The files and directories on the host without which the pod cannot start.
        client_ports: For etcd, its client ports, if they can be read.
        data: For etcd, its data directory, if it can be read.
    """

    path: str
    component: ControlPlaneComponent | None = None
    name: str = ""
    namespace: str = ""
    images: tuple[str, ...] = ()
    flags: tuple[tuple[str, str], ...] = ()
    ports: frozenset[int] = frozenset()
    files: tuple[str, ...] = ()
    client_ports: frozenset[int] = frozenset()
    data: str = ""

    @property
    def file(self) -> str:
        """The file name of the manifest."""
        return posixpath.basename(self.path)


def manifest_names(pods: Iterable[StaticPod], *components: ControlPlaneComponent) -> tuple[str, ...]:
    """Return the file names of the manifests of these components, in the order of the components."""
    all_pods = tuple(pods)
    return tuple(dict.fromkeys(pod.file for component in components for pod in all_pods if pod.component is component))
