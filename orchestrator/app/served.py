"""Asks the API servers of a proven run what they serve, and all hosts who watches it. Changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from orchestrator.app.cluster import Cluster
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.proof.api_answers import ApiAnswers, api_looks, read_api, without_watch
from orchestrator.core.proof.old_pods import END_OLD_PODS, OldPods, find_old_pods, looks_at_pods, read_ages
from orchestrator.core.proof.served import Served, judge_alive, judge_servers
from orchestrator.core.text import count, few
from orchestrator.core.timeouts import SERVED_POLL_S
from orchestrator.errors import HaltedError, UnprovenError

VERIFY = "verify"
"""The name under which progress is shown. It is not a phase of the plan: the run is complete before it."""


async def ask_api_servers(
    cluster: Cluster, plan: Plan, proof: Mapping[str, str], wait_s: float
) -> tuple[ApiAnswers, ...]:
    """The answers of all API servers; none if the plan restores nothing. Asks again for ``wait_s`` if they are not yet
    as they should be. Does not fail: an answer says why it is missing."""
    looks = {host: look for host, look in api_looks(plan).items() if host in cluster.opened}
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
    output = await cluster.look(host, look)
    if output.exit_code != 0:
        said = output.detail or output.stderr.decode("utf-8", "replace").strip()
        return ApiAnswers(host=host, unasked=f"the look failed: {said}")
    return read_api(host, output.text)


def api_error(served: Served | None) -> UnprovenError | None:
    """What to raise if the API is not proven; its next step shows more of the first failure."""
    if served is None or not served.failures:
        return None
    words = "; ".join(few([str(failure) for failure in served.failures]))
    return UnprovenError(f"etcd is proven, the API is not: {words}", served.next_step)


async def ask_for_old_pods(cluster: Cluster, plan: Plan) -> OldPods:
    """The pods that are older than the restored cluster, on the hosts that answer."""
    looks = {host: look for host, look in looks_at_pods(plan).items() if host in cluster.opened}
    outputs = await asyncio.gather(*(cluster.look(host, look) for host, look in looks.items()))
    return find_old_pods({host: read_ages(it.text) for host, it in zip(looks, outputs, strict=True) if not it.failure})


def old_pods_error(found: OldPods) -> HaltedError | None:
    """What to raise if pods watch with old revisions."""
    if not found:
        return None
    number = sum(len(names) for names in found.values())
    words = f"{count(number, 'pod')} on {', '.join(few(tuple(found)))} kept watches from before the restore"
    return HaltedError(f"{words}: changes may be missed until the containers restart", END_OLD_PODS)
