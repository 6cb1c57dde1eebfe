"""Check that a master can start on some data. Every run that starts a member checks this first."""

from collections.abc import Iterator

from orchestrator.core.checks.encryption import check_encryption_keys
from orchestrator.core.checks.etcd import check_etcd_version, check_quota
from orchestrator.core.checks.settings import check_kubernetes_version
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked
from orchestrator.core.settings.value import API_SERVER, host_settings


def check_can_start(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Check the host's etcd and API server, if it has them. ``facts`` has the settings with which they would start."""
    if facts.member.config:
        yield from check_etcd_version(facts, data)
        yield from check_quota(facts, data)
    if facts.api.is_installed:
        yield from check_encryption_keys(facts, data)
        yield from _check_api_version(facts, data)


def _check_api_version(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    if data.is_snapshot:
        return  # `check_snapshot_version` knows the version of each master in it
    if not data.kubernetes_version:
        what = f"whether its API server can serve {data.name}, whose version of Kubernetes is unknown"
        yield unchecked(Check.KUBERNETES_VERSION, facts.host, what, "make sure that no newer Kubernetes wrote it")
    elif server := api_server_version(facts):
        # The database's former revisions and free pages still show an upgrade that was reverted.
        remedy = f"install Kubernetes {data.kubernetes_version} first, unless {server} was the last to serve that data"
        yield from check_kubernetes_version(facts.host, data.kubernetes_version, server, remedy)
    else:
        what = f"whether its API server can serve {data.name}: its version is unknown"
        yield unchecked(Check.KUBERNETES_VERSION, facts.host, what, f"compare it with {data.kubernetes_version}")


def api_server_version(facts: HostFacts) -> str:
    return host_settings(facts).component(API_SERVER).version or facts.api.version
