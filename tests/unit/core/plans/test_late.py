"""The first phase in which a quorum may continue without a late master."""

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

LOCAL_ETCD = "https://127.0.0.1:2379"
BUMP = Bump(amount=1000, revision=builders.REVISION + 1000, hash_kv=1)
TOOLS = (RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21"),)


def masters(*first_etcd_servers: str, count: int = 3, quorum: bool = True) -> dict[str, HostFacts]:
    """Return masters whose API servers use the local member, except that master-1 uses ``first_etcd_servers``."""
    return {
        name: builders.altered(
            builders.self_contained(facts),
            etcd_servers=first_etcd_servers if name == "master-1" else (LOCAL_ETCD,),
            tools=TOOLS,
        )
        for name, facts in builders.masters(count, quorum=quorum).items()
    }


def first_phase_by_quorum(
    facts_by_host: Mapping[str, HostFacts], inventory: Inventory | None = None, bump: Bump | None = BUMP
) -> Phase:
    phases = builders.plan(inventory, facts_by_host, strategy="manual", bump=bump).phases
    return next(phase for phase in phases if phase.by_quorum)


@pytest.mark.parametrize(
    "url", [LOCAL_ETCD, "https://localhost:2379", "https://10.20.0.11:2379", "https://etcd0.kublr.local:2379"]
)
@pytest.mark.parametrize("quorum", [True, False])
def test_self_contained_masters_may_be_late_from_stop_phase(url: str, quorum: bool) -> None:
    assert first_phase_by_quorum(masters(url, quorum=quorum)).name == "stop"


@pytest.mark.parametrize(
    "urls",
    [(LOCAL_ETCD, "https://10.20.0.12:2379"), ("https://127.0.0.1:23790",), ("https://unknown.example:2379",), ()],
    ids=["another member", "proxy", "unresolvable name", "unknown"],
)
def test_api_server_that_may_reach_other_members_must_stop_first(urls: tuple[str, ...]) -> None:
    assert first_phase_by_quorum(masters(*urls)).name == "start"


@pytest.mark.parametrize("url", ["https://10.20.0.100:6443", "https://127.0.0.1:8443", "https://[:x", ""])
def test_controllers_that_may_reach_other_api_servers_must_stop_first(url: str) -> None:
    facts_by_host = masters(LOCAL_ETCD)
    assert (
        first_phase_by_quorum(
            facts_by_host | {"master-2": builders.self_contained(facts_by_host["master-2"], api_server=url)}
        ).name
        == "start"
    )


@pytest.mark.parametrize(("url", "phase"), [("https://10.20.0.12:6443", "stop"), ("https://localhost:6443", "start")])
def test_api_port_at_another_address_may_be_a_load_balancer(url: str, phase: str) -> None:
    facts_by_host = masters(LOCAL_ETCD)
    facts = builders.self_contained(facts_by_host["master-2"], api_server=url)
    assert (
        first_phase_by_quorum(facts_by_host | {"master-2": builders.altered(facts, address="10.20.0.12")}).name == phase
    )


@pytest.mark.parametrize(("url", "phase"), [("https://10.20.0.11:2379", "stop"), (LOCAL_ETCD, "start")])
def test_etcd_port_at_another_address_may_be_a_gateway(url: str, phase: str) -> None:
    facts_by_host = masters(url)
    bound = replace(builders.etcd_of(facts_by_host["master-1"]), client_address="10.20.0.11")
    assert (
        first_phase_by_quorum(
            facts_by_host | {"master-1": builders.altered(facts_by_host["master-1"], config=bound)}
        ).name
        == phase
    )


def test_all_api_servers_must_stop_without_revision_bump() -> None:
    assert first_phase_by_quorum(masters(LOCAL_ETCD), bump=None).name == "start"


def test_single_member_cluster_must_stop_first() -> None:
    facts_by_host = masters(LOCAL_ETCD)
    facts = facts_by_host["master-3"]
    assert facts.member.live
    alone = replace(facts.member.live, members={"etcd2": (builders.etcd_of(facts).peer_url,)})
    assert first_phase_by_quorum(facts_by_host | {"master-3": builders.altered(facts, live=alone)}).name == "start"


def test_late_master_must_stop_if_it_forms_quorum_with_left_out_masters() -> None:
    inventory = builders.inventory(5, 1).leave_out(("master-4", "master-5"))
    facts_by_host = {
        name: facts for name, facts in masters(LOCAL_ETCD, count=5, quorum=False).items() if name < "master-4"
    }
    assert first_phase_by_quorum(facts_by_host, inventory).name == "start"


def test_all_masters_must_stop_before_volumes_are_restored() -> None:
    assert first_phase_by_quorum(masters(LOCAL_ETCD), builders.inventory(3, 1, volumes=Volumes.PAUSE)).name == "start"


def test_plan_warns_that_late_api_server_may_serve_old_data() -> None:
    assert "load balancer" not in first_phase_by_quorum(masters(LOCAL_ETCD)).note
    note = first_phase_by_quorum(masters(LOCAL_ETCD), with_late_master(builders.inventory())).note
    assert "take it out of your load balancer: its API server may still serve stale data" in note


@pytest.mark.parametrize(("is_mounted", "old_data"), [(True, "none"), (False, "")])
def test_late_master_counts_as_empty_only_if_its_disk_is_mounted(is_mounted: bool, old_data: str) -> None:
    facts_by_host, cluster = masters(LOCAL_ETCD, quorum=False), builders.inventory()
    plan = builders.plan(cluster, facts_by_host, strategy="manual", bump=BUMP)
    facts_by_host["master-3"] = builders.altered(facts_by_host["master-3"], members_on_disk=())
    late = build_masters(cluster, facts_by_host, builders.RUN)[-1]
    records = {
        name: [ActionRecord(late_marker(late.name), 1, ActionState.ENDED, 0)] for name in ("master-1", "master-2")
    }
    leftovers = {late.name: RunLeftovers(paths=((late.staged_path, 1),) if is_mounted else ())}
    target = UndoTarget(
        plan, cluster, facts_by_host, KUBLR, "20261122t040000z-aaaa", builders.LAPTOP, records, leftovers
    )
    assert target.old_data_state(late) == old_data
