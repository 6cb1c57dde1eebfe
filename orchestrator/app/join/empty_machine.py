"""Plan the `join` of an empty machine, which kubeadm sets up."""

import asyncio
from collections.abc import Collection, Iterable, Mapping
from copy import replace

from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from orchestrator.app.join.webhook_reach import confirm_pass
from orchestrator.app.restore.relay_links import discover_relay_links
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.refusals import enforce_guard
from orchestrator.core.checks.join.empty_machine import check_replacement, unexplained_members
from orchestrator.core.checks.join.member import healthy_peers
from orchestrator.core.checks.join.new_master import check_new_master, expected_settings, remaining_differences
from orchestrator.core.checks.split import guard_join
from orchestrator.core.checks.volume import check_safety_snapshot
from orchestrator.core.hosts.bare import can_sponsor, is_empty
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.join.kubeadm import (
    KubeadmCluster,
    KubeadmMachine,
    Replacement,
    api_server_flags,
    bound_addresses,
    choose_address,
    generated_paths,
    kubectl_values,
    needed_paths,
    runtime_socket,
)
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import peer_address, url_host
from orchestrator.core.hosts.start_requirements import format_requirements
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings, unchecked
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.join.empty_machine import ReplacementPlanner, describe_removals
from orchestrator.core.plans.join.new_master import plan_new_master
from orchestrator.core.plans.join.webhook_pass import FIRST_MINOR_WITH_CONDITIONS, WebhookPass, read_live_pass
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.summary import COPY_BYTES_PER_S
from orchestrator.core.text import printable
from orchestrator.core.timeouts import RESTART_S
from orchestrator.distros.join.kubeadm_carry import carry_settings
from orchestrator.distros.join.kubeadm_facts import read_cluster, read_machine, read_routes
from orchestrator.engine.observe import Observation
from orchestrator.errors import RefusedError, suggest_command, suggest_variant
from orchestrator.reasons import reason_for


async def plan_replacement(
    cluster: Cluster, host: str, gone: Collection[str], overrides: frozenset[str]
) -> Plan | None:
    """Return the plan, or None if kubeadm has nothing to set up. Raises OrchestratorError if a check blocks."""
    masters = [master.name for master in cluster.inventory.masters]
    observation = await _observe(cluster, masters, host)
    observed = observation.facts_by_host
    membership = Membership(cluster.inventory, observed)
    peers = healthy_peers(membership, host)
    if host not in observed or not is_empty(observed[host]) or not any(map(can_sponsor, peers.values())):
        return None
    refusals.refuse_locked(observation)
    split = enforce_guard(guard_join(membership, await confirm_split_brain(cluster, membership), host), overrides)
    cluster = cluster.leave_out([name for name in masters if name not in (host, *peers)])
    cluster.reporter.note(f"{host} is empty: checking what kubeadm needs")
    new = await _examine(cluster, observed[host], peers, gone)
    run = new_run_id(cluster.clock)
    ignores_objections = Check.KUBEADM_PREFLIGHT in overrides
    new_master = plan_new_master(new, run, ignores_objections=ignores_objections)
    carried = carry_settings(new_master, peers)
    expected = expected_settings(new, carried.pods, carried.kubelet_flags)
    findings = (
        *split,
        *check_replacement(new, cluster.inventory, peers),
        *check_new_master(new, expected, peers, cluster.inventory),
    )
    passing, announced = await _pass_webhooks(cluster, new)
    findings = _refuse_blocked(cluster, new, (*findings, *announced, *check_safety_snapshot(peers.values())), overrides)
    healthy = build_masters(cluster.inventory.leave_out([host]), peers, run)
    planner = ReplacementPlanner(
        new, healthy, cluster.distro, laptop_name(), carried.files, ignores_objections, passing
    )
    facts_by_host = {**peers, host: new.expected_facts}
    return assemble_plan(
        cluster,
        PlanKind.JOIN,
        run,
        facts_by_host,
        planner.phases(),
        no_outage_estimate(2 * RESTART_S + new.sponsor.volume.database_bytes // COPY_BYTES_PER_S),
        relay=await discover_relay_links(cluster, facts_by_host),
        overrides=tuple(sorted(overrides)),
        findings=findings,
        losses=losses_of(LossReason.JOIN, describe_removals(new)),
        newcomer=replace(new_master, accepted=remaining_differences(new, expected)),
    )


async def _observe(cluster: Cluster, masters: Collection[str], host: str) -> Observation:
    """Gather the masters' facts. Ignore an unreachable master only if it cannot host an etcd member."""
    observation = await cluster.observe(masters, all_must_answer=False, optional=set(masters) - {host})
    membership = Membership(cluster.inventory, observation.facts_by_host)
    peers = [peer.member for peer in healthy_peers(membership, host).values()]
    knows_only_peers = all(peer.live and len(peer.live.members) == len(peers) for peer in peers)
    if peers and knows_only_peers:
        return observation
    return await cluster.observe(masters, all_must_answer=False)


def _refuse_blocked(
    cluster: Cluster, new: Replacement, findings: Iterable[Finding], overrides: frozenset[str]
) -> tuple[Finding, ...]:
    findings = [apply_overrides(finding, overrides) for finding in findings]
    try:
        refusals.refuse_blocked(findings)
    except RefusedError as error:
        if unexplained := unexplained_members(new, cluster.inventory):
            error.next_step = suggest_variant("join", new.host.name, gone=unexplained)
        raise
    return sort_findings(findings)


async def _examine(
    cluster: Cluster, facts: HostFacts, peers: Mapping[str, HostFacts], gone: Collection[str]
) -> Replacement:
    host = cluster.inventory.host(facts.host)
    sponsor = max(filter(can_sponsor, peers.values()), key=_suitability)
    kubeadm, routes = await asyncio.gather(_query_cluster(cluster, sponsor), _query_routes(cluster, host.name, sponsor))
    address = choose_address(host, facts, sponsor, routes) or ""
    machine, sponsor_machine, has_images = await asyncio.gather(
        _query_machine(cluster, facts, address, sponsor, kubeadm),
        _query_machine(cluster, sponsor, _advertised_address(cluster, sponsor), sponsor, kubeadm),
        _has_images(cluster, facts.host, sponsor),
    )
    return Replacement(host, facts, machine, sponsor, sponsor_machine, kubeadm, gone, has_images, routes)


async def _pass_webhooks(cluster: Cluster, new: Replacement) -> tuple[WebhookPass | None, tuple[Finding, ...]]:
    # An older kubeadm points kubelet at the cluster's endpoint, where the other masters respond.
    if new.cluster.minor < FIRST_MINOR_WITH_CONDITIONS:
        return None, ()
    login = kubectl_values(cluster.inventory.host(new.sponsor.host), new.sponsor)
    output = await cluster.query(new.sponsor.host, Script(file="observe/live_webhooks.sh", values=login))
    passing = read_live_pass(parse_facts(output.text), new.node) if output.exit_code == 0 else None
    if passing is None:
        what = "whether a webhook will block the new master: the webhooks cannot be listed"
        return None, (unchecked(Check.WEBHOOKS, "", what, "if the run halts, set its failurePolicy to Ignore"),)
    return await confirm_pass(cluster, passing, [new.host.name])


def _suitability(peer: HostFacts) -> tuple[bool, int]:
    """Prefer a sponsor whose API server runs, and then the one with the largest quota."""
    assert peer.member.config is not None
    return peer.api.port in peer.machine.listens, peer.member.config.quota_bytes


def _advertised_address(cluster: Cluster, sponsor: HostFacts) -> str:
    declared = api_server_flags(sponsor).get("advertise-address")
    return declared or peer_address(cluster.inventory.host(sponsor.host), sponsor)


async def _query_routes(cluster: Cluster, host: str, sponsor: HostFacts) -> dict[str, str]:
    values: ScriptValues = {"port": str(sponsor.api.port), "addresses": bound_addresses(sponsor)}
    return read_routes(await query_facts(cluster, host, Script(file="observe/routes.sh", values=values)))


async def _query_cluster(cluster: Cluster, sponsor: HostFacts) -> KubeadmCluster:
    assert sponsor.member.config is not None and sponsor.member.live is not None
    tls = sponsor.member.config.peer_tls
    values: ScriptValues = {
        **kubectl_values(cluster.inventory.host(sponsor.host), sponsor),
        "peer_ca": tls.ca,
        "peer_cert": tls.cert,
        "peer_key": tls.key,
        "node": cluster.inventory.host(sponsor.host).node,
        "api_address": _advertised_address(cluster, sponsor),
        "api_port": str(sponsor.api.port),
        "urls": tuple(url for urls in sponsor.member.live.members.values() for url in urls),
    }
    facts = await query_facts(cluster, sponsor.host, Script(file="observe/kubeadm_cluster.sh", values=values))
    try:
        return read_cluster(facts, sponsor.api.port)
    except ValueError as error:
        raise RefusedError(f"cannot use the ConfigMap kubeadm-config: {reason_for(error, 'it is damaged')}") from error


async def _query_machine(
    cluster: Cluster, facts: HostFacts, address: str, sponsor: HostFacts, kubeadm: KubeadmCluster
) -> KubeadmMachine:
    etcd = sponsor.member.config
    assert etcd is not None
    values: ScriptValues = {
        "endpoint": kubeadm.endpoint,
        "endpoint_host": url_host(f"https://{kubeadm.endpoint}"),
        "socket": runtime_socket(facts, sponsor, kubeadm.minor),
        "format": kubeadm.api_version,
        "address": address,
        "port": str(sponsor.api.port),
        "services": kubeadm.services,
        "data": etcd.data,
        "paths": (*kubeadm.shared_paths, *generated_paths(kubeadm.pki, etcd.member_path), *needed_paths(sponsor)),
    }
    return read_machine(
        await query_facts(cluster, facts.host, Script(file="observe/kubeadm_machine.sh", values=values))
    )


async def _has_images(cluster: Cluster, host: str, sponsor: HostFacts) -> bool:
    """Return whether the machine has the images of the sponsor's control plane."""
    pods = tuple(pod for pod in sponsor.pods if pod.component)
    values: ScriptValues = {"needs": format_requirements(pods), "runtime": sponsor.kubelet.runtime, "shared": ()}
    facts = await query_facts(cluster, host, Script(file="observe/needs.sh", values=values))
    needs = cluster.distro.read_volume(HostFacts(host, pods=pods), facts).needs
    return not (needs.missing_images or needs.unknown_images)


async def query_facts(cluster: Cluster, host: str, script: Script) -> dict[str, str]:
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        reason = printable(output.reason)
        raise RefusedError(f"{host}: cannot check what kubeadm needs: {reason}", suggest_command("check"))
    return parse_facts(output.text)
