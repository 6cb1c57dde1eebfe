"""The checks of a rebuild that need only the backup and its secrets archive, so that `rehearse` can run them."""

from collections.abc import Iterator, Mapping
from copy import replace

from orchestrator.core.checks.backup_metadata import check_metadata
from orchestrator.core.checks.bindings import check_snapshot_bindings
from orchestrator.core.checks.encryption import check_equal_keys
from orchestrator.core.checks.etcd import check_etcd_settings
from orchestrator.core.checks.node import check_start_requirements
from orchestrator.core.checks.rebuild.bare_machine import check_balancer_units
from orchestrator.core.checks.settings import check_snapshot_version
from orchestrator.core.checks.snapshot import check_snapshot_matches
from orchestrator.core.checks.start import check_can_start
from orchestrator.core.checks.trust import check_certificate_expiry, check_etcd_certificates, check_shared_credentials
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds
from orchestrator.core.hosts.stored_data import snapshot_data
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block, unchecked
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.text import join_names, printable
from orchestrator.etcd.snapshot import SnapshotFacts

_NEW_BACKUP = "run `backup --with-secrets` again, or repeat `backup schedule`"


def check_archived_cluster(
    inventory: Inventory,
    distro: Distro,
    facts_by_host: Mapping[str, HostFacts],
    snapshot: SnapshotFacts,
    settings: SnapshotSettings,
    metadata: bytes,
) -> Iterator[Finding]:
    """``facts_by_host`` are those of empty machines with the archive's files."""
    hosts = [(host, facts_by_host[host.name]) for host in inventory.hosts_to_stop if host.name in facts_by_host]
    for host, facts in hosts:
        if not (facts.member.config or facts.api.flags):
            what = "whether its etcd and API server fit the snapshot: their settings are not found in its files"
            yield unchecked(
                Check.MANIFEST, host.name, what, "if the inventory has other paths or units, pass it with -i"
            )
        yield from check_etcd_certificates(host, facts)
        yield from check_start_requirements(host, facts)
        yield from check_etcd_settings(host, facts)
        yield from check_can_start(facts, snapshot_data(snapshot))
    for finding in check_certificate_expiry(facts_by_host):
        yield replace(finding, remedy=f"renew them on the masters, then {_NEW_BACKUP}")
    yield from check_shared_credentials(hosts)
    yield from check_equal_keys({host.name: facts for host, facts in hosts if facts.api.flags})
    members = [(host, facts) for host, facts in hosts if facts.member.config]
    matches = check_snapshot_matches(snapshot, members, (), is_own=True)
    yield from (finding for finding in matches if finding.name != Check.OTHER_MEMBERS)
    yield from check_snapshot_version(settings, inventory, facts_by_host, distro)
    yield from check_snapshot_bindings(inventory, facts_by_host.values(), settings.grants)
    if metadata.strip():
        yield from check_metadata(metadata, snapshot, inventory, facts_by_host)


def check_archived_needs(host: str, needs: HostNeeds) -> Iterator[Finding]:
    for opened in needs.missing_configuration:
        what = printable(f"{opened.user} needs {opened.path}, which the archive lacks")
        yield block(Check.MISSING_FILE, host, what, f"{_NEW_BACKUP}; it lists the files that it omits")
    if needs.from_machine:
        what = printable(f"a new machine must have {', '.join(map(str, needs.from_machine))}")
        yield Finding(name=Check.MISSING_FILE, severity=Severity.INFO, host=host, what=what)
    yield from check_balancer_units(host, needs)


def check_all_archived(unsaved: list[str], *, can_move: bool) -> Iterator[Finding]:
    """``unsaved`` are the cluster's hosts of which the archive has no files."""
    if not unsaved:
        return
    what = printable(f"the archive has no files of {join_names(unsaved)}")
    finding = block(Check.REBUILD, "", what, _NEW_BACKUP)
    if can_move:
        what += ": a rebuild would give them the settings of another master"
        finding = replace(finding, severity=Severity.WARN, what=what)
    yield finding
