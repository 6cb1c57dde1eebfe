"""Who uses this etcd besides the hosts of the inventory, by leases, by connections, and by the snapshot."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.checks.foreign_clients import check_foreign_clients
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.sockets import parse_address
from orchestrator.core.model.finding import Finding, Severity
from tests.support.builders import altered, inventory, masters, snapshot_facts

STRANGER = "10.20.9.9"
SAVED = snapshot_facts().model_copy(update={"api_servers": ("10.20.0.11", STRANGER)})


def using(api_servers: tuple[str, ...] = (), connected: tuple[str, ...] = ()) -> dict[str, HostFacts]:
    views = masters(quorum=True)
    for name, view in views.items():
        assert view.member.live
        live = replace(view.member.live, api_servers=api_servers, clients=connected)
        views[name] = altered(view, live=live)
    return views


def found(views: dict[str, HostFacts], *, saved: bool = False) -> list[Finding]:
    return list(check_foreign_clients(inventory(), SAVED if saved else None, views))


def test_only_hosts_of_the_inventory() -> None:
    ours = ("10.20.0.11", "10.20.0.12", "10.20.0.21", "127.0.0.1", "::1")
    assert found(using(ours, ours), saved=False) == []


def test_an_api_server_that_the_inventory_does_not_name() -> None:
    (finding,) = found(using(("10.20.0.11", STRANGER), (STRANGER,)))
    assert (finding.name, finding.severity, finding.can_override) == ("unknown-api-server", Severity.BLOCK, True)
    assert f"the API server at {STRANGER} uses this etcd" in finding.what


def test_another_client() -> None:
    views = using(("10.20.0.11",), (STRANGER,))
    assert {(it.name, it.severity) for it in found(views)} == {("other-clients", Severity.WARN)}
    assert [it.host for it in found(views)] == list(masters())


def test_what_only_the_snapshot_knows() -> None:
    """Its lease comes back with the snapshot, whatever the live members know."""
    (finding,) = found(masters(), saved=True)
    assert (finding.name, finding.severity) == ("old-api-server", Severity.WARN)
    assert STRANGER in finding.what
    assert found(using(("10.20.0.11",)), saved=True) == [finding]


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("0B00140A", "10.20.0.11"),
        ("0000000000000000FFFF00000B00140A", "10.20.0.11"),
        ("000000FD000000000000000001000000", "fd00::1"),
    ],
)
def test_addresses_as_the_kernel_writes_them(text: str, address: str) -> None:
    assert parse_address(text) == address
