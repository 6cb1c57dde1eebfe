"""Sample restore plans; the one with three masters is stored as a golden file."""

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.plan import Plan
from tests.support.builders import inventory, masters, plan


def golden_plan(count: int) -> Plan:
    """Return a restore plan for ``count`` masters.

    With 1 master there are no workers. With 3, no member responds and peer names do not resolve. With 5, the cluster
    has a quorum and the operator overrides that check.
    """
    workers = {1: 0, 3: 2, 5: 4}[count]
    volumes = Volumes.PAUSE if count == 3 else Volumes.NONE
    cluster = inventory(count, workers, volumes=volumes, batch="50%")
    facts = masters(count, resolving=count != 3, quorum=count == 5)
    return plan(cluster, facts, overrides=frozenset(("quorum-healthy",)) if count == 5 else frozenset())
