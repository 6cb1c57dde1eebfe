"""The options of a restore that change its checks."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.core.hosts.etcd_tools import Tool

if TYPE_CHECKING:
    from orchestrator.core.model.plan import StrategyName


@dataclass(frozen=True, slots=True)
class Method:
    """The strategy of a restore. ``brings_tool``: etcd's tools on the masters do not matter, because the operator
    brings ``tool`` or nothing is restored. ``takes_over`` is the run that the restore takes over from."""

    strategy: StrategyName = "aided"
    brings_tool: bool = False
    tool: Tool | None = None
    takes_over: str = ""


AIDED = Method()
