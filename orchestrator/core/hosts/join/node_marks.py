"""The labels and taints that the Node of a new master inherits.

Source: Kubernetes documentation, "Well-Known Labels, Annotations and Taints".
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, override

from orchestrator.core.hosts.network import is_address

_MACHINE_LABELS = tuple(f"kubernetes.io/{name}" for name in ("hostname", "os", "arch", "instance-type"))
"""The suffixes of the labels that kubelet or the cloud provider sets for the new machine."""
_LOCATION_LABELS = ("topology.kubernetes.io/", "failure-domain.beta.kubernetes.io/")
_DISCOVERED_LABEL = re.compile(
    r"\b(topology|csi)\b.*/|feature\.node\.kubernetes\.io/|\b(hostname|nodename|uuid|(node|instance|machine)-?id)$"
)
"""The labels that a driver or an agent has read off the machine. A dead machine's CSINode may no longer list them."""
_STATE_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "node.cilium.io/agent-not-ready")
"""The prefixes of the taints that describe a machine's state, such as that it is unreachable."""
_KUBEADM_LABELS = ("node-role.kubernetes.io/master", "node.kubernetes.io/exclude-from-external-load-balancers")
"""The labels that kubeadm may add, and that an operator may have removed."""


class Taint(NamedTuple):
    key: str
    value: str
    effect: str

    @override
    def __str__(self) -> str:
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"


@dataclass(frozen=True, slots=True)
class NodeMarks:
    labels: Mapping[str, str]
    taints: tuple[Taint, ...] = ()
    left_out: tuple[str, ...] = ()

    @property
    def label_changes(self) -> tuple[str, ...]:
        """The arguments of `kubectl label` that give these labels to a Node that kubeadm has joined."""
        additions = (f"{key}={value}" for key, value in self.labels.items())
        removals = (f"{key}-" for key in _KUBEADM_LABELS if key not in self.labels)
        return (*additions, *removals)


def inherited_marks(
    masters: Mapping[str, NodeMarks], predecessors: Collection[str], node: str = "", topology_keys: Collection[str] = ()
) -> NodeMarks | None:
    """Return the marks of the Nodes that ``node`` replaces, or else what all masters share; None without Nodes.

    ``topology_keys`` are the labels of CSI drivers. kubelet refuses a driver that reports another value than the Node
    has (pkg/volume/csi/nodeinfomanager, "detected topology value collision").
    """
    models = {name: masters[name] for name in predecessors or masters}
    if not models:
        return None
    shared = _shared_marks(list(models.values()))
    names = set(models)
    names.update(marks.labels.get("kubernetes.io/hostname", name) for name, marks in models.items())
    is_in_cloud = any("node.kubernetes.io/instance-type" in marks.labels for marks in models.values())
    # A cloud provider sets the new machine's zone. One survivor does not show whether all masters were in its zone.
    shows_zone = bool(predecessors) or len(masters) > 1
    labels = {}
    for key, value in shared.labels.items():
        if key.startswith(_LOCATION_LABELS):
            is_inherited = shows_zone and not is_in_cloud
        else:
            is_inherited = not _DISCOVERED_LABEL.search(key) and not _names_machine(key, value, names - {node})
        if is_inherited and key not in topology_keys:
            labels[key] = value
    return NodeMarks(labels, shared.taints, tuple(key for key in shared.labels if key not in labels))


def _names_machine(key: str, value: str, names: Collection[str]) -> bool:
    if key.startswith("node-role.kubernetes.io/"):  # a machine may be called `master`
        return False
    if is_address(value):
        return True
    short_names = (re.escape(name.partition(".")[0]) for name in names)
    return any(re.search(rf"\b{name}\b", f"{key.rpartition('/')[2]} {value}") for name in short_names)


def _shared_marks(nodes: Sequence[NodeMarks]) -> NodeMarks:
    labels = set.intersection(*(set(node.labels.items()) for node in nodes))
    taints = set.intersection(*(set(node.taints) for node in nodes))
    lasting_labels = {key: value for key, value in sorted(labels) if not key.endswith(_MACHINE_LABELS)}
    lasting_taints = tuple(taint for taint in sorted(taints) if not taint.key.startswith(_STATE_TAINTS))
    return NodeMarks(lasting_labels, lasting_taints)
