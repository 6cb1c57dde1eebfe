"""API servers as clients of etcd: endpoints, prefixes, and objects that are kept elsewhere."""

from __future__ import annotations

import pytest

from orchestrator.core.checks.etcd_endpoints import check_etcd_endpoints
from orchestrator.core.model.finding import Finding
from tests.support.builders import altered, inventory, masters


def found(name: str = "master-1", **api: object) -> tuple[Finding, ...]:
    views = masters()
    views[name] = altered(views[name], **api)
    return tuple(check_etcd_endpoints(inventory(), views))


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
def test_endpoints_of_the_masters(url: str) -> None:
    assert found(etcd_servers=(url,)) == ()


def test_an_endpoint_that_is_no_master() -> None:
    (finding,) = found(etcd_servers=("https://10.20.0.11:2379", "https://10.99.0.1:2379"))
    assert (finding.name, finding.host, finding.can_override) == ("etcd-servers", "master-1", True)
    assert "https://10.99.0.1:2379" in finding.what
    names = {"other.example": ("10.99.0.1",), "alias.example": ("10.20.0.12",)}
    (finding,) = found(etcd_servers=("https://other.example:2379", "https://alias.example:2379"), resolves=names)
    assert "uses https://other.example:2379, which" in finding.what


def test_two_prefixes_are_two_clusters() -> None:
    (finding,) = found(etcd_prefix="/other")
    assert (finding.name, finding.can_override) == ("etcd-prefix", False)
    assert "master-1 /other, master-2 /registry" in finding.what
    assert found(etcd_prefix="/other", is_installed=False) == ()


def test_objects_in_another_etcd_are_named() -> None:
    (finding,) = found(etcd_overrides=("/events#https://10.20.0.11:2383",))
    assert finding.name == "etcd-overrides"
    assert "/events#https://10.20.0.11:2383" in finding.what
