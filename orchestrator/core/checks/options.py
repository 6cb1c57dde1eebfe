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
        strategy: `aided` if a vendor's agent restores the data, `manual` if etcd's own tool does.
        brings_tool: Whether the restore tools on the masters are irrelevant, because the operator supplies ``tool`` or
            because nothing is restored.
        tool: The restore tool that the operator supplies, if any.
        takes_over: The id of the open run that this restore takes over, if any.
    """

    strategy: StrategyName = "aided"
    brings_tool: bool = False
    tool: RestoreTool | None = None
    takes_over: str = ""


AIDED_METHOD = RestoreMethod()
