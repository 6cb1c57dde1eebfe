"""Check that a joining master can run on the data that it gets from its peers, and that its settings match."""

from collections.abc import Iterator, Sequence

from orchestrator.core.checks.start import check_can_start
from orchestrator.core.hosts.etcd_config import NO_QUOTA_BYTES
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.settings.peers import compare_peers, describe_between
from orchestrator.core.settings.snapshot import sorted_versions
from orchestrator.core.settings.value import API_SERVER, host_settings
from orchestrator.etcd.versions import minor_version
from orchestrator.kubernetes.fields import IDENTITY


def check_can_join(facts: HostFacts, peers: Sequence[HostFacts]) -> Iterator[Finding]:
    """``facts`` has the settings with which the master would start, and ``peers`` are the masters with a quorum."""
    if not peers:
        return  # `quorum-missing` reports that
    yield from check_can_start(facts, _served_data(peers))
    yield from _check_peer_quota(facts, peers)


def _served_data(peers: Sequence[HostFacts]) -> StoredData:
    """In the middle of an upgrade, the oldest versions count: they still serve this data."""
    etcd_versions = (minor_version(peer.member.version) for peer in peers)
    api_versions = sorted_versions(host_settings(peer).component(API_SERVER).version for peer in peers)
    return StoredData(
        "the cluster data",
        etcd_version=min(filter(None, etcd_versions), default=None),
        size_bytes=max(peer.volume.database_bytes for peer in peers) or None,
        stored_with=_possible_keys(peers),
        kubernetes_version=next(iter(api_versions), None),
    )


def _possible_keys(peers: Sequence[HostFacts]) -> dict[str, tuple[str, ...]] | None:
    """Return every key that the peers have for each resource. They keep writing, so any key may come into use."""
    keys: dict[str, set[str]] = {}
    for peer in peers:
        rules = peer.member.trust.encryption
        if rules is None and peer.api.encryption:
            return None
        for rule in rules or ():
            for resource in rule.resources:
                keys.setdefault(resource, set()).update(rule.keys)
    return {resource: tuple(sorted(names)) for resource, names in keys.items()} or {"secrets": (IDENTITY,)}


def _check_peer_quota(facts: HostFacts, peers: Sequence[HostFacts]) -> Iterator[Finding]:
    """One member over its quota, even a learner, raises NOSPACE for the whole cluster."""
    etcd = facts.member.config
    quotas = {peer.member.config.quota_bytes: peer.host for peer in peers if peer.member.config}
    largest = max(quotas, default=0)
    if etcd and etcd.quota_bytes < largest:
        what = (
            f"its etcd's quota of {etcd.quota_bytes:,} bytes is smaller than that of {quotas[largest]}: "
            "once it is reached, the whole cluster is read-only"
        )
        value = -1 if largest == NO_QUOTA_BYTES else largest
        yield block(Check.QUOTA_SMALLER, facts.host, what, f"set --quota-backend-bytes={value} on every master")


def check_kept_settings(facts: HostFacts, peers: Sequence[HostFacts]) -> Iterator[Finding]:
    """Warn if a master that rejoins with its own settings does not match any of its peers."""
    comparisons = [compare_peers(host_settings(peer), host_settings(facts)) for peer in peers]
    if comparisons and all(comparison.differences for comparison in comparisons):
        what = describe_between(comparisons[0].differences, peers[0].host, facts.host)
        yield warn(
            Check.SETTINGS_DIFFER, facts.host, what, "it will keep its settings: correct them, unless that is intended"
        )
