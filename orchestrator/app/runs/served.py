"""Verify that the API servers serve the restored data, and find pods that still have watches from before the restore.

These checks follow the verification of etcd's data, and do not change the hosts.
Checks that do not depend on workers run before the rolling restart. The Nodes and the watches, which
need a lease renewal from every kubelet, are checked after it.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.app.runs.evidence import count_objects, recount_objects
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.text import MAX_LISTED, join_names, pluralize, truncate_list, with_advice
from orchestrator.core.timeouts import SERVED_POLL_S, SERVED_WAIT_S
from orchestrator.core.verification.api_check import (
    ApiCheckResult,
    ApiFailure,
    evaluate_api_servers,
    liveness_failures,
    may_be_transient,
    server_failures,
)
from orchestrator.core.verification.api_queries import (
    ApiServerResponses,
    api_server_queries,
    read_api_responses,
    without_counts,
    without_watch,
)
from orchestrator.core.verification.evidence import Evidence
from orchestrator.core.verification.old_pods import RESTART_OLD_PODS, OldPods, find_old_pods, pod_age_queries, read_ages
from orchestrator.core.verification.renewals import RenewalWatch
from orchestrator.errors import HaltedError, UnverifiedError

VERIFY_LABEL = "verify"
"""The label under which progress is shown. It is not a phase of the plan, because it changes nothing."""
_MAX_RECOUNTS = 6
_RECOUNT_INTERVAL_S = 5.0
"""How often and at what interval objects are counted again. The total is twice as long as an API server's lease."""


@dataclass(slots=True)
class ControlPlaneCheck:
    """The check before the rolling restart. It does not wait for kubelets, because parked pods may need a restart.

    Attributes:
        result: None until the check has run, or if the plan has no API server to query.
    """

    cluster: Cluster
    plan: Plan
    result: ApiCheckResult | None = None

    async def run(self, verified_hash: VerifiedHash | None, late: frozenset[str]) -> UnverifiedError | None:
        """Report that the control plane is ready, or return the error that prevents the workers' restart."""
        cluster = replace(self.cluster, late=late)
        scripts = {host: without_watch(script) for host, script in _queries(cluster, self.plan).items()}
        if not scripts:
            return None
        reporter = cluster.reporter
        reporter.phase(VERIFY_LABEL, "check that the API servers serve the restored data", tuple(scripts))
        self.result = await self._poll(cluster, scripts, verified_hash)
        if error := api_error(self.result, self.cluster.kubectl(self.plan.inventory)):
            advice = "fix that, then run `resume` to restart the workers; `restart-workers` requires only /readyz"
            return UnverifiedError(with_advice(error.message, advice), suggest_resume(self.plan.run))
        if self.result.fully_queried:
            reporter.note("the control plane is ready")
        elif any(server.is_ready for server in self.result.answers):
            reporter.note("the control plane is ready (only /readyz was checked)")
        return None

    async def _poll(
        self, cluster: Cluster, scripts: Mapping[str, Script], verified_hash: VerifiedHash | None
    ) -> ApiCheckResult:
        began_s = cluster.clock.monotonic()
        while True:
            responses = [response.without_nodes() for response in await _query_all(cluster, scripts)]
            served = evaluate_api_servers(self.plan, responses, verified_hash, None)
            if may_be_transient(self.plan, served, verified_hash):  # clients may have written since the API started
                served = evaluate_api_servers(
                    self.plan, responses, verified_hash, await count_objects(cluster, self.plan)
                )
            if not served.failures or cluster.stop.requested or cluster.clock.monotonic() - began_s >= SERVED_WAIT_S:
                return served
            _show_failures(cluster, served.failures)
            await cluster.clock.sleep(SERVED_POLL_S)


def _queries(cluster: Cluster, plan: Plan) -> dict[str, Script]:
    queried = set(cluster.connections.hosts) - cluster.late
    return {host: script for host, script in api_server_queries(plan).items() if host in queried}


def _show_failures(cluster: Cluster, failures: Sequence[ApiFailure]) -> None:
    cluster.reporter.waiting(VERIFY_LABEL, {failure.host or "cluster": failure.what for failure in failures})


async def query_api_servers(
    cluster: Cluster,
    plan: Plan,
    verified_hash: VerifiedHash | None,
    wait_s: float,
    earlier: ApiCheckResult | None = None,
) -> tuple[ApiServerResponses, ...]:
    """Query all API servers, and retry for up to ``wait_s`` until their responses are as expected.

    The result is empty if the plan restores nothing. This never fails: if a query fails, its response holds the reason.
    The objects are not counted again if an ``earlier`` check has passed.
    """
    scripts = _queries(cluster, plan)
    if not scripts:
        return ()
    cluster.reporter.phase(VERIFY_LABEL, "check the Nodes, and the API servers' watches", tuple(scripts))
    # Counts are paired by host, because a master may have become late since the earlier check.
    counted = {}
    if earlier and not earlier.failures:
        counted = {server.host: server for server in earlier.answers}
    for host in scripts.keys() & counted.keys():
        scripts[host] = without_counts(scripts[host])
    live = await _poll_until_live(cluster, plan, scripts, verified_hash, wait_s)
    if not liveness_failures(plan, live, verified_hash, is_final=True):
        stalled = await _find_stalled(cluster, scripts, earlier.answers if earlier else (), live)
        live = tuple(server.with_stalled(stalled) for server in live)
    responses = []
    for server in live:
        if server.host in counted:
            responses.append(server.with_counts_from(counted[server.host]))
        else:
            responses.append(server)
    return tuple(responses)


async def _poll_until_live(
    cluster: Cluster, plan: Plan, scripts: Mapping[str, Script], verified_hash: VerifiedHash | None, wait_s: float
) -> tuple[ApiServerResponses, ...]:
    deadline = cluster.clock.monotonic() + wait_s
    responses = await _query_all(cluster, scripts)
    while failures := liveness_failures(plan, responses, verified_hash):
        if cluster.clock.monotonic() >= deadline or cluster.stop.requested:
            break
        _show_failures(cluster, failures)
        await cluster.clock.sleep(SERVED_POLL_S)
        # If only the controllers' lease renewals are missing, query without the watch, which waits 10 s for kubelets.
        if not server_failures(plan, responses):
            newer = await _query_all(
                cluster, {host: without_watch(script) for host, script in scripts.items()}, show_progress=False
            )
            responses = tuple(map(ApiServerResponses.with_renewals_from, newer, responses, strict=True))
        # This is not an `else`: the short query may reveal a failed server or Node, and a full query must confirm that.
        if server_failures(plan, responses):
            responses = await _query_all(cluster, scripts)
    return responses


async def _find_stalled(
    cluster: Cluster,
    scripts: Mapping[str, Script],
    earlier: Sequence[ApiServerResponses],
    latest: Sequence[ApiServerResponses],
) -> tuple[str, ...]:
    """Return the controllers that do not renew their Leases. The readings of the two checks usually settle that."""
    watch = RenewalWatch()
    watch.add(server.leases for server in earlier)
    watch.add(server.leases for server in latest)
    deadline_s = cluster.clock.monotonic() + watch.patience_s
    brief = {server.host: without_counts(without_watch(scripts[server.host])) for server in latest if server.leases}
    while watch.unconfirmed and cluster.clock.monotonic() < deadline_s and not cluster.stop.requested:
        cluster.reporter.waiting(VERIFY_LABEL, dict.fromkeys(sorted(watch.unconfirmed), "no renewal of its lease yet"))
        await cluster.clock.sleep(SERVED_POLL_S)
        newer = await _query_all(cluster, brief, show_progress=False)
        watch.add(server.leases for server in newer)
    return tuple(sorted(watch.unconfirmed))


async def evaluate_with_recounts(
    cluster: Cluster,
    plan: Plan,
    responses: Sequence[ApiServerResponses],
    verified_hash: VerifiedHash | None,
    evidence: Evidence | None,
) -> tuple[ApiCheckResult, Evidence | None]:
    """Evaluate the API servers' responses, and return the result with the updated evidence.

    Short-lived objects can make an API server's counts differ from etcd's. While such differences are the only
    failures, the objects are counted again, up to a limit.
    """
    served = evaluate_api_servers(plan, responses, verified_hash, evidence)
    scripts = api_server_queries(plan)
    for _ in range(_MAX_RECOUNTS):
        if cluster.stop.requested or not may_be_transient(plan, served, verified_hash):
            break
        _show_failures(cluster, served.failures)
        await cluster.clock.sleep(_RECOUNT_INTERVAL_S)
        newer = await _query_all(
            cluster, {old.host: without_watch(scripts[old.host]) for old in responses}, show_progress=False
        )
        evidence = evidence and await recount_objects(cluster, plan, evidence)
        served = evaluate_api_servers(
            plan,
            tuple(map(ApiServerResponses.with_renewals_from, newer, responses, strict=True)),
            verified_hash,
            evidence,
        )
    return served, evidence


async def _query_all(
    cluster: Cluster, scripts: Mapping[str, Script], *, show_progress: bool = True
) -> tuple[ApiServerResponses, ...]:
    query = _query_with_progress if show_progress else _query
    return tuple(await asyncio.gather(*(query(cluster, host, script) for host, script in scripts.items())))


async def _query_with_progress(cluster: Cluster, host: str, script: Script) -> ApiServerResponses:
    step = f"{VERIFY_LABEL}.api/{host}"
    title = "count the objects" if script.values["seconds"] == "0" else "watch until every kubelet renews its lease"
    cluster.reporter.step(host, step, "acting", title)
    response = await _query(cluster, host, script)
    cluster.reporter.step(host, step, "done")
    return response


async def _query(cluster: Cluster, host: str, script: Script) -> ApiServerResponses:
    output = await cluster.query(host, script)
    if output.exit_code != 0:
        if host not in cluster.remotes:  # there never was a connection, so a retry cannot help
            return ApiServerResponses(host=host, unasked=f"the probe failed: {output.reason}")
        return ApiServerResponses(host=host, fault=f"the probe failed: {output.reason}")
    return read_api_responses(host, output.text, cluster.clock.monotonic())


def api_error(served: ApiCheckResult | None, kubectl: KubectlCommand) -> UnverifiedError | None:
    """Return the error to raise if the API servers failed their check, or else None.

    The error suggests a command that investigates the first failure.
    """
    if served is None or not served.failures:
        return None
    failures = "; ".join(truncate_list([str(failure) for failure in served.failures]))
    return UnverifiedError(
        f"etcd's data is verified, but the Kubernetes API check failed: {failures}", served.next_step(kubectl)
    )


async def query_old_pods(cluster: Cluster, plan: Plan) -> tuple[OldPods, tuple[str, ...]]:
    """Return the pods that started before the cluster was restored, and the hosts that could not be queried."""
    known = cluster.connections.hosts
    scripts = {host: script for host, script in pod_age_queries(plan).items() if host in known}
    outputs = await asyncio.gather(*(cluster.query_briefly(host, script) for host, script in scripts.items()))
    ages = {
        host: read_ages(output.text) for host, output in zip(scripts, outputs, strict=True) if output.exit_code == 0
    }
    return find_old_pods(ages), tuple(host for host in scripts if host not in ages)


def old_pods_error(old_pods: OldPods) -> HaltedError | None:
    """Return the error to raise if pods still have watches from before the restore."""
    if not old_pods:
        return None
    count = sum(len(names) for names in old_pods.values())
    summary = (
        f"{pluralize(count, 'pod')} on {join_names(tuple(old_pods), MAX_LISTED)} kept watches from before the restore"
    )
    return HaltedError(f"{summary}: changes may be missed until the containers restart", RESTART_OLD_PODS)
