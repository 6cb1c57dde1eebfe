"""The labels and taints that the Node of a new master inherits.

Source: Kubernetes documentation, "Well-Known Labels, Annotations and Taints".
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

_MACHINE_LABELS = tuple(f"kubernetes.io/{name}" for name in ("hostname", "os", "arch", "instance-type"))
"""The endings of the labels that kubelet or the cloud provider sets for the new machine."""
_LOCATION_LABELS = ("topology.", "failure-domain.")
_STATE_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "node.cilium.io/agent-not-ready")
"""The beginnings of the taints that tell a machine's state, such as that it is unreachable."""
_KUBEADM_LABELS = ("node-role.kubernetes.io/master", "node.kubernetes.io/exclude-from-external-load-balancers")
"""The labels that kubeadm may add, and that an operator may have removed."""


class Taint(NamedTuple):
    key: str
    value: str
    effect: str

    def __str__(self) -> str:
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"


@dataclass(frozen=True, slots=True)
class NodeMarks:
    labels: Mapping[str, str]
    taints: tuple[Taint, ...] = ()

    @property
    def label_changes(self) -> tuple[str, ...]:
        """The arguments of `kubectl label` that give these labels to a Node that kubeadm has joined."""
        additions = (f"{key}={value}" for key, value in self.labels.items())
        removals = (f"{key}-" for key in _KUBEADM_LABELS if key not in self.labels)
        return (*additions, *removals)


def inherited_marks(masters: Mapping[str, NodeMarks], predecessors: Collection[str]) -> NodeMarks | None:
    """Return the marks of the Nodes that the master replaces, or else what all masters share; None without Nodes."""
    if predecessors:
        return _shared_marks([masters[name] for name in predecessors])
    if not masters:
        return None
    shared = _shared_marks(list(masters.values()))
    if len(masters) > 1:
        return shared
    # One survivor does not show whether all masters were in its zone.
    labels = {key: value for key, value in shared.labels.items() if not key.startswith(_LOCATION_LABELS)}
    return NodeMarks(labels, shared.taints)


def _shared_marks(nodes: Sequence[NodeMarks]) -> NodeMarks:
    labels = set.intersection(*(set(node.labels.items()) for node in nodes))
    taints = set.intersection(*(set(node.taints) for node in nodes))
    lasting_labels = {key: value for key, value in sorted(labels) if not key.endswith(_MACHINE_LABELS)}
    lasting_taints = tuple(taint for taint in sorted(taints) if not taint.key.startswith(_STATE_TAINTS))
    return NodeMarks(lasting_labels, lasting_taints)
