"""Where things run, which a restore does not revert. `core.applications.placement` explains it."""

from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.frozen import Frozen

CARRIED_FILE = "carried"
"""Beside the plan on the masters: the live objects from which `resume` can make the same copy of the snapshot."""


class Placement(Frozen):
    """The Nodes and pods that stay as they are.

    Attributes:
        writes: The first changes to the copy of the snapshot.
        left_nodes: The snapshot's Nodes that the live objects lack, and whose hosts did not respond.
        deferred_nodes: The newer Nodes of a saved plan. The run adds them before the controllers start.
        unready_nodes: The newer Nodes that were not Ready, so that nothing waits for them.
        rejoined_nodes: The kept Nodes whose names the snapshot has. Their labels and taints are reverted.
        is_after_restore: Whether the live objects may be an earlier restore's, so that a missing Node proves nothing.
        why_no_pods: Why the pods that have only moved are restarted too, if the operator might not expect that.
    """

    writes: tuple[ProtectiveWrite, ...] = ()
    left_nodes: tuple[str, ...] = ()
    deferred_nodes: tuple[str, ...] = ()
    unready_nodes: tuple[str, ...] = ()
    rejoined_nodes: tuple[str, ...] = ()
    is_after_restore: bool = False
    why_no_pods: str = ""

    def written(self, *kinds: WriteKind) -> list[str]:
        return [write.name for write in self.writes if write.kind in kinds]

    @property
    def kept_nodes(self) -> list[str]:
        return sorted({*self.written(WriteKind.CARRY_NODE, WriteKind.KEEP_NODE), *self.deferred_nodes})

    @property
    def kept_pods(self) -> list[str]:
        return self.written(WriteKind.CARRY_POD)
