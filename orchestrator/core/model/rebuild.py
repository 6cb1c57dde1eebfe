"""What a plan records about `--with-secrets`. It is enough to undo the run without the archive or its key."""

from __future__ import annotations

from pydantic import Field

from orchestrator.core.model.move import Move
from orchestrator.frozen import Frozen


class RebuiltHost(Frozen):
    """A host that could not start its control plane, and gets its files from the archive.

    Attributes:
        sha256: The hash of the bundle of files that it receives.
        paths: The paths that the run writes.
        units: The units that the run holds. Some may come with the files.
        manifests: The names of the manifests that wait outside kubelet's directory.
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
    """The archive's address and time, and the hosts that get files from it."""

    archive: str
    taken_at_utc: str
    hosts: dict[str, RebuiltHost] = Field(default_factory=dict)
    move: Move | None = None
