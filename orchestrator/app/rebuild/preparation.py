"""Prepare `--with-secrets`: choose the hosts and their files, and check those files. This changes nothing."""

import asyncio
from collections.abc import Iterator, Mapping
from copy import replace
from dataclasses import dataclass
from functools import partial
from itertools import chain
from pathlib import Path

from orchestrator.adapters.certificates import read_certificate
from orchestrator.app.put_back.host_files import compare_hosts, refuse_all, require_own_archive
from orchestrator.app.rebuild.derived_archive import derive_archive, open_planned_archive, underivable_error
from orchestrator.app.rebuild.move import check_provider_ids, plan_move, refuse_returned_cluster
from orchestrator.app.rebuild.run import planned_outfit
from orchestrator.app.rebuild.webhooks import pass_webhooks
from orchestrator.app.restore.saved_plan import stale_plan_error
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.key_trial import EncryptedValues, try_archived_keys
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.sources.archives import Archive, NoArchiveError, find_archive
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.checks.rebuild.bare_machine import check_balancer_units, check_bare_machine
from orchestrator.core.checks.rebuild.hosts import (
    check_archived_endpoint,
    check_kept_ca,
    check_same_machine,
    has_lost_files,
    needs_rebuilding,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.rebuild.bare_machine import BareMachine, read_bare_machine
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds
from orchestrator.core.hosts.start_requirements import qualified_image_name
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.plans.put_back import HostFileSet
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles, RebuildPlanner
from orchestrator.core.plans.restore import RestorePlanner
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import join_names, printable
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.distros.rebuild.archived_host import ArchivedHost, archived_endpoint
from orchestrator.distros.rebuild.host_needs import find_needs
from orchestrator.distros.rebuild.lost_cluster import read_endpoint
from orchestrator.errors import RefusedError, suggest_command


@dataclass(frozen=True, slots=True)
class HostsToRebuild:
    """The hosts to rebuild. ``present`` has their current facts, and ``assumed`` adds the archived files."""

    archive: Archive
    outfit: ControlPlaneFiles
    present: Mapping[str, HostFacts]
    changes: Mapping[str, HostFileSet]
    assumed: Mapping[str, ArchivedHost]
    encrypted: EncryptedValues
    needs: Mapping[str, HostNeeds]
    machines: Mapping[str, BareMachine]

    def check(self, cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
        """Yield what the ordinary checks cannot see in the facts that the hosts will have."""
        yield from self.outfit.findings
        if self.archive.is_derived:
            for facts in self.present.values():
                yield from check_kept_ca(facts, self.archive.about.shared_files.values())
        for name, archived in self.assumed.items():
            facts = facts_by_host[name]
            yield from check_same_machine(archived.host, facts, cluster.distro.other_machines_instructions)
            if name in self.machines:
                yield from check_bare_machine(facts, self.needs[name], self.machines[name])
            yield from check_balancer_units(name, self.needs[name])
            if configuration := archived.tree.content(facts.api.encryption):
                yield from try_archived_keys(self.encrypted, name, configuration, facts.api.encryption)

    def plan(self, restore: RestorePlanner) -> tuple[tuple[Phase, ...], Rebuild]:
        planner = RebuildPlanner(
            replace(restore, move=self.outfit.move), self.outfit, self.present, self.changes, self.needs
        )
        record = Rebuild(
            archive=self.archive.address,
            taken_at_utc=self.archive.about.taken_at_utc,
            hosts=planner.describe_hosts(),
            move=self.outfit.move,
            is_derived=self.archive.is_derived,
        )
        return planner.phases(), record


async def prepare_rebuild(
    cluster: Cluster, source: ReadableSnapshot, identity: Path | None, overrides: frozenset[str]
) -> tuple[SnapshotScan, HostsToRebuild]:
    """Open the snapshot's archive, and read the snapshot with its keys. Raises OrchestratorError."""
    try:
        archive = await find_archive(source, identity, cluster)
    except NoArchiveError:
        archive, scan, findings = await derive_archive(cluster, source, overrides)
    else:
        adopt_archive(cluster, archive)
        scan = await scan_snapshot(cluster, source.path, overrides)
        findings = ()
    present = await _observe(cluster)
    outfit = await choose_outfit(cluster, archive, scan, present)
    outfit = replace(outfit, findings=(*findings, *outfit.findings))
    encrypted = EncryptedValues.of(scan.parsed.keys, scan.contents.prefix)
    prepared = await _prepare(cluster, archive, outfit, present, encrypted, overrides)
    return scan, replace(prepared, outfit=await pass_webhooks(cluster, scan, outfit, prepared.changes))


async def choose_outfit(
    cluster: Cluster, archive: Archive, scan: SnapshotScan, present: Mapping[str, HostFacts]
) -> ControlPlaneFiles:
    """Return the files for each host. Raises RefusedError if a host needs files, and the archive has none for it."""
    if outfit := await plan_move(cluster, archive, scan, present):
        return outfit
    if archive.is_derived:
        raise underivable_error(archive.address, "kubeadm did not set up these masters together with their etcd")
    hosts = cluster.inventory.hosts_to_stop
    lost = (host.name for host in hosts if has_lost_files(host, present[host.name]))
    unknown = [name for name in lost if name not in archive.files]
    if unknown:
        raise RefusedError(
            f"{archive.address} has the files of {join_names(sorted(archive.files))}, but none of "
            f"{join_names(unknown)}; {cluster.distro.other_machines_instructions}"
        )
    endpoints = {host.name: archived_endpoint(host, FileTree(archive.files.get(host.name, ()))) for host in hosts}
    asked = [name for name, url in endpoints.items() if url]
    views = await asyncio.gather(*(_look_at_endpoint(cluster, name, endpoints[name]) for name in asked))
    findings = check_archived_endpoint(dict(zip(asked, views, strict=True)), present.values())
    return ControlPlaneFiles(archive.files, findings=(*findings, *await check_provider_ids(cluster, scan, present)))


async def _look_at_endpoint(cluster: Cluster, host: str, url: str) -> EndpointView | None:
    output = await cluster.query(host, Script(file="observe/endpoint.sh", values={"endpoint": url, "urls": ()}))
    return read_endpoint(parse_facts(output.text))


async def planned_files(cluster: Cluster, plan: Plan, identity: Path | None) -> Mapping[str, ArchivedHost]:
    """Return the files that a saved plan assumes. Raises NotConfirmedError if those files have changed since."""
    if plan.rebuild is None:
        return {}
    archive = await open_planned_archive(cluster, plan, identity)
    adopt_archive(cluster, archive)
    present = await _observe(cluster)
    overrides = frozenset(plan.overrides)
    tried_already = EncryptedValues("")
    prepared = await _prepare(cluster, archive, planned_outfit(plan, archive), present, tried_already, overrides)
    current = {name: (change.archive.sha256, change.paths) for name, change in prepared.changes.items()}
    planned = {name: (host.sha256, host.paths) for name, host in plan.rebuilt_hosts.items()}
    # A plan that has already run is refused later, with a message that says so.
    is_used = any(plan.run in facts.markers.attempts for facts in present.values())
    if current != planned and not is_used:
        raise stale_plan_error(plan, "the files on the hosts or in the archive changed")
    if not is_used:
        await _refuse_unfit_machines(cluster, prepared, overrides)
    if plan.rebuild.move:
        await refuse_returned_cluster(cluster, plan.rebuild.move, present)
    return prepared.assumed


async def _refuse_unfit_machines(cluster: Cluster, prepared: HostsToRebuild, overrides: frozenset[str]) -> None:
    """Raise RefusedError if a machine has lost, since the plan, what kubelet or a static pod will open."""
    with cluster.assuming_files(prepared.assumed):
        facts_by_host = await _observe(cluster)
    findings = prepared.check(cluster, facts_by_host)
    refuse_blocked(apply_overrides(finding, overrides) for finding in findings)


def adopt_archive(cluster: Cluster, archive: Archive) -> None:
    """Use the archive's encryption keys in place of those that the masters have lost."""
    require_own_archive(cluster, archive)
    contents = (file.content for file in chain(*archive.files.values()) if has_encryption_keys(file))
    cluster.archived_keys = tuple(dict.fromkeys(contents))


async def _observe(cluster: Cluster) -> dict[str, HostFacts]:
    cluster.require_masters_connected()
    declared = cluster.inventory
    observation = await cluster.observe([host.name for host in declared.hosts_to_stop])
    # Observing an empty machine fills the inventory with guesses. The archive's files are more reliable.
    hosts = tuple(replace(host, kubectl=cluster.inventory.host(host.name).kubectl) for host in declared.hosts)
    cluster.inventory = replace(declared, hosts=hosts)
    return observation.facts_by_host


async def _prepare(
    cluster: Cluster,
    archive: Archive,
    outfit: ControlPlaneFiles,
    present: Mapping[str, HostFacts],
    encrypted: EncryptedValues,
    overrides: frozenset[str],
) -> HostsToRebuild:
    rebuilt = await compare_hosts(cluster, archive, outfit.files)
    if not outfit.move:  # a move changes the files of every master
        rebuilt = [each for each in rebuilt if needs_rebuilding(each.host, present[each.host.name], each.states)]
    refuse_all(reason for each in rebuilt for reason in each.obstacles())
    needs = {
        each.host.name: find_needs(each.host, each.files, outfit.issued.get(each.host.name, ())) for each in rebuilt
    }
    # An agent installs kubelet, and writes its settings and the files of its pods when it starts.
    asked = [] if cluster.distro.etcd.aided else list(needs)
    answers = await asyncio.gather(*(examine_machine(cluster, present[name], needs[name]) for name in asked))
    machines = dict(zip(asked, answers, strict=True))
    changes = {}
    assumed = {}
    for each in rebuilt:
        name = each.host.name
        issued = outfit.issued.get(name, ())
        tree = FileTree(each.files)
        read = partial(read_certificate, tree, now_s=cluster.clock.time())
        changes[name] = each.change(issued)
        # With the override, an image that is no longer available does not keep the control plane down.
        images = () if Check.MISSING_IMAGE in overrides else machines.get(name, BareMachine()).missing_images
        assumed[name] = ArchivedHost(each.host, tree, read, issued, cluster.distro.etcd.aided, images)
    return HostsToRebuild(archive, outfit, present, changes, assumed, encrypted, needs, machines)


async def examine_machine(cluster: Cluster, present: HostFacts, needs: HostNeeds) -> BareMachine:
    """Return the machine's facts. Raises RefusedError if the query fails."""
    cgroups = needs.kubelet.cgroup_paths if needs.kubelet else ()
    values: dict[str, str | tuple[str, ...]] = {
        "hung": " ".join(present.machine.hung_runtimes),
        "wanted": "\n".join(f"{image} {qualified_image_name(image)}" for image in needs.images),
        "paths": (*(opened.path for opened in needs.lacking), *cgroups),
    }
    if kubelet := needs.kubelet:
        values |= {"kubelet": kubelet.program, "runtime": kubelet.runtime, "sandbox": kubelet.sandbox_image}
    output = await cluster.query(present.host, query_script("observe/machine.sh", values))
    if output.exit_code != 0:
        reason = printable(output.reason)
        raise RefusedError(f"{present.host}: cannot check what kubelet needs: {reason}", suggest_command("check"))
    return read_bare_machine(parse_facts(output.text))
