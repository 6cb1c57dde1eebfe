"""The plan behind the golden file."""

from __future__ import annotations

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.plan import Plan
from tests.support.builders import inventory, masters, plan


def golden_plan(count: int) -> Plan:
    """1: no workers. 3: nothing answers, names do not resolve. 5: a quorum answers, and the operator overrides it."""
    workers = {1: 0, 3: 2, 5: 4}[count]
    volumes = Volumes.PAUSE if count == 3 else Volumes.NONE
    cluster = inventory(count, workers, volumes=volumes, batch="50%")
    views = masters(count, resolving=count != 3, quorum=count == 5)
    return plan(cluster, views, overrides=frozenset(("quorum-healthy",)) if count == 5 else frozenset())
