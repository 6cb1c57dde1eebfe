"""An old inventory lacks Nodes, and lists workers that have left, were reset, or are other machines now."""

import asyncio
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.config.inventory_file import unused_name
from orchestrator.app.session.authorities import read_present_authorities
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_nodes import read_live_nodes
from orchestrator.core.checks.cluster import NOT_RESTARTED, check_unlisted_nodes, reset_worker_finding, stranger_finding
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Plan
from orchestrator.core.option_values import DEFAULT_INVENTORY
from orchestrator.core.text import join_names
from orchestrator.engine.observe import Observation
from orchestrator.etcd.members import ResponseError
lazy from orchestrator.adapters.certificates import is_foreign_ca


def compare_with_nodes(
    cluster: Cluster, nodes: Collection[str] | None, seen: Collection[str], snapshot: str, fenced: Sequence[str] = ()
) -> tuple[Finding, ...]:
    """``fenced`` has the databases whose primary the unlisted Nodes might have shown."""
    unseen = {host.name for host in cluster.inventory.hosts}.difference(seen)
    effect = NOT_RESTARTED
    if fenced:
        effect += f", or look there for the primary of {join_names(fenced)} instead of fencing it"
    return tuple(check_unlisted_nodes(cluster.inventory, nodes, unseen, _new_file(cluster), snapshot, effect=effect))


def check_rollback_nodes(cluster: Cluster, restore: Plan, seen: Collection[str]) -> Iterator[Finding]:
    """Warn of the old data's unlisted Nodes. A plain rollback lowers the revision, so every kubelet must restart."""
    placement = restore.placement or Placement()
    nodes = {*(restore.snapshot.nodes if restore.snapshot else ()), *placement.kept_nodes}
    unseen = {host.name for host in cluster.inventory.hosts}.difference(seen)
    effect = "they would miss every change after the rollback, until you reboot them"
    return check_unlisted_nodes(
        cluster.inventory, nodes - set(placement.left_nodes), unseen, _new_file(cluster), effect=effect
    )


def _new_file(cluster: Cluster) -> str:
    return unused_name(Path(cluster.inventory_path or DEFAULT_INVENTORY).with_suffix(".yml"))


async def skip_strangers(cluster: Cluster, observation: Observation) -> tuple[Observation, tuple[Finding, ...]]:
    """Return the observation without the strangers and the workers that were reset, and why each is skipped."""
    observed = observation.facts_by_host
    control_plane = [observed[host.name] for host in cluster.inventory.hosts_to_stop if host.name in observed]
    cluster.authorities |= {facts.kubelet.authorities for facts in control_plane if not facts.is_rebuilt} - {""}
    workers = [observed[host.name] for host in cluster.inventory.workers if host.name in observed]
    strangers = [facts for facts in workers if facts.kubelet.is_absent] + await _with_foreign_ca(cluster, workers)
    roles = {facts.host: Role.STRANGER for facts in strangers}
    findings = list(map(stranger_finding, strangers))
    has_agent = bool(cluster.distro.etcd.aided)  # it writes kubelet's files whenever it starts
    for facts in workers:
        if facts.kubelet.is_reset and not has_agent and facts.host not in roles:
            # A restored pod must not start while the container that has replaced it may still run.
            roles[facts.host] = Role.SKIPPED if facts.kubelet.running_on else Role.RESET
            findings.append(reset_worker_finding(facts, cluster.inventory.distribution))
    cluster.pass_over(roles)
    own = {name: facts for name, facts in observed.items() if name not in roles}
    return replace(observation, facts_by_host=own), tuple(findings)


def note_strangers(cluster: Cluster, findings: Iterable[Finding]) -> None:
    """Say why a worker is skipped, if the plan could not."""
    for finding in findings:
        if finding.name == Check.WORKER_SKIPPED:
            cluster.reporter.note(f"warning: {finding.host}: {finding.what}; {finding.remedy}")


async def _with_foreign_ca(cluster: Cluster, workers: list[HostFacts]) -> list[HostFacts]:
    bundles = {facts.kubelet.authorities for facts in workers} - {"", *cluster.authorities}
    if not bundles:
        return []
    if cluster.present_authorities is None:
        cluster.present_authorities = asyncio.create_task(read_present_authorities(cluster))
    present = await asyncio.shield(cluster.present_authorities)
    if present is None:  # the CA may have been rotated since the snapshot
        cluster.present_authorities = None
        cluster.reporter.note("not checked: whether the workers trust this cluster's CA, which cannot be read")
        return []

    known = "\n".join((present, *cluster.authorities)).encode()
    foreign = {bundle for bundle in bundles if is_foreign_ca(bundle.encode(), known)}
    return [facts for facts in workers if facts.kubelet.authorities in foreign]


async def skip_departed(cluster: Cluster, plan: Plan, *, is_restored: bool = True) -> None:
    """Skip the silent workers whose Nodes have left since the plan. The live data must not be another restore's."""
    if plan.snapshot is None:
        return
    nodes = set(plan.snapshot.nodes)
    if plan.placement and not is_restored:  # the restored data may lack these only because their write has failed
        nodes.update(plan.placement.deferred_nodes)
    silent = {(host.name, host.address) for host in cluster.silent_workers}
    suspects = [host for host in plan.inventory.workers if host.node in nodes and (host.name, host.address) in silent]
    if not suspects:
        return
    hosts = [host.name for host in cluster.inventory.hosts_to_stop]
    member = newest_serving_member((await cluster.observe(hosts, all_must_answer=False, afresh=True)).facts_by_host)
    if member is None or is_of_other_cluster(member, plan.snapshot):
        return
    with suppress(ResponseError):  # the workers are then retried, and reported as unreachable
        live = await read_live_nodes(cluster, member)
        in_use = {word for node in live for word in (node.name, node.address)}
        departed = [host.name for host in suspects if in_use.isdisjoint((host.node, host.address))]
        if live:  # encrypted Nodes are not listed
            pass_over_departed(cluster, departed)


def pass_over_departed(cluster: Cluster, hosts: list[str]) -> None:
    if hosts:
        cluster.reporter.note(f"skipping {join_names(hosts)}: no response, and no Node any more")
        cluster.pass_over(dict.fromkeys(hosts, Role.DEPARTED))
