"""A rebuild drops the guesses about empty machines, but its findings need their kubectl."""

import asyncio
from copy import replace
from unittest.mock import Mock

from orchestrator.app.rebuild.preparation import _observe
from tests.support import builders


def test_rebuild_keeps_only_the_observed_kubectl():
    declared = builders.inventory()
    cluster = Mock(inventory=declared)

    async def observe(_hosts):
        hosts = tuple(replace(host, node="guess", kubectl="/usr/bin/kubectl") for host in declared.hosts)
        cluster.inventory = replace(declared, hosts=hosts)
        return Mock()

    cluster.observe = observe
    asyncio.run(_observe(cluster))

    assert cluster.inventory.masters[0] == replace(declared.masters[0], kubectl="/usr/bin/kubectl")
