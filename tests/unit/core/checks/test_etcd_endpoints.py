"""Checks of the API servers' etcd settings: endpoints, prefixes and per-resource overrides."""

import pytest

from orchestrator.core.checks.etcd_endpoints import check_etcd_endpoints
from orchestrator.core.model.finding import Finding
from tests.support.builders import altered, inventory, masters


def run_check(name: str = "master-1", **api: object) -> tuple[Finding, ...]:
    facts = masters()
    facts[name] = altered(facts[name], **api)
    return tuple(check_etcd_endpoints(inventory(), facts))


@pytest.mark.parametrize(
    "url",
    [
        "https://127.0.0.1:2379",
        "https://localhost:2379",
        "https://10.20.0.12:2379",
        "https://etcd1.kublr.local:2379",
        "https://master-3:2379",
        "https://unresolved.example:2379",
        "unix:///run/etcd.sock",
    ],
)
def test_endpoints_on_masters_are_accepted(url: str) -> None:
    assert run_check(etcd_servers=(url,)) == ()


def test_endpoint_outside_the_masters_is_reported() -> None:
    (finding,) = run_check(etcd_servers=("https://10.20.0.11:2379", "https://10.99.0.1:2379"))
    assert (finding.name, finding.host, finding.can_override) == ("etcd-servers", "master-1", True)
    assert "https://10.99.0.1:2379" in finding.what
    names = {"other.example": ("10.99.0.1",), "alias.example": ("10.20.0.12",)}
    (finding,) = run_check(etcd_servers=("https://other.example:2379", "https://alias.example:2379"), resolves=names)
    assert "uses https://other.example:2379, which" in finding.what


def test_different_prefixes_block() -> None:
    (finding,) = run_check(etcd_prefix="/other")
    assert (finding.name, finding.can_override) == ("etcd-prefix", False)
    assert "master-1 /other, master-2 /registry" in finding.what
    assert run_check(etcd_prefix="/other", is_installed=False) == ()


def test_resources_in_another_etcd_are_reported() -> None:
    (finding,) = run_check(etcd_overrides=("/events#https://10.20.0.11:2383",))
    assert finding.name == "etcd-overrides"
    assert "/events#https://10.20.0.11:2383" in finding.what
