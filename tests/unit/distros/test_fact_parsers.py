"""Parsing of the facts that hosts of every distribution report."""

import pytest

from orchestrator.core.hosts.network import parse_names, parse_own_addresses, parse_routed_addresses
from orchestrator.core.hosts.parse_host import parse_units, parse_versions
from orchestrator.core.hosts.parse_member import parse_trust

TRIE = """Local:
  +-- 0.0.0.0/0 3 0 5
     +-- 10.20.0.0/24 2 0 2
        |-- 10.20.0.0
           /24 link UNICAST
        |-- 10.20.0.11
           /32 host LOCAL
        |-- 10.20.0.255
           /32 link BROADCAST
     |-- 127.0.0.1
        /32 host LOCAL
     |-- 10.20.7.1
        /32 link UNICAST
"""


def test_own_addresses_are_the_local_ones() -> None:
    assert parse_own_addresses(TRIE) == {"10.20.0.11", "127.0.0.1"}
    assert parse_own_addresses("") == frozenset()


IF_INET6 = """00000000000000000000000000000001 01 80 10 80       lo
fe8000000000000000fc00fffe000001 04 40 20 80     eth0
fd000000000000000000000000000002 04 40 00 82     eth0
"""


def test_link_local_ipv6_addresses_are_ignored() -> None:
    assert parse_own_addresses(TRIE, IF_INET6) == {"10.20.0.11", "127.0.0.1", "::1", "fd00::2"}


ROUTES = """Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	0100140A	0003	0	0	0	00000000	0	0	0
docker0	000011AC	00000000	0001	0	0	0	0000FFFF	0	0	0
eth0	0000140A	00000000	0001	0	0	0	00FFFFFF	0	0	0
"""


def test_routed_addresses_are_in_network_of_default_route() -> None:
    own = frozenset(("127.0.0.1", "172.17.0.1", "10.20.0.11", "fd00::2"))
    assert parse_routed_addresses(ROUTES, own) == {"10.20.0.11"}
    assert parse_routed_addresses("", own) == frozenset()


@pytest.mark.parametrize(
    ("output", "state"),
    [
        ("Id=docker.service\nLoadState=loaded\nActiveState=active\n", "active"),
        ("Id=docker.service\nLoadState=loaded\nActiveState=inactive\n", "inactive"),
        ("Id=docker.service\nLoadState=loaded\nActiveState=failed\n", "failed"),
        ("Id=docker.service\nLoadState=not-found\nActiveState=inactive\n", "not-found"),
        ("Id=docker.service\nLoadState=masked\nActiveState=inactive\n", "masked"),
    ],
)
def test_unit_state_is_parsed(output: str, state: str) -> None:
    other = "Id=other.service\nLoadState=loaded\nActiveState=active\nFragmentPath=/x=y\n"
    assert parse_units(f"{other}\n{output}") == {"other.service": "active", "docker.service": state}


def test_empty_or_failed_output_has_no_units() -> None:
    assert parse_units("") == {}
    assert parse_units("Failed to connect to bus: No such file or directory\n") == {}


def test_name_resolves_to_several_addresses() -> None:
    assert parse_names("a 10.0.0.1\nb fd00::1\na 10.0.0.2\nc\n") == {"a": ("10.0.0.1", "10.0.0.2"), "b": ("fd00::1",)}


def test_certificates_shared_files_and_encryption_keys_are_parsed() -> None:
    names = "DNS:etcd0.kublr.local, IP Address:10.20.0.11"
    trust = parse_trust(
        {
            "certificates_shown": f"/pki/peer.crt\tsoon\tNov 28 10:00:00 2026 GMT\t    {names}\n",
            "shared_files": "aa  /pki/ca.crt\nbb  /pki/a key.pub\n",
            "encryption_keys": '  - aescbc:\n    - name: key2\n    - name: "key1"\n  - identity:\n',
        }
    )
    (certificate,) = trust.certificates
    assert (certificate.path, certificate.state, certificate.ends) == (
        "/pki/peer.crt",
        "soon",
        "Nov 28 10:00:00 2026 GMT",
    )
    assert certificate.names == {"etcd0.kublr.local", "10.20.0.11"}
    assert trust.files == {"/pki/ca.crt": "aa", "/pki/a key.pub": "bb"}
    assert trust.encryption_keys == ("aescbc key2", "aescbc key1", "identity")
    assert parse_trust({}).encryption_keys is None
    assert parse_trust({"encryption_keys": ""}).encryption_keys == ()


def test_versions_of_old_and_new_tools_are_parsed() -> None:
    output = "systemd 219\nstat (GNU coreutils) 8.22\nflock from util-linux 2.23.2\n"
    assert parse_versions(output) == {"systemd": (219, 0), "coreutils": (8, 22), "util-linux": (2, 23)}
    assert parse_versions("systemd 252 (252.39-1~deb12u1)\nBusyBox v1.36.1\n") == {"systemd": (252, 0)}
    assert parse_versions("stat (uutils coreutils) 0.12.0\n") == {}
