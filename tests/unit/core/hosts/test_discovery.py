"""Discovery of a cluster's hosts from one master."""

from dataclasses import replace

import pytest

from orchestrator.core.hosts.discovery import (
    DiscoveredHosts,
    discover_hosts,
    known_members,
    nodes_query,
    read_nodes,
    recorded_members,
    unstarted_member_notes,
)
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.nodes import Node
from tests.support.builders import PODS, altered, masters, snapshot_facts
from tests.unit.distros.recordings import recorded

FACTS = masters(quorum=True)["master-1"]
MASTERS = tuple(Node(f"cp-{index}", "True", f"10.20.0.1{index}", is_control_plane=True) for index in (1, 2, 3))
WORKER = Node("node-1", "True", "10.20.0.21")


def discover(*nodes: Node, facts: object = FACTS) -> DiscoveredHosts:
    assert isinstance(facts, type(FACTS))
    return discover_hosts(facts, "203.0.113.7", known_members(facts), nodes)


def test_masters_get_node_names_and_first_keeps_the_given_address() -> None:
    hosts = discover(*MASTERS, WORKER)
    assert hosts.masters == (
        DraftHost("cp-1", "203.0.113.7"),
        DraftHost("cp-2", "10.20.0.12"),
        DraftHost("cp-3", "10.20.0.13"),
    )
    assert (hosts.workers, hosts.api_servers) == ((DraftHost("node-1", "10.20.0.21"),), ())


def test_masters_without_nodes_get_member_names() -> None:
    hosts = discover(WORKER)
    assert [host.name for host in hosts.masters] == ["etcd0", "etcd1", "etcd2"]
    assert hosts.workers == (DraftHost("node-1", "10.20.0.21"),)


def test_separate_api_server_hosts_are_discovered() -> None:
    assert FACTS.member.live is not None
    api_node = Node("api-a", "True", "10.20.0.31", is_control_plane=True)
    leases = ("10.20.0.11", "10.20.0.12", "10.20.0.31", "10.20.0.32")
    hosts = discover(*MASTERS, api_node, facts=altered(FACTS, live=replace(FACTS.member.live, api_servers=leases)))
    assert hosts.api_servers == (DraftHost("api-a", "10.20.0.31"), DraftHost("api-1", "10.20.0.32"))


def test_members_come_from_configuration_if_etcd_is_down() -> None:
    down = masters()["master-1"]
    assert known_members(down) == {f"etcd{index}": (f"https://etcd{index}.kublr.local:2380",) for index in range(3)}


def test_node_query_pages_and_reports_failures() -> None:
    with pytest.raises(ResponseError, match="cut"):
        read_nodes(Output(None, failure=Failure.UNREACHABLE, detail="the connection was cut"))
    page = b'HTTP/1.1 200 OK\r\n\r\n{"header":{"revision":"9"},"count":"70","kvs":[{"key":"L3gvbm9kZS0x","value":""}]}'
    assert read_nodes(Output(0, page)) == ((), "node-1")
    with pytest.raises(ResponseError, match="the same page again"):
        read_nodes(Output(0, page), "node-1")
    assert nodes_query(FACTS).values["first"] != nodes_query(FACTS, "node-1").values["first"]


def test_unstarted_members_are_reported_and_are_not_masters() -> None:
    urls = ("https://10.20.0.98:2380", "https://10.20.0.99:2380")
    raw_facts = recorded("master")
    head, body = raw_facts["peer_members"].split("[", 1)
    added = "".join(f'{{"id":{number},"peerURLs":["{url}"]}},' for number, url in enumerate(urls, 1))
    live = parse_live_member(raw_facts | {"peer_members": f"{head}[{added}{body}"})
    assert live is not None
    assert len(live.members) == 5
    assert [host.name for host in discover(facts=altered(FACTS, live=live)).masters] == ["etcd0", "etcd1", "etcd2"]
    assert all(url in note for url, note in zip(urls, unstarted_member_notes(live.members), strict=True))


@pytest.mark.parametrize(("version", "learners", "found"), [("3.5.0", 0, 3), ("3.5.0", 1, 2), ("3.6.0", 0, 0)])
def test_voters_whose_names_etcd_has_not_stored_are_masters(version, learners, found):
    nameless = tuple(member.model_copy(update={"name": ""}) for member in snapshot_facts().members)
    snapshot = snapshot_facts().model_copy(update={"members": nameless, "cluster_version": version})
    members = recorded_members(snapshot, [member.id for member in nameless[3 - learners :]])
    assert discover_hosts(FACTS, "203.0.113.7", members, MASTERS).masters == discover(*MASTERS).masters[:found]
    assert len(unstarted_member_notes(members)) == 3 - found


def test_stacked_master_that_was_restored_alone_keeps_its_fellow_masters() -> None:
    assert FACTS.member.live is not None
    live = replace(FACTS.member.live, members={"etcd0": ("http://localhost:2380",)})
    hosts = discover(*MASTERS, facts=altered(FACTS, live=live, pods=PODS))
    assert [host.name for host in hosts.masters] == ["cp-1", "cp-2", "cp-3"]


@pytest.mark.parametrize(("count", "restored"), [(1, 1), (3, 1), (3, 2)])
def test_a_member_that_was_restored_at_localhost_is_on_the_remaining_master(count, restored):
    members = {f"etcd{number - 1}": (f"https://10.20.0.1{number}:2380",) for number in range(1, count + 1)}
    del members[f"etcd{restored - 1}"]
    members["default"] = ("http://localhost:2380",)

    hosts = discover_hosts(FACTS, "203.0.113.7", members, MASTERS[:count])

    assert hosts.masters == discover(*MASTERS).masters[:count]


@pytest.mark.parametrize("is_empty", [False, True])
def test_member_at_localhost_is_on_the_queried_host_unless_that_is_empty(is_empty):
    node = replace(MASTERS[0], name=FACTS.machine.hostname or "cp-1", is_control_plane=False)
    facts = replace(FACTS, machine=replace(FACTS.machine, hostname=node.name))

    hosts = discover_hosts(facts, "203.0.113.7", {"shop": ("http://localhost:2380",)}, [node], is_empty=is_empty)

    assert (hosts.masters == (DraftHost(node.name, "203.0.113.7"),)) is not is_empty
    assert bool(hosts.workers) is is_empty


@pytest.mark.parametrize(("named", "is_configured"), [((), True), ((), False), (("etcd0", "etcd1"), True)])
def test_restored_members_that_have_not_reached_a_quorum_are_masters(named, is_configured):
    members = {name if name in named else urls[0]: urls for name, urls in FACTS.member.live.members.items()}
    config = FACTS.member.config
    if not is_configured:
        config = replace(config, initial_cluster={})
    facts = altered(FACTS, live=replace(FACTS.member.live, members=members), config=config)

    assert discover(*MASTERS, facts=facts) == discover(*MASTERS)
