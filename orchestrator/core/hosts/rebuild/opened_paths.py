"""The paths that kubelet and the static pods will open on a rebuilt host."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import override


class PathKind(StrEnum):
    FILE = "file"
    DIRECTORY = "directory"
    SOCKET = "socket"
    ANY = "any"


@dataclass(frozen=True, slots=True)
class OpenedPath:
    """A path without which a program does not work. Paths that kubelet creates itself do not count.

    Attributes:
        user: kubelet, or the name of a static pod.
        is_configuration: Whether an archive should have it. Otherwise it comes with the machine.
    """

    path: str
    user: str
    kind: PathKind
    is_configuration: bool

    @override
    def __str__(self) -> str:
        return f"{self.path} ({self.user})"


@dataclass(frozen=True, slots=True)
class KubeletNeeds:
    """What kubelet's settings assume of the machine.

    Attributes:
        program: What its unit starts.
        runtime: The container runtime that its endpoint names; empty if there is none.
        sandbox_image: The value of `--pod-infra-container-image`, which only counts with Docker.
        cgroup_root: The cgroup for all pods, which kubelet does not create. It is empty for the machine's root.
    """

    program: str
    cgroup_driver: str
    allows_swap: bool
    runtime: str = ""
    sandbox_image: str = ""
    cgroup_root: str = ""

    @property
    def cgroup_paths(self) -> tuple[str, ...]:
        """Where ``cgroup_root`` is with cgroup v2, and with v1 (Kubernetes, pkg/kubelet/cm/cgroup_manager_linux.go)."""
        names = [name for name in self.cgroup_root.split("/") if name]
        if not names:
            return ()
        if self.cgroup_driver == "systemd":
            names = [name.replace("-", "_") for name in names]
            names = ["-".join(names[:count]) + ".slice" for count in range(1, len(names) + 1)]
        return tuple("/".join((mount, *names)) for mount in ("/sys/fs/cgroup", "/sys/fs/cgroup/memory"))


@dataclass(frozen=True, slots=True)
class HostNeeds:
    """What one host's archived files need in order to run.

    Attributes:
        lacking: The paths that a component opens, and that are neither in the archive nor issued by the run.
        optional: The files that kubelet's unit reads if they exist, and that the archive lacks.
        left_out: The data, logs and system files that static pods outside the control plane mount.
        images: The images of all static pods.
        other_pods: The static pods that are not part of the control plane and are meant to keep running: the
            number of containers, by NAMESPACE/NAME.
        kubelet: None if the archive configures no kubelet.
        balancer_units: Those of haproxy and keepalived whose files are in the archive, though no static pod has them.
    """

    lacking: tuple[OpenedPath, ...] = ()
    optional: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    other_pods: Mapping[str, int] = field(default_factory=dict)
    kubelet: KubeletNeeds | None = None
    balancer_units: tuple[str, ...] = ()

    @property
    def missing_configuration(self) -> tuple[OpenedPath, ...]:
        """What the archive should have, and does not."""
        return tuple(each for each in self.lacking if each.is_configuration)

    @property
    def from_machine(self) -> tuple[OpenedPath, ...]:
        """What no archive has, such as sockets, programs and directories for logs."""
        return tuple(each for each in self.lacking if not each.is_configuration)
