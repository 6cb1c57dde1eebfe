"""What a host reports about its kubelet: the container runtime, the Node's name, its certificate and static pods."""

import posixpath
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.hosts.flags import MAX_FLAGS, FlagPairs, extract_flags
from orchestrator.core.hosts.trust import Certificate, parse_certificates
from orchestrator.etcd.versions import printed_version
from orchestrator.kubernetes.mirror_pods import MirrorPod

DOCKER = "docker"
CRI_RUNTIMES = ("containerd", "crio", "cri-o")
"""Units of the runtimes whose containers keep running when the unit stops."""

_RUNTIMES = (DOCKER, "containerd", "crio")
_STATUS_GATE = "ChangeContainerStatusOnKubeletRestart"
_NODE_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{0,252}")


@dataclass(frozen=True, slots=True)
class Kubelet:
    """The kubelet of a host. Each field is empty if the host does not show it.

    Attributes:
        running_on: The runtimes that have running containers of pods.
        configured_for: The runtime that kubelet's endpoint names.
        ran_on: The runtimes that have containers of pods on disk.
        certified_name: The Node name in kubelet's client certificate.
        configured_name: The value of `--hostname-override`.
        certificate: kubelet's client certificate. Its ``path`` is the path of kubelet's kubeconfig.
        version: The version of the program that its unit starts, such as `1.34.3`.
        flags: The flags of the running kubelet; None if it does not run.
        authorities: The CA certificates in its kubeconfig, as PEM.
        is_absent: Whether the host certainly has no kubelet, not even a stopped one.
        is_disabled: Whether its unit is stopped, and also disabled or masked.
        lacks_kubeconfig: Whether the file of `--kubeconfig` is missing, and so is a bootstrap kubeconfig.
        lacks_config: Whether the file of `--config` is missing.
        is_current: Whether the running kubelet has that ``version`` too.
        may_reset_status: Whether the gate `ChangeContainerStatusOnKubeletRestart` is on, or may be.
        full_disks: The directories whose disks are past an eviction threshold.
    """

    running_on: tuple[str, ...] = ()
    configured_for: str = ""
    ran_on: tuple[str, ...] = ()
    certified_name: str = ""
    configured_name: str = ""
    certificate: Certificate | None = None
    version: str = ""
    flags: FlagPairs | None = field(default=None, repr=False)
    authorities: str = field(default="", repr=False)
    is_absent: bool = False
    is_disabled: bool = False
    lacks_kubeconfig: bool = False
    lacks_config: bool = False
    is_current: bool = False
    may_reset_status: bool = True
    full_disks: tuple[str, ...] = ()

    @property
    def is_reset(self) -> bool:
        """Whether the host has left its cluster, as after `kubeadm reset`, which may fail to remove the containers.

        A host whose pods run, and that has only lost the kubeconfig, is still a part of the cluster.
        """
        if not self.running_on:
            return self.lacks_kubeconfig
        return self.lacks_kubeconfig and self.lacks_config and self.flags is None

    @property
    def kubeconfig(self) -> str:
        """The path of kubelet's kubeconfig; empty if it is unknown."""
        return self.certificate.path if self.certificate else dict(self.flags or ()).get("kubeconfig", "")

    @property
    def runtime(self) -> str:
        """The runtime that runs the pods; empty if it is unknown or ambiguous.

        Running containers are the strongest evidence, followed by kubelet's endpoint and then by containers on disk.
        """
        if len(self.running_on) == 1:
            return self.running_on[0]
        if self.configured_for or self.running_on:
            return self.configured_for
        return self.ran_on[0] if len(self.ran_on) == 1 else ""


def parse_kubelet(facts: Mapping[str, str], unit_state: str | None = None) -> Kubelet:
    signs = (facts.get(name, "").strip() for name in ("kubelet_arguments", "kubelet_units", "kubelet_health", "hold"))
    subject = re.search(r"system:node:([^\s,/]+)", facts.get("kubelet_subject", ""))
    missing = facts.get("kubelet_missing", "").split()
    return Kubelet(
        running_on=runtimes_in(facts.get("pods_run_on", "")),
        configured_for=next(iter(runtimes_in(facts.get("kubelet_endpoint", ""))), ""),
        ran_on=runtimes_in(facts.get("pods_ran_on", "")),
        certified_name=node_name(subject[1]) if subject else "",
        configured_name=node_name(facts.get("kubelet_name", "")),
        certificate=next(iter(parse_certificates(facts.get("kubelet_certificate", ""), 1)), None),
        version=printed_version(facts.get("kubelet_version", "")),
        flags=extract_flags(facts.get("kubelet_arguments", "").splitlines()[:MAX_FLAGS]) or None,
        authorities=facts.get("kubelet_authorities", "").strip(),
        is_absent=unit_state == "not-found" and not any(signs),
        is_disabled=unit_state != "active" and bool(re.search("=(disabled|masked)", facts.get("kubelet_state", ""))),
        lacks_kubeconfig="kubeconfig" in missing,
        lacks_config="config" in missing,
        is_current="kubelet_is_current" in facts,
        may_reset_status=_may_reset_status(facts),
        full_disks=tuple(dict.fromkeys(facts.get("kubelet_full_disks", "")[:1000].split())),
    )


def _may_reset_status(facts: Mapping[str, str]) -> bool:
    if re.search(rf"{_STATUS_GATE}(?!=false)", facts.get("kubelet_arguments", "")):
        return True
    return facts.get("kubelet_status_gate", "unreadable").strip() not in ("", "false")


def node_name(text: str) -> str:
    """Normalize a name as kubelet does. Return an empty string if the result is not a valid Node name.

    Source: k8s.io/component-helpers, node/util/hostname.go.
    """
    name = text.strip().lower()
    return name if _NODE_NAME.fullmatch(name) else ""


def runtimes_in(text: str) -> tuple[str, ...]:
    """Return the runtimes that a text names. The sockets of dockershim and cri-dockerd count as Docker."""
    return tuple(runtime for runtime in _RUNTIMES if runtime in text)


class ControlPlaneComponent(StrEnum):
    """A component of the control plane. The value is the name of its binary."""

    API_SERVER = "kube-apiserver"
    CONTROLLER_MANAGER = "kube-controller-manager"
    SCHEDULER = "kube-scheduler"
    ETCD = "etcd"


CONTROLLERS = (ControlPlaneComponent.CONTROLLER_MANAGER, ControlPlaneComponent.SCHEDULER)


def end_processes_command(*components: ControlPlaneComponent) -> str:
    """Return a shell line that terminates these components, which kubelet then starts again."""
    return f'pkill -f "^([^ ]*/)?({"|".join(components)}) "'


@dataclass(frozen=True, slots=True)
class StaticPod:
    """One manifest that kubelet runs, or that an unfinished restore has moved out of kubelet's directory.

    Attributes:
        component: The component that the pod runs; None if the pod is not part of this control plane.
        flags: The name and value of each flag of the component's container. For a pod without a component, these are
            the first container's flags. Paths are translated to paths on the host.
        ports: The ports that the pod uses on the host's network.
        files: The files and directories on the host without which the pod cannot start.
        client_ports: For etcd, its client ports, if they can be read.
        data: For etcd, its data directory, if it can be read.
        container: The name of the container that ``flags`` belong to.
        image: That container's image.
        etcd_settings: For etcd, its flags together with its variables or configuration file, if they can be read.
        containers_sha256: A hash over each container's image, command, variables and mounts, however they are written.
        text: The manifest, which may contain secrets.
        mirror: The mirror pod, if the pod was read from one.
    """

    path: str
    component: ControlPlaneComponent | None = None
    name: str = ""
    namespace: str = ""
    images: tuple[str, ...] = ()
    flags: FlagPairs = ()
    ports: frozenset[int] = frozenset()
    files: tuple[str, ...] = ()
    client_ports: frozenset[int] = frozenset()
    data: str = ""
    container: str = ""
    image: str = ""
    etcd_settings: FlagPairs | None = field(default=None, repr=False)
    containers_sha256: str = field(default="", repr=False, compare=False)
    text: str = field(default="", repr=False, compare=False)
    mirror: MirrorPod | None = field(default=None, repr=False, compare=False)

    @property
    def file(self) -> str:
        return posixpath.basename(self.path)


def manifest_names(pods: Iterable[StaticPod], *components: ControlPlaneComponent) -> tuple[str, ...]:
    """Return the file names of the manifests of these components, in the order of the components."""
    all_pods = tuple(pods)
    return tuple(dict.fromkeys(pod.file for component in components for pod in all_pods if pod.component is component))
