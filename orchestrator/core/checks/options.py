"""The options of a restore that affect its checks."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.core.hosts.etcd_tools import RestoreTool

if TYPE_CHECKING:
    from orchestrator.core.model.plan import StrategyName


@dataclass(frozen=True, slots=True)
class RestoreMethod:
    """The options that determine how a restore is carried out.

    Attributes:
        strategy: `aided` if the distribution's agent restores the data, or `manual` if this program restores
            it with etcd's own tool.
        brings_tool: Whether the checks ignore the restore tools on the masters, either because the operator supplies
            ``tool`` or because nothing is restored.
        tool: The restore tool that the operator supplies, if any.
        takes_over: The id of the unfinished run (a restore or a similar operation) that this restore replaces, if any.
    """

    strategy: StrategyName = "aided"
    brings_tool: bool = False
    tool: RestoreTool | None = None
    takes_over: str = ""


AIDED_METHOD = RestoreMethod()
"""The default options: the distribution's agent restores the data."""
