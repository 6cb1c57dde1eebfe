"""A confirmed restore reads the WALs for its hint only while that costs no outage."""

from unittest.mock import AsyncMock

import pytest

from orchestrator.app.restore import advice
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES


@pytest.mark.parametrize(("has_quorum", "expected"), [(True, ["wal", "stop", "api"]), (False, ["stop", "api", "wal"])])
def test_without_a_quorum_the_hint_comes_after_the_outage(has_quorum, expected):
    async def story(site):
        order = []

        async def list_wals(world, host, call):
            order.append("wal")
            return 0

        await site.back_up()
        if not has_quorum:
            site.destroy_etcd()
        site.patch.setitem(PROBES, "observe/wal.sh", list_wals)
        site.patch.setattr(advice, "describe_at_end", AsyncMock(return_value="the hint"))
        site.events = {"stop": lambda: order.append("stop"), "api": lambda: order.append("api")}
        site.confirm = site.world.inventory.cluster

        await site.restore()

        assert order == expected
        assert "the hint" in site.notes

    simulate(story)
