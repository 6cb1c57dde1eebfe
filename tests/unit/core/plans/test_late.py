"""From which phase on a quorum may go on without a late master."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Phase
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.core.runs.late import late_marker
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from tests.sim.random_scenarios import with_late_master
from tests.support import builders

OWN = "https://127.0.0.1:2379"
BUMP = Bump(amount=1000, revision=builders.REVISION + 1000, hash_kv=1)
TOOLS = (RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21"),)


def masters(*first_uses: str, count: int = 3, quorum: bool = True) -> dict[str, HostFacts]:
    """Masters whose API servers use their own members; that of the first one uses these."""
    return {
        name: builders.altered(
            builders.self_contained(view), etcd_servers=first_uses if name == "master-1" else (OWN,), tools=TOOLS
        )
        for name, view in builders.masters(count, quorum=quorum).items()
    }


def first(views: Mapping[str, HostFacts], inventory: Inventory | None = None, bump: Bump | None = BUMP) -> Phase:
    phases = builders.plan(inventory, views, strategy="manual", bump=bump).phases
    return next(phase for phase in phases if phase.by_quorum)


@pytest.mark.parametrize(
    "url", [OWN, "https://localhost:2379", "https://10.20.0.11:2379", "https://etcd0.kublr.local:2379"]
)
@pytest.mark.parametrize("quorum", [True, False])
def test_self_contained_masters_may_be_late_from_the_stop(url: str, quorum: bool) -> None:
    assert first(masters(url, quorum=quorum)).name == "stop"


@pytest.mark.parametrize(
    "urls",
    [(OWN, "https://10.20.0.12:2379"), ("https://127.0.0.1:23790",), ("https://unknown.example:2379",), ()],
    ids=["another member", "a proxy", "a name that does not resolve", "unknown"],
)
def test_an_api_server_that_may_reach_other_members_must_end_first(urls: tuple[str, ...]) -> None:
    assert first(masters(*urls)).name == "start"


@pytest.mark.parametrize("url", ["https://10.20.0.100:6443", "https://127.0.0.1:8443", "https://[:x", ""])
def test_controllers_that_may_reach_other_api_servers_must_end_first(url: str) -> None:
    views = masters(OWN)
    assert first(views | {"master-2": builders.self_contained(views["master-2"], api_server=url)}).name == "start"


@pytest.mark.parametrize(("url", "phase"), [("https://10.20.0.12:6443", "stop"), ("https://localhost:6443", "start")])
def test_a_balancer_may_have_the_port_of_the_api_server_at_another_address(url: str, phase: str) -> None:
    views = masters(OWN)
    view = builders.self_contained(views["master-2"], api_server=url)
    assert first(views | {"master-2": builders.altered(view, address="10.20.0.12")}).name == phase


@pytest.mark.parametrize(("url", "phase"), [("https://10.20.0.11:2379", "stop"), (OWN, "start")])
def test_a_gateway_may_have_the_port_of_the_member_at_another_address(url: str, phase: str) -> None:
    views = masters(url)
    bound = replace(builders.etcd_of(views["master-1"]), client_address="10.20.0.11")
    assert first(views | {"master-1": builders.altered(views["master-1"], config=bound)}).name == phase


def test_without_a_bump_no_old_api_server_may_live_on() -> None:
    assert first(masters(OWN), bump=None).name == "start"


def test_a_member_that_is_a_quorum_by_itself_must_end_first() -> None:
    views = masters(OWN)
    view = views["master-3"]
    assert view.member.live
    alone = replace(view.member.live, members={"etcd2": (builders.etcd_of(view).peer_url,)})
    assert first(views | {"master-3": builders.altered(view, live=alone)}).name == "start"


def test_a_late_master_may_be_an_old_quorum_with_those_that_are_left_out() -> None:
    inventory = builders.inventory(5, 1).leave_out(("master-4", "master-5"))
    views = {name: view for name, view in masters(OWN, count=5, quorum=False).items() if name < "master-4"}
    assert first(views, inventory).name == "start"


def test_all_are_down_while_volumes_are_put_back() -> None:
    assert first(masters(OWN), builders.inventory(3, 1, volumes=Volumes.PAUSE)).name == "start"


def test_the_plan_says_what_an_old_api_server_may_show() -> None:
    assert "load balancer" not in first(masters(OWN)).note
    note = first(masters(OWN), with_late_master(builders.inventory())).note
    assert "take it out of your load balancer: an old API server there may still show the old data" in note


@pytest.mark.parametrize(("is_mounted", "old_data"), [(True, "none"), (False, "")])
def test_a_late_master_had_no_data_only_if_its_disk_is_mounted(is_mounted: bool, old_data: str) -> None:
    views, cluster = masters(OWN, quorum=False), builders.inventory()
    plan = builders.plan(cluster, views, strategy="manual", bump=BUMP)
    views["master-3"] = builders.altered(views["master-3"], members_on_disk=())
    late = build_masters(cluster, views, builders.RUN)[-1]
    records = {
        name: [ActionRecord(late_marker(late.name), 1, ActionState.ENDED, 0)] for name in ("master-1", "master-2")
    }
    left = {late.name: RunLeftovers(paths=((late.staged_path, 1),) if is_mounted else ())}
    undone = UndoTarget(plan, cluster, views, KUBLR, "20261122t040000z-aaaa", builders.LAPTOP, records, left)
    assert undone.old_data_state(late) == old_data
