"""Peer addresses, missing hosts file entries, and patterns for listening sockets."""

from dataclasses import replace

import pytest

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.hostsfile import can_remove_hosts_block, hosts_file_block, missing_names, peer_names
from orchestrator.core.hosts.network import is_address, peer_address, peer_addresses, socket_pattern, url_host, url_port
from orchestrator.core.inventory.inventory import Host
from tests.support.builders import altered, inventory, masters

# --- URLs and addresses ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("url", "name", "port"),
    [
        ("https://etcd0.kublr.local:2380", "etcd0.kublr.local", 2380),
        ("https://10.20.0.11:2380", "10.20.0.11", 2380),
        ("https://[fd00::11]:2380", "fd00::11", 2380),
        ("https://etcd0", "etcd0", 443),
        ("http://etcd0/", "etcd0", 80),
    ],
)
def test_url_host_and_port(url: str, name: str, port: int) -> None:
    assert (url_host(url), url_port(url)) == (name, port)


@pytest.mark.parametrize(
    ("text", "address"), [("10.20.0.11", True), ("fd00::11", True), ("10.20.0", False), ("etcd0", False), ("", False)]
)
def test_is_address_accepts_only_ip_addresses(text: str, address: bool) -> None:
    assert is_address(text) is address


def host(address: str) -> Host:
    return inventory().masters[0].model_copy(update={"address": address})


@pytest.mark.parametrize(
    ("address", "own", "reached_at"),
    [
        ("10.20.0.11", {"127.0.0.1", "10.20.0.11", "10.9.9.9"}, "10.20.0.11"),
        ("203.0.113.7", {"127.0.0.1", "10.20.0.11"}, "10.20.0.11"),  # behind NAT
        ("master-1.example", {"127.0.0.1", "10.20.0.11"}, "10.20.0.11"),
        ("10.20.0.11", set(), "10.20.0.11"),  # own addresses unknown: use the inventory's
        ("master-1.example", {"127.0.0.1"}, "master-1.example"),
    ],
)
def test_peer_address_prefers_an_address_of_the_host(address: str, own: set[str], reached_at: str) -> None:
    facts = altered(HostFacts("master-1"), own_addresses=frozenset(own))
    assert peer_address(host(address), facts) == reached_at


def etcd1_facts(own: set[str], routed: set[str] = frozenset(), **changes: object) -> HostFacts:  # type: ignore[assignment]
    """Return a master that the laptop reaches at an address that is not one of the master's own."""
    machine = {"own_addresses": frozenset({"127.0.0.1"} | own), "routed_addresses": frozenset(routed)}
    return altered(masters(resolving=False)["master-2"], **machine, **changes)


OWN_ADDRESSES = {"10.244.0.1", "172.17.0.1", "172.31.5.4", "172.31.5.9"}
"""A pod network's bridge, Docker's bridge, the NIC, and a load balancer's virtual address on that NIC."""


def test_container_bridges_are_not_peer_addresses() -> None:
    outside = host("203.0.113.7")
    nic_addresses = {"172.31.5.4", "172.31.5.9"}
    assert peer_addresses(outside, etcd1_facts(OWN_ADDRESSES, nic_addresses)) == ("172.31.5.4", "172.31.5.9")
    resolved = {"etcd1.kublr.local": ("172.31.5.9",)}
    assert peer_addresses(outside, etcd1_facts(OWN_ADDRESSES, nic_addresses, resolves=resolved)) == ("172.31.5.9",)
    facts = etcd1_facts(OWN_ADDRESSES, nic_addresses)
    assert facts.member.config is not None
    listening = altered(facts, config=replace(facts.member.config, address="172.31.5.4"))
    assert peer_addresses(outside, listening) == ("172.31.5.4",)


def test_own_name_may_be_a_loopback_address_on_the_host_itself() -> None:
    """Debian's installer writes `127.0.1.1 HOSTNAME` into the hosts file."""
    names = dict.fromkeys(NAMES, ("127.0.1.1",))
    facts = altered(masters()["master-1"], resolves=names)
    assert missing_names(facts, NAMES) == {name: address for name, address in NAMES.items() if "etcd0" not in name}


# --- The hosts file -------------------------------------------------------------------------------------

NAMES = {f"etcd{index}.kublr.local": f"10.20.0.{11 + index}" for index in range(3)}
BY_NAME = {host.name: host for host in inventory().masters}


def test_peer_names_map_to_master_addresses() -> None:
    assert peer_names(BY_NAME, masters()) == NAMES


def test_peer_url_with_ip_address_needs_no_name() -> None:
    all_facts = masters()
    etcd = all_facts["master-1"].member.config
    assert etcd is not None
    all_facts["master-1"] = altered(all_facts["master-1"], config=replace(etcd, peer_url="https://10.20.0.11:2380"))
    assert set(peer_names(BY_NAME, all_facts)) == {"etcd1.kublr.local", "etcd2.kublr.local"}


def test_unresolved_and_misresolved_names_are_missing() -> None:
    all_facts = masters()
    assert missing_names(all_facts["master-1"], NAMES) == {}
    assert missing_names(masters(resolving=False)["master-1"], NAMES) == NAMES
    elsewhere = all_facts["master-1"].machine.resolves | {"etcd2.kublr.local": ("10.99.0.1",)}
    assert missing_names(altered(all_facts["master-1"], resolves=elsewhere), NAMES) == {
        "etcd2.kublr.local": "10.20.0.13"
    }


def test_hosts_file_block_is_sorted() -> None:
    assert hosts_file_block({"b": "10.0.0.2", "a": "10.0.0.1"}) == "10.0.0.1\ta\n10.0.0.2\tb"


def test_hosts_block_is_removable_only_if_peers_resolve_without_it() -> None:
    down, quorum = masters()["master-1"], masters(quorum=True)["master-1"]
    assert not can_remove_hosts_block(down, NAMES)
    assert can_remove_hosts_block(quorum, NAMES)  # the peers were reached without the block
    assert down.member.config is not None
    with_aliases = altered(down, config=replace(down.member.config, aliases=dict.fromkeys(NAMES, "10.20.0.11")))
    assert can_remove_hosts_block(with_aliases, NAMES)  # the pod has its own host aliases
    assert not can_remove_hosts_block(with_aliases, NAMES | {"etcd9.kublr.local": "10.20.0.19"})
    assert not can_remove_hosts_block(altered(down, config=None), {})


def test_socket_pattern_uses_kernel_notation() -> None:
    # Documentation/networking/proc_net_tcp.rst: 127.0.0.1 is 0100007F; ports are not swapped.
    assert "0100007F:0016" in socket_pattern(frozenset(("127.0.0.1",)), (22,)).split("|")
    assert "00000000000000000000000001000000:0016" in socket_pattern(frozenset(("::1",)), (22,)).split("|")
    assert "0000000000000000FFFF00000100007F:0016" in socket_pattern(frozenset(("127.0.0.1",)), (22,)).split("|")


def test_socket_pattern_has_no_duplicates() -> None:
    pattern = socket_pattern(frozenset(("127.0.0.1",)), (2379, 2380, 2379)).split("|")
    assert len(pattern) == len(set(pattern)) == 8  # the address and the wildcard, as IPv4 and IPv6, on two ports
