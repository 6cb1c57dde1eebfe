"""Add the applications' leaders to a restore's forecast. Unlike the rest of the forecast, this is never skipped."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.app.restore.applications import is_after_restore
from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost
from orchestrator.app.runs.leaders import gather_evidence, load_keys_if_needed
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import log_failure
from orchestrator.app.session.refusals import describe_blockers
from orchestrator.app.session.terminal import ask
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.checks import blockers
from orchestrator.core.cost.live_keys import is_only_behind
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.leaders.protection import LeaderPlanner, check_leaders, endangered
from orchestrator.core.leaders.table import find_leaders
from orchestrator.core.leaders.wording import is_preventable
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.leaders import Leader
from orchestrator.core.text import join_names, printable
from orchestrator.errors import RefusedError, suggest_retry


async def forecast_leaders(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    host_pods: Mapping[str, Sequence[HostPod]],
    forecast: ApplicationForecast,
) -> ApplicationForecast:
    scan = checked.scan
    snapshot = scan.outlines
    await load_keys_if_needed(cluster, snapshot, find_leaders(snapshot))
    leaders = find_leaders(snapshot)  # the keys may have made more of them readable
    own = [facts for facts in checked.masters.values() if not is_of_other_cluster(facts, scan.facts)]
    masters = [facts for facts in own if not is_only_behind(facts, scan.facts)]
    evidence = await gather_evidence(cluster, leaders, scan.contents.prefix, masters, host_pods, snapshot.names("Pod"))
    if evidence.live is None and not costing.cost.compared_with:  # the forecast may have read a master's disk
        evidence = replace(evidence, live=forecast.live)
    if is_after_restore(checked, costing):
        evidence = replace(evidence, is_current=False)
    request = checked.prepared.request
    policies = cluster.inventory.policies
    may_edit = checked.prepared.may_edit(cluster)
    keeps_by_default = may_edit and Check.LEADER_CHANGED not in request.overrides
    placed = forecast.placed or snapshot
    placed.decrypt = snapshot.decrypt
    planner = LeaderPlanner(
        placed,
        evidence,
        keeps=request.protects or keeps_by_default,
        delays=request.protects or may_edit,
        fences=request.protects,
        reverts_volumes=policies.volumes not in (None, Volumes.NONE),
    )
    planned = planner.add_to(forecast)
    for error in planned.errors:  # they include those of the rest of the forecast
        log_failure(error)
    offers_fence = request.may_ask and keeps_by_default
    if offers_fence and await _wants_fence(cluster, planned.applications.leaders or ()):
        return replace(planner, fences=True).add_to(forecast)
    return planned


async def _wants_fence(cluster: Cluster, leaders: Sequence[Leader]) -> bool:
    unknown = [leader.subject for leader in leaders if is_preventable(leader)]
    if not unknown or not all(map(is_preventable, endangered(leaders))):  # the restore is refused anyway
        return False
    question = (
        f"The primary of {printable(join_names(unknown))} is unknown, so a stale replica may be promoted.\n"
        "A fenced database loses no writes, but is down until you choose its primary after the restore.\n"
        "Plan a fence? [Y/n]"
    )
    with cluster.reporter.suspended():
        return (await ask(question)).lower() not in ("n", "no")


def refuse_endangered(leaders: Sequence[Leader], overrides: frozenset[str]) -> list[Finding]:
    """Raise RefusedError, or return the overridden findings."""
    findings = [apply_overrides(finding, overrides) for finding in check_leaders(leaders)]
    if not blockers(findings):
        return findings
    would_help = all(map(is_preventable, endangered(leaders)))
    raise RefusedError(describe_blockers(findings), suggest_retry(protect=True) if would_help else None)
