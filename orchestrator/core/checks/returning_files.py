"""Check that the masters can start after an undo or a `put-back`, which replace their data or files."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import replace

from orchestrator.core.checks.encryption import unreadable_keys
from orchestrator.core.checks.node import check_start_requirements
from orchestrator.core.checks.old_settings import check_encryption_after_rollback
from orchestrator.core.checks.start import api_server_version, check_can_start
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, remedy_without_override, unchecked
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.etcd.versions import minor_version


def check_all_can_start(
    facts_by_host: Mapping[str, HostFacts], data_by_host: Mapping[str, StoredData]
) -> Iterator[Finding]:
    """Check each master against its own data. A host without data will serve that of the others."""
    shared = next(iter(data_by_host.values()), None)
    if shared is None:
        return
    api_versions = {minor_version(api_server_version(facts)) for facts in facts_by_host.values()}
    for host, facts in facts_by_host.items():
        data = data_by_host.get(host, shared)
        if data.kubernetes_version and minor_version(data.kubernetes_version) in api_versions:
            # In the middle of an upgrade, the older API servers rightly serve what the newer ones have written.
            data = replace(data, kubernetes_version=api_server_version(facts) or data.kubernetes_version)
        yield from check_can_start(facts, data)


def with_put_back_advice(finding: Finding, runs: Iterable[PastRun]) -> Finding:
    """Suggest the newest put-back that can be undone: the files that it has set aside may be the ones that fit."""
    if finding.name != Check.REFUSED_VERSION or not finding.checked:
        return finding
    for past in runs:
        if past.plan.kind is PlanKind.PUT_BACK and not past.undone_by and not past.finished_by:
            advice = f"if put-back replaced it, roll back run {past.plan.run}"
            return replace(finding, remedy=f"{finding.remedy}; {advice}, then repeat this command")
    return finding


def check_abort(
    restore: Plan, facts_by_host: Mapping[str, HostFacts], data_by_host: Mapping[str, StoredData]
) -> Iterator[Finding]:
    """Block only on a host whose etcd has changed since the restore was planned. The others revert unchanged."""
    changed = set()
    for planned in restore.facts:
        member = facts_by_host.get(planned.host, HostFacts(planned.host)).member
        has_other_version = minor_version(member.starting_version) != minor_version(planned.etcd_version)
        if member.manifest_sha256 != planned.manifest_sha256 or (planned.etcd_version and has_other_version):
            changed.add(planned.host)
    if restore.settings and restore.settings.are_restored:
        # The abort itself restores the previous manifests. Where there was none, the snapshot's stays.
        changed = {change.host for change in restore.manifests if not change.has_predecessor}
    for finding in check_all_can_start(facts_by_host, data_by_host):
        yield finding if finding.host in changed else _as_warning(finding)


def check_returning_manifests(restore: Plan, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Check the images and files of the manifests that a rollback restores. kubelet deletes unused images."""
    changed = {change.host for change in restore.manifests}
    for host, facts in facts_by_host.items():
        if host in changed:
            assert restore.settings is not None
            yield from check_start_requirements(restore.inventory.host(host), facts)
            yield from check_encryption_after_rollback(restore.settings, facts)


def check_changed_settings(
    before: Mapping[str, HostFacts], after: Mapping[str, HostFacts], data_by_host: Mapping[str, StoredData]
) -> Iterator[Finding]:
    """Block what a change of files would break. What is broken already must not prevent another repair."""
    known = tuple(check_all_can_start(before, data_by_host))
    for finding in check_all_can_start(after, data_by_host):
        # A host that has lost its keys can read nothing, so no other keys make that worse.
        was_unreadable = finding.name == Check.ENCRYPTION_KEY and not has_usable_keys(before[finding.host])
        if finding in known or was_unreadable or finding.severity is not Severity.BLOCK:
            yield _as_warning(finding)
        else:
            remedy = f"keep the current files; to restore other data before anything starts: --override {finding.name}"
            yield replace(finding, remedy=remedy)


def without_retired_keys(data: StoredData, serving: Iterable[HostFacts]) -> StoredData:
    """Drop the keys that a working API server lacks: after a rotation, only former revisions have them."""
    reader = next(filter(has_usable_keys, serving), None)
    if reader is None or data.stored_with is None:
        return data
    in_use = {}
    for resource, keys in data.stored_with.items():
        retired = unreadable_keys(reader, resource, keys)
        in_use[resource] = tuple(key for key in keys if key not in retired)
    return replace(data, stored_with=in_use)


def has_usable_keys(facts: HostFacts) -> bool:
    """Return whether the host has an API server, and its encryption configuration is either valid or not needed."""
    return facts.api.is_installed and (not facts.api.encryption or facts.member.trust.encryption is not None)


def check_unread_settings(host: Host, facts: HostFacts, paths: Collection[str]) -> Iterator[Finding]:
    """Warn if settings change in ``paths`` that are not manifests. Those take effect only once they are installed."""
    lacks_etcd = host.role is Role.MASTER and facts.member.config is None
    if lacks_etcd or not set(facts.referenced_files).isdisjoint(paths):
        what = "whether the new units and configuration files fit the data on the host"
        yield unchecked(Check.QUOTA, host.name, what, "run `check` before you start anything")


def _as_warning(finding: Finding) -> Finding:
    return replace(finding, severity=Severity.WARN, remedy=remedy_without_override(finding))
