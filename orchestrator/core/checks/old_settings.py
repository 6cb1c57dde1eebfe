"""Check that `--with-settings` can restore the manifests of a snapshot."""

from collections.abc import Iterator

from orchestrator.core.checks.settings import component_version
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.settings.old_manifests import sole_pod
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.text import join_names, printable
from orchestrator.kubernetes.fields import IDENTITY

_ENCRYPTION_FLAG = "encryption-provider-config"
_EDIT_MANIFESTS = "install the old versions' manifests manually, then restore without --with-settings"


def check_mirror_pods(snapshot: SnapshotSettings, host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Block `--with-settings` if a pod of this host has no mirror pod, and may have had another version."""
    if snapshot.is_external_etcd(host.node, facts):
        return  # its manifest stays, and `check_etcd_version` evaluates it
    mirrors = snapshot.pods.get(host.node, ())
    missing = []
    for component in (pod.component for pod in facts.pods if pod.component):
        has_old_version = component_version(facts, component) in snapshot.versions_of(component)
        if not has_old_version and sole_pod(mirrors, component) is None:
            missing.append(component)
    if missing:
        what = f"the snapshot has no readable mirror pod of {join_names(missing)} for the Node {host.node}"
        yield block(Check.OLD_SETTINGS, host.name, what, _EDIT_MANIFESTS)


def check_same_place(current: HostFacts, restored: HostFacts) -> Iterator[Finding]:
    """Block old manifests that would move etcd or the API server. A run stops and starts them at the same place."""
    old = _places(restored)
    for name, value in _places(current).items():
        if old.get(name, value) != value:
            what = f"{name} was {old[name] or 'not set'} in the snapshot, but is {value or 'not set'} now"
            yield block(Check.OLD_SETTINGS, current.host, printable(what), _EDIT_MANIFESTS)


def check_encryption_stays(current: HostFacts, restored: HostFacts) -> Iterator[Finding]:
    if _encrypts(current):
        yield from _check_encrypts(restored)


def check_encryption_after_rollback(settings: PlannedSettings, returned: HostFacts) -> Iterator[Finding]:
    """Compare the restore's ``settings`` with ``returned``, the facts with the manifests from before it."""
    differences = settings.differences.get(returned.host, ())
    if any(difference.flag == _ENCRYPTION_FLAG and difference.first for difference in differences):
        yield from _check_encrypts(returned)


def _check_encrypts(facts: HostFacts) -> Iterator[Finding]:
    if facts.api.is_installed and not _encrypts(facts):
        what = "encryption at rest will end: with the reverted manifest, the API server stores Secrets in plain text"
        remedy = f"afterwards, set --{_ENCRYPTION_FLAG} again, and rewrite the Secrets"
        yield warn(Check.OLD_SETTINGS, facts.host, what, remedy)


def _encrypts(facts: HostFacts) -> bool:
    """Return whether the API server encrypts anything that it writes. Only a rule's first provider writes."""
    rules = facts.member.trust.encryption
    if rules is None:
        return bool(facts.api.encryption)
    writers = [next(iter(rule.keys), IDENTITY) for rule in rules]
    return any(writer != IDENTITY for writer in writers)


def _places(facts: HostFacts) -> dict[str, str]:
    places = {}
    if etcd := facts.member.config:
        places["etcd's name"] = etcd.member
        places["etcd's peer URL"] = etcd.peer_urls
        places["etcd's client URL"] = etcd.client_url
        places["etcd's data"] = etcd.member_path
        places["etcd's WAL directory"] = etcd.wal_dir
    if facts.api.is_installed:
        places["the API server's port"] = str(facts.api.port)
    return places
