"""The `join` command: add the etcd member of a new or failed master to the running cluster."""

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.diagnosis.gather import diagnose_control_plane
from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from orchestrator.app.join.carried_settings import NewMasterRun
from orchestrator.app.join.empty_machine import plan_replacement
from orchestrator.app.restore.checks import describe_tool
from orchestrator.app.restore.relay_links import discover_relay_links
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.listing import read_history
from orchestrator.app.session import checking, refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_plan, preview_plan
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.refusals import enforce_guard
from orchestrator.app.session.session import Session
from orchestrator.core import timeouts
from orchestrator.core.checks.join.etcd_unit import check_etcd_installed, has_etcd_pod, needed_files
from orchestrator.core.checks.join.member import (
    RESTORE_ONLY_CHECKS,
    agent_can_join,
    block_wrong_certificate,
    check_join,
    check_join_disk_space,
    check_join_past_agent,
    healthy_peers,
)
from orchestrator.core.checks.join.settings import check_can_join, check_kept_settings
from orchestrator.core.checks.outage import needs_diagnosis, no_diagnosis_finding
from orchestrator.core.checks.split import guard_join
from orchestrator.core.checks.volume import check_safety_snapshot
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.findings import verdict_findings
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.join.planner import JoinPlanner
from orchestrator.core.plans.summary import COPY_BYTES_PER_S
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import printable
from orchestrator.core.timeouts import RESTART_S
from orchestrator.engine.observe import read_text
from orchestrator.errors import RefusedError, suggest_command, suggest_variant
from orchestrator.ports import HostReadError


@dataclass(frozen=True, slots=True)
class JoinRequest:
    host: str
    overrides: frozenset[str]
    etcd: Path | None
    dry_run: bool
    gone: tuple[str, ...] = ()


async def join(request: JoinRequest, session: Session) -> CompletedRun | PlanPreview:
    session.inventory.master(request.host)  # rejects an unknown name before the first login
    cluster = await session.cluster()
    plan = await plan_replacement(cluster, request.host, request.gone, request.overrides)
    plan = plan or await plan_join(cluster, request.host, request.overrides, request.etcd)
    if request.dry_run:
        return preview_plan(session, plan, suggest_variant("join", request.host))
    await confirm_plan(session, plan)
    completed = await run_plan(cluster, plan, Attempt(extension=NewMasterRun if plan.newcomer else RunExtension))
    await report_agent_result(cluster, plan, request.host)
    return completed


async def plan_join(cluster: Cluster, host: str, overrides: frozenset[str], etcd: Path | None = None) -> Plan:
    """Plan the join of ``host``, without changing anything.

    ``etcd`` is a local etcd binary to upload. Raises OrchestratorError if a check blocks or the host is unreachable.
    """
    tool = describe_tool(etcd) if etcd else None
    whole = cluster
    membership = await _read_membership(whole)
    split = enforce_guard(guard_join(membership, await confirm_split_brain(whole, membership), host), overrides)
    cluster = await _restrict_to_participants(whole, membership, host)
    masters = [master.name for master in cluster.inventory.masters]
    # An agent mounts the data volume, so the join must not create a missing one.
    has_agent = cluster.distro.etcd.aided
    method = replace(checking.method_without_tool(cluster), joining="" if has_agent else host)
    preflight = await checking.run_preflight(cluster, None, overrides | RESTORE_ONLY_CHECKS, method)
    refusals.refuse_locked(preflight.observation)
    facts_by_host = {name: preflight.observation.facts_by_host[name] for name in masters}
    aided = has_agent and agent_can_join(membership, host)
    peers = list(healthy_peers(membership, host).values())
    join_findings = (
        *check_join(membership, host, aided=aided),
        *check_can_join(facts_by_host[host], peers),
        *check_kept_settings(facts_by_host[host], peers),
        *check_safety_snapshot([facts_by_host[peer.host] for peer in peers]),
    )
    join_findings = tuple(apply_overrides(finding, overrides) for finding in join_findings)
    join_findings += tuple(check_join_disk_space(cluster.inventory.host(host), facts_by_host, aided=aided))
    if has_agent and not aided:
        join_findings += tuple(check_join_past_agent(Membership(cluster.inventory, facts_by_host), host))
    others = (block_wrong_certificate(finding, facts_by_host[host], overrides) for finding in preflight.findings)
    findings = split + join_findings + _relevant_findings(tuple(others), masters)
    findings = await _refuse_or_advise(whole, findings)
    run = new_run_id(cluster.clock)
    phases = JoinPlanner(cluster.inventory, facts_by_host, cluster.distro, run, laptop_name(), host, tool).phases()
    peer_volumes = [facts.volume for name, facts in facts_by_host.items() if name != host]
    copy_bytes = max(volume.database_bytes or volume.data_bytes for volume in peer_volumes)
    return assemble_plan(
        cluster,
        PlanKind.JOIN,
        run,
        facts_by_host,
        phases,
        no_outage_estimate(
            RESTART_S + copy_bytes // COPY_BYTES_PER_S, 0 if aided else facts_by_host[host].volume.database_bytes
        ),
        tool=tool,
        relay=await discover_relay_links(cluster, facts_by_host),
        overrides=tuple(sorted(overrides)),
        findings=findings,
        losses=losses_of(LossReason.JOIN, [f"any etcd data on {host}: the other members' data will replace it"]),
    )


async def _refuse_or_advise(cluster: Cluster, findings: tuple[Finding, ...]) -> tuple[Finding, ...]:
    """Raise RefusedError for a blocker. The diagnosis suggests an alternative, or a smaller repair than a join."""
    if not needs_diagnosis(findings):
        refusals.refuse_blocked(findings)
        return findings
    advice = await optional(_diagnose(cluster), timeouts.DIAGNOSIS_S)
    if isinstance(advice, Unavailable):
        refusals.refuse_blocked(findings)
        return (*findings, no_diagnosis_finding(advice.reason))
    diagnosis, verdicts = advice
    try:
        refusals.refuse_blocked(findings)
    except RefusedError as error:
        error.message = "\n  ".join((error.message, *map(printable, diagnosis.sentences)))
        error.next_step = diagnosis.next_step
        # An error suggests one line, but a repair may need several commands. `check` prints them all.
        if error.next_step and error.next_step.commands:
            error.next_step = suggest_command("check")
        raise
    return (*findings, *verdicts)


async def _diagnose(cluster: Cluster) -> tuple[Diagnosis, list[Finding]]:
    diagnosis = await diagnose_control_plane(cluster, read_history)
    return diagnosis, list(verdict_findings(diagnosis))


async def _read_membership(cluster: Cluster) -> Membership:
    observation = await cluster.observe([master.name for master in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_locked(observation)
    return Membership(cluster.inventory, observation.facts_by_host)


async def _restrict_to_participants(cluster: Cluster, membership: Membership, host: str) -> Cluster:
    """Return the cluster with only the joining master and the masters that form the quorum.

    The remaining masters are excluded, because they may be lost or may join later.
    """
    peers = tuple(healthy_peers(membership, host))
    if not peers:
        return cluster
    if host in membership.facts:
        await _require_etcd_unit(cluster, membership.facts[host], membership.facts[peers[0]])
        _require_etcd_config(cluster, membership.facts[host], peers)
    return cluster.leave_out([master.name for master in cluster.inventory.masters if master.name not in (host, *peers)])


async def _require_etcd_unit(cluster: Cluster, facts: HostFacts, peer: HostFacts) -> None:
    """Where etcd runs as a unit, raise RefusedError with everything that the host lacks to run it."""
    if cluster.distro.etcd.aided or has_etcd_pod(peer) or has_etcd_pod(facts):
        return
    paths = needed_files(facts, peer)
    script = Script(file="observe/existing.sh", values={"paths": paths})
    output = await cluster.query(facts.host, script)
    if output.exit_code != 0:
        raise RefusedError(f"{facts.host}: cannot look for etcd's files: {output.reason}")
    unit = service_name(cluster.inventory.host(facts.host).units.etcd)
    refusals.refuse_blocked(check_etcd_installed(facts, peer, unit, output.text.splitlines()))


def _require_etcd_config(cluster: Cluster, facts: HostFacts, others: tuple[str, ...]) -> None:
    """Raise RefusedError if the host has no etcd configuration, which the distribution's installer must create."""
    if facts.member.config is None and not facts.pods:
        remedy = cluster.distro.new_master_instructions.format(new=facts.host, other=others[0])
        raise RefusedError(f"{facts.host} has no etcd configuration: {remedy}")


async def report_agent_result(cluster: Cluster, plan: Plan, host: str) -> None:
    """Show the result that the distribution's agent, such as Kublr's, reported for the join.

    This is only for information: the join has already verified the new member without the agent.
    """
    if not any(step.name == StepName.COMMIT_REINIT for phase in plan.phases for step in phase.steps):
        return
    (data,) = (fact.data for fact in plan.facts if fact.host == host)
    try:
        result = await read_text(cluster.remotes[host], f"{data}/command-result")
    except HostReadError:
        result = ""  # the join was verified without the agent's result
    cluster.reporter.note(f"{host}: the pod reported: {printable(result) or 'nothing'}")


def _relevant_findings(findings: tuple[Finding, ...], masters: list[str]) -> tuple[Finding, ...]:
    about_masters = (finding for finding in findings if finding.host in ("", *masters))
    return tuple(finding for finding in about_masters if finding.name not in RESTORE_ONLY_CHECKS)
