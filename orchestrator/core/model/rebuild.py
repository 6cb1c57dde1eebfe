"""What a plan records about `--with-secrets`. It is enough to undo the run without the archive or its key."""

from copy import replace
from enum import StrEnum

from pydantic import Field

from orchestrator.core.text import bracketed
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.frozen import Frozen


class RebuiltHost(Frozen):
    """A host that could not start its control plane, and gets its files from the archive.

    Attributes:
        sha256: The hash of the bundle of files that it receives.
        paths: The paths that the run writes.
        units: The units that the run keeps from starting. Some may be installed from the archive.
        manifests: The names of the manifests that are staged outside kubelet's directory.
        wal_dir: etcd's separate WAL directory, if it has one.
        keeps_beside: Whether old data is set aside next to the data directory, and not within it.
        other_pods: The static pods besides the control plane: the number of containers, by NAMESPACE/NAME.
    """

    sha256: str
    paths: tuple[str, ...]
    units: tuple[str, ...]
    manifests: tuple[str, ...] = ()
    wal_dir: str = ""
    keeps_beside: bool = False
    other_pods: dict[str, int] = Field(default_factory=dict)


class Rebuild(Frozen):
    """The archive's address and time, and the hosts that get files from it.

    If ``is_derived``, the archive is the operator's own copy of `pki`, and the snapshot supplies the other files.
    """

    archive: str
    taken_at_utc: str
    hosts: dict[str, RebuiltHost] = Field(default_factory=dict)
    move: Move | None = None
    is_derived: bool = False


class ServingPair(StrEnum):
    """Whether the serving certificate and key in kubelet's settings are kept, or kubelet generates its own."""

    KEPT = "kept"
    OWN = "own"


class Successor(Frozen):
    """How to derive a machine's files from an archived master's. The plan omits the files, which contain secrets.

    Attributes:
        model: The archived master whose files the machine gets.
        renames: The machine's replacement for each name and address of the model; empty if they are the same.
        kubelet_flags: The flags of kubelet that are the machine's own.
        is_issued: Whether kubeadm issues new certificates and kubeconfigs.
        is_new_instance: Whether the old Node's providerID is not known to be the machine's.
        is_intact: Whether the machine is a master that has survived, and keeps its own files.
        serving_pair: None unless kubelet's settings refer to an archived certificate, and ``is_issued``.
    """

    host: str
    node: str
    address: str
    member: str
    peer_url: str
    model: str
    renames: dict[str, str]
    kubelet_flags: tuple[str, ...] = ()
    is_issued: bool = False
    is_new_instance: bool = False
    is_intact: bool = False
    serving_pair: ServingPair | None = None


class Move(Frozen):
    """The machines that take the place of the archived masters.

    Attributes:
        endpoint: The URL at which clients reach the rebuilt cluster.
        gone_nodes: The UID of each Node that the run deletes, by name.
        heirs: The replacement for each name and address that no master has any more.
        old_masters: The address of every old master, by its Node's name. A plan before format 8 has none, and leaves
            the load balancers' files and the kubeconfigs as they are.
        virtual_addresses: The addresses that do not belong to a single master.
        summary: What changes, in sentences.
    """

    successors: tuple[Successor, ...]
    endpoint: str
    gone_nodes: dict[str, str]
    heirs: dict[str, str]
    old_masters: dict[str, str] = Field(default_factory=dict)
    virtual_addresses: tuple[str, ...] = ()
    summary: tuple[str, ...] = ()

    @property
    def url_heirs(self) -> dict[str, str]:
        """The ``heirs``, as they are written in a URL."""
        return {bracketed(old): bracketed(new) for old, new in self.heirs.items()}


def after_move(snapshot: SnapshotFacts, move: Move | None) -> SnapshotFacts:
    """Return the snapshot for the other checks, without the masters that the run replaces."""
    if move is None:
        return snapshot
    nodes = {*snapshot.nodes, *(successor.node for successor in move.successors)}
    api_servers = tuple(address for address in snapshot.api_servers if address not in move.heirs)
    return replace(snapshot, members=(), nodes=tuple(sorted(nodes)), api_servers=api_servers)
