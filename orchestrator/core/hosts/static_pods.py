"""The static pods of a host: what its kubelet runs from its folder of manifests, and which part each of them is."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class Part(StrEnum):
    """A part of the control plane; the value is the name of its program."""

    API_SERVER = "kube-apiserver"
    CONTROLLER_MANAGER = "kube-controller-manager"
    SCHEDULER = "kube-scheduler"
    ETCD = "etcd"


CONTROLLERS = (Part.CONTROLLER_MANAGER, Part.SCHEDULER)


@dataclass(frozen=True, slots=True)
class StaticPod:
    """One manifest that kubelet runs, or that an open run has moved out of kubelet's sight.

    ``part`` is None for a pod that is not of this control plane. ``flags`` are names and values of the part's
    container, or of the first one; a path in a value is the host's own. ``files`` are the host's files and folders that
    it does not start without. ``ports`` are those that it uses on the host's network. A pod of etcd has
    ``client_ports`` and a ``data`` directory, if they can be read.
    """

    path: str
    part: Part | None = None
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
        """The name of its file."""
        return posixpath.basename(self.path)


def files_of(pods: Iterable[StaticPod], *parts: Part) -> tuple[str, ...]:
    """The names of the files that run these parts, in the order of the parts."""
    found = tuple(pods)
    return tuple(dict.fromkeys(pod.file for part in parts for pod in found if pod.part is part))
