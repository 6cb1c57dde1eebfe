"""Add the applications' leaders to a restore's forecast. Unlike the rest of the forecast, this is never skipped."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost
from orchestrator.app.restore.live_state import is_after_restore
from orchestrator.app.runs.leaders import gather_evidence, load_keys_if_needed
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import log_failure
from orchestrator.app.session.refusals import describe_blockers
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.checks import blockers
from orchestrator.core.cost.live_keys import is_only_behind
from orchestrator.core.hosts.history import is_of_other_cluster
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.leaders.hidden import check_hidden_leaders
from orchestrator.core.leaders.protection import LeaderPlanner, check_leaders
from orchestrator.core.leaders.table import find_leaders
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.errors import RefusedError, suggest_retry


async def forecast_leaders(
    cluster: Cluster,
    checked: CheckedRestore,
    costing: DetailedCost,
    host_pods: Mapping[str, Sequence[HostPod]],
    forecast: ApplicationForecast,
    scope: CopyScope,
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
    placed = forecast.placed or snapshot
    placed.decrypt = snapshot.decrypt
    reverts_volumes = cluster.inventory.policies.volumes is not Volumes.NONE
    planned = LeaderPlanner(placed, evidence, scope, reverts_volumes).add_to(forecast)
    for error in planned.errors:  # they include those of the rest of the forecast
        log_failure(error)
    return planned


def refuse_endangered(
    cluster: Cluster, checked: CheckedRestore, forecast: ApplicationForecast, host_pods: Mapping[str, Sequence[HostPod]]
) -> list[Finding]:
    """Raise RefusedError, or return the overridden findings. A rollback is the way back, and never calls this."""
    leaders = forecast.applications.leaders or ()
    endangered = list(check_leaders(leaders))
    hidden: list[Finding] = []
    if cluster.master_keys and cluster.master_keys.are_withheld:
        pods = [*pods for pods in host_pods.values()]
        hidden += check_hidden_leaders(leaders, checked.scan.outlines, forecast.live, pods, cluster.master_keys.source)
    findings = [apply_overrides(finding, checked.prepared.request.overrides) for finding in (*endangered, *hidden)]
    if blockers(findings):
        next_step = None if endangered else suggest_retry(override=[Check.SUDO_LOG])
        raise RefusedError(describe_blockers(findings), next_step)
    return findings
