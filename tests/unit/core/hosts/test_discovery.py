"""The hosts of a cluster, as one master knows them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.hosts.discovery import (
    DiscoveredHosts,
    discover_hosts,
    known_members,
    nodes_query,
    read_nodes,
    unstarted_member_notes,
)
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.nodes import Node
from tests.support.builders import altered, masters
from tests.unit.distros.recordings import recorded

VIEW = masters(quorum=True)["master-1"]
MASTERS = tuple(Node(f"cp-{last}", "True", f"10.20.0.1{last}", is_control_plane=True) for last in (1, 2, 3))
WORKER = Node("node-1", "True", "10.20.0.21")


def found(*nodes: Node, view: object = VIEW) -> DiscoveredHosts:
    assert isinstance(view, type(VIEW))
    return discover_hosts(view, "203.0.113.7", known_members(view), nodes)


def test_masters_have_the_names_of_their_nodes_and_the_first_one_the_typed_address() -> None:
    hosts = found(*MASTERS, WORKER)
    assert hosts.masters == (
        DraftHost("cp-1", "203.0.113.7"),
        DraftHost("cp-2", "10.20.0.12"),
        DraftHost("cp-3", "10.20.0.13"),
    )
    assert (hosts.workers, hosts.api_servers) == ((DraftHost("node-1", "10.20.0.21"),), ())


def test_masters_without_nodes_have_the_names_of_their_members() -> None:
    hosts = found(WORKER)
    assert [host.name for host in hosts.masters] == ["etcd0", "etcd1", "etcd2"]
    assert hosts.workers == (DraftHost("node-1", "10.20.0.21"),)


def test_api_servers_on_hosts_of_their_own() -> None:
    assert VIEW.member.live is not None
    apart = Node("api-a", "True", "10.20.0.31", is_control_plane=True)
    leases = ("10.20.0.11", "10.20.0.12", "10.20.0.31", "10.20.0.32")
    hosts = found(*MASTERS, apart, view=altered(VIEW, live=replace(VIEW.member.live, api_servers=leases)))
    assert hosts.api_servers == (DraftHost("api-a", "10.20.0.31"), DraftHost("api-1", "10.20.0.32"))


def test_a_master_that_is_down_tells_the_members_of_its_configuration() -> None:
    down = masters()["master-1"]
    assert known_members(down) == {f"etcd{index}": (f"https://etcd{index}.kublr.local:2380",) for index in range(3)}


def test_a_failed_look_at_nodes_says_why() -> None:
    with pytest.raises(ResponseError, match="cut"):
        read_nodes(Output(None, failure=Failure.UNREACHABLE, detail="the line was cut"))
    page = b'HTTP/1.1 200 OK\r\n\r\n{"header":{"revision":"9"},"count":"70","kvs":[{"key":"L3gvbm9kZS0x","value":""}]}'
    assert read_nodes(Output(0, page)) == ((), "node-1")
    with pytest.raises(ResponseError, match="the same page again"):
        read_nodes(Output(0, page), "node-1")
    assert nodes_query(VIEW).values["first"] != nodes_query(VIEW, "node-1").values["first"]


def test_members_that_never_started_are_told_and_are_no_masters() -> None:
    urls = ("https://10.20.0.98:2380", "https://10.20.0.99:2380")
    facts = recorded("master")
    head, body = facts["peer_members"].split("[", 1)
    added = "".join(f'{{"id":{number},"peerURLs":["{url}"]}},' for number, url in enumerate(urls, 1))
    live = parse_live_member(facts | {"peer_members": f"{head}[{added}{body}"})
    assert live is not None
    assert len(live.members) == 5
    assert [host.name for host in found(view=altered(VIEW, live=live)).masters] == ["etcd0", "etcd1", "etcd2"]
    assert all(url in told for url, told in zip(urls, unstarted_member_notes(live.members), strict=True))
