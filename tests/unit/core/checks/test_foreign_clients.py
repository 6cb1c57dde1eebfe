"""Detection of etcd clients outside the inventory, from leases, connections and the snapshot."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.etcd_endpoints import check_foreign_clients
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import parse_address
from orchestrator.core.model.finding import Finding, Severity
from tests.support.builders import altered, inventory, masters, snapshot_facts

FOREIGN_ADDRESS = "10.20.9.9"
SNAPSHOT = snapshot_facts().model_copy(update={"api_servers": ("10.20.0.11", FOREIGN_ADDRESS)})


def with_clients(api_servers: tuple[str, ...] = (), connected: tuple[str, ...] = ()) -> dict[str, HostFacts]:
    facts = masters(quorum=True)
    for name, host_facts in facts.items():
        assert host_facts.member.live
        live = replace(host_facts.member.live, api_servers=api_servers, clients=connected)
        facts[name] = altered(host_facts, live=live)
    return facts


def run_check(facts: dict[str, HostFacts], *, with_snapshot: bool = False) -> list[Finding]:
    return list(check_foreign_clients(inventory(), SNAPSHOT if with_snapshot else None, facts))


def test_inventory_hosts_are_not_foreign() -> None:
    known = ("10.20.0.11", "10.20.0.12", "10.20.0.21", "127.0.0.1", "::1")
    assert run_check(with_clients(known, known), with_snapshot=False) == []


def test_api_server_missing_from_inventory_blocks() -> None:
    (finding,) = run_check(with_clients(("10.20.0.11", FOREIGN_ADDRESS), (FOREIGN_ADDRESS,)))
    assert (finding.name, finding.severity, finding.can_override) == ("unknown-api-server", Severity.BLOCK, True)
    assert f"the API server at {FOREIGN_ADDRESS} uses this etcd" in finding.what


def test_other_client_warns() -> None:
    facts = with_clients(("10.20.0.11",), (FOREIGN_ADDRESS,))
    assert {(finding.name, finding.severity) for finding in run_check(facts)} == {("other-clients", Severity.WARN)}
    assert [finding.host for finding in run_check(facts)] == list(masters())


def test_api_server_known_only_to_the_snapshot_warns() -> None:
    """The restore brings back the API server's lease, even if the live members do not have it."""
    (finding,) = run_check(masters(), with_snapshot=True)
    assert (finding.name, finding.severity) == ("old-api-server", Severity.WARN)
    assert FOREIGN_ADDRESS in finding.what
    assert run_check(with_clients(("10.20.0.11",)), with_snapshot=True) == [finding]


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("0B00140A", "10.20.0.11"),
        ("0000000000000000FFFF00000B00140A", "10.20.0.11"),
        ("000000FD000000000000000001000000", "fd00::1"),
    ],
)
def test_kernel_hex_addresses_are_parsed(text: str, address: str) -> None:
    assert parse_address(text) == address
