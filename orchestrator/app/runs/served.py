"""Asks the API servers of a proven run what they serve, and all hosts who watches it. Changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence

from orchestrator.app.runs.evidence import count_again
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.proof import Proof
from orchestrator.core.proof.api_answers import ApiAnswers, api_looks, read_api, without_watch
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.proof.old_pods import END_OLD_PODS, OldPods, find_old_pods, looks_at_pods, read_ages
from orchestrator.core.proof.served import Served, judge_alive, judge_served, judge_servers, may_be_transient
from orchestrator.core.text import pluralize, truncate_list
from orchestrator.core.timeouts import SERVED_POLL_S
from orchestrator.errors import HaltedError, UnprovenError

VERIFY = "verify"
"""The name under which progress is shown. It is not a phase of the plan: the run is complete before it."""
_RECOUNTS, _RECOUNT_AFTER_S = 6, 5.0
"""Together twice the life of an API server's lease."""


async def ask_api_servers(cluster: Cluster, plan: Plan, proof: Proof | None, wait_s: float) -> tuple[ApiAnswers, ...]:
    """The answers of all API servers; none if the plan restores nothing. Asks again for ``wait_s`` if they are not yet
    as they should be. Does not fail: an answer says why it is missing."""
    looks = {host: look for host, look in api_looks(plan).items() if host in cluster.opened.hosts}
    if not looks:
        return ()
    cluster.reporter.phase(VERIFY, "etcd is proven; asking the API servers what they serve", tuple(looks))
    deadline = cluster.clock.monotonic() + wait_s
    answers = await _ask_all(cluster, looks)
    while failures := judge_alive(plan, answers, proof):
        if cluster.clock.monotonic() >= deadline or cluster.stop.requested:
            break
        cluster.reporter.waiting(VERIFY, {failure.host or "cluster": failure.what for failure in failures})
        await cluster.clock.sleep(SERVED_POLL_S)
        if not judge_servers(plan, answers):  # only controllers are missing, and a watch waits 10 s for the kubelets
            later = await _ask_all(cluster, {host: without_watch(look) for host, look in looks.items()}, shown=False)
            answers = tuple(map(ApiAnswers.with_renewals_of, later, answers))
        if judge_servers(plan, answers):  # not `else`: only a round with a watch may blame a server or a Node
            answers = await _ask_all(cluster, looks)
    return answers


async def judge_settled(
    cluster: Cluster, plan: Plan, answers: Sequence[ApiAnswers], proof: Proof | None, evidence: Evidence | None
) -> tuple[Served, Evidence | None]:
    """Judge the answers. Count again while the only failures are differences that short-lived objects can cause."""
    served, looks = judge_served(plan, answers, proof, evidence), api_looks(plan)
    for _ in range(_RECOUNTS):
        if cluster.stop.requested or not may_be_transient(plan, served, proof):
            break
        cluster.reporter.waiting(VERIFY, {failure.host or "cluster": failure.what for failure in served.failures})
        await cluster.clock.sleep(_RECOUNT_AFTER_S)
        again = await _ask_all(cluster, {old.host: without_watch(looks[old.host]) for old in answers}, shown=False)
        evidence = evidence and await count_again(cluster, plan, evidence)
        served = judge_served(plan, tuple(map(ApiAnswers.with_renewals_of, again, answers)), proof, evidence)
    return served, evidence


async def _ask_all(cluster: Cluster, looks: Mapping[str, Script], *, shown: bool = True) -> tuple[ApiAnswers, ...]:
    ask = _ask_with_progress if shown else _ask
    return tuple(await asyncio.gather(*(ask(cluster, host, look) for host, look in looks.items())))


async def _ask_with_progress(cluster: Cluster, host: str, look: Script) -> ApiAnswers:
    step = f"{VERIFY}.api/{host}"
    cluster.reporter.step(host, step, "acting", "count the objects, and watch until every kubelet renews its lease")
    answers = await _ask(cluster, host, look)
    cluster.reporter.step(host, step, "done")
    return answers


async def _ask(cluster: Cluster, host: str, look: Script) -> ApiAnswers:
    output = await cluster.query(host, look)
    if output.exit_code != 0:
        said = output.detail or output.stderr.decode("utf-8", "replace").strip()
        if host not in cluster.remotes:  # there was never a connection, so asking again cannot help
            return ApiAnswers(host=host, unasked=f"the probe failed: {said}")
        return ApiAnswers(host=host, fault=f"the probe failed: {said}")
    return read_api(host, output.text)


def api_error(served: Served | None) -> UnprovenError | None:
    """What to raise if the API is not proven; its next step shows more of the first failure."""
    if served is None or not served.failures:
        return None
    words = "; ".join(truncate_list([str(failure) for failure in served.failures]))
    return UnprovenError(f"etcd is proven, the API is not: {words}", served.next_step)


async def ask_for_old_pods(cluster: Cluster, plan: Plan) -> tuple[OldPods, tuple[str, ...]]:
    """Find the pods that are older than the restored cluster, and the hosts that could not say."""
    looks = {host: look for host, look in looks_at_pods(plan).items() if host in cluster.opened.hosts}
    outputs = await asyncio.gather(*(cluster.query(host, look) for host, look in looks.items()))
    ages = {host: read_ages(output.text) for host, output in zip(looks, outputs, strict=True) if output.exit_code == 0}
    return find_old_pods(ages), tuple(host for host in looks if host not in ages)


def old_pods_error(found: OldPods) -> HaltedError | None:
    """What to raise if pods watch with old revisions."""
    if not found:
        return None
    number = sum(len(names) for names in found.values())
    words = (
        f"{pluralize(number, 'pod')} on {', '.join(truncate_list(tuple(found)))} kept watches from before the restore"
    )
    return HaltedError(f"{words}: changes may be missed until the containers restart", END_OLD_PODS)
