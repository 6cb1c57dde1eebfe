"""The queries that find and release parked pods, and what their responses mean."""

from collections.abc import Collection, Iterable, Sequence
from copy import replace

from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.parking import ParkedPod, ReplacementPod
from orchestrator.core.model.plan import Phase, Plan, Query
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.runs.result import StillParked
from orchestrator.core.text import join_names, one_per_line, truncate_list, with_advice
from orchestrator.errors import HaltedError

PARKED_SCRIPT = "api/parked.sh"
GONE_SCRIPT = "api/gone_pods.sh"
RELEASES_PER_CALL = 20
"""How many pods one call releases. Each takes a process on the master."""


def planned_pods(plan: Plan) -> tuple[ParkedPod, ...]:
    return plan.parking.pods if plan.parking else ()


def planned_queries(plan: Plan, file: str) -> list[Query]:
    queries = [*phase.queries for phase in plan.phases]
    return [query for query in queries if _runs_file(query, file)]


def can_release(phases: Iterable[Phase]) -> bool:
    return any(_runs_file(query, PARKED_SCRIPT) for phase in phases for query in phase.queries)


def left_parked(plan: Plan) -> tuple[StillParked, ...]:
    """Return the pods that are parked in the data to which an undo returns, if the undo cannot release them."""
    if plan.parking is None or not plan.kind.reverts_a_run or plan.is_edited_rollback:
        return ()
    reason = f"an earlier restore parked it, and this {plan.kind} cannot verify that its replacement pod has terminated"
    return tuple(StillParked(pod, reason) for pod in plan.parking.parked_before)


def _runs_file(query: Query, file: str) -> bool:
    return isinstance(query.call, Script) and query.call.file == file


def with_pods(query: Query, items: Iterable[str]) -> Script:
    assert isinstance(query.call, Script)
    return replace(query.call, values={**query.call.values, "pods": tuple(items)})


def release_item(pod: ParkedPod) -> str:
    return f"{pod.name}/{pod.uid}/{pod.node}"


def replacement_item(replacement: ReplacementPod) -> str:
    if not replacement.uid:
        return "newer"
    if replacement.mounts:
        return f"{replacement.uid}={','.join(replacement.mounts)}"
    return replacement.uid


def complete_lines(output: Output) -> list[str] | None:
    """Return the lines of either script's response, or None if the host or its API server has not responded."""
    lines = output.text.splitlines()
    if output.failure or lines[-1:] != ["end"]:
        return None
    return lines[:-1]


def refusals(pods: Sequence[ParkedPod], lines: Iterable[str]) -> dict[str, str]:
    """Return why the API server has not released a pod, by UID."""
    answers: dict[str, str] = {}
    for line in lines:
        uid, _, answer = line.partition(" ")
        if not answers.get(uid, "").startswith("2"):  # a retry with other credentials finds that pod released
            answers[uid] = answer.strip()
    reasons = {}
    for pod in pods:
        answer = answers.get(pod.uid, "")
        if not answer or answer.startswith("000"):
            reasons[pod.uid] = "no API server responded to the request to release it"
        elif answer.startswith("504"):
            reasons[pod.uid] = f"its release timed out; check the admission webhooks for pods/binding: {answer}"
        elif not answer.startswith("2"):
            reasons[pod.uid] = f"the API server refused to release it: {answer}"
    return reasons


def describe_wait(replacements: Iterable[ReplacementPod], silent_hosts: Collection[str] = ()) -> str:
    hosts = sorted({replacement.host for replacement in replacements})
    silent = [host for host in hosts if host in silent_hosts]
    if silent:
        return f"its replacement pod may still be running on {join_names(silent)}, which the run cannot query"
    if hosts:
        return f"its replacement pod may still be running, or have its volume mounted, on {join_names(hosts)}"
    return "the run has not released it yet"


def parked_error(plan: Plan, parked: Iterable[StillParked]) -> HaltedError | None:
    """Return the error that keeps the run open. Only the operator can release a pod that waits for a skipped worker."""
    skipped = {host.name for host in plan.inventory.skipped}
    waiting = []
    for entry in parked:
        hosts = {replacement.host for replacement in entry.pod.rivals}
        if hosts.isdisjoint(skipped):
            waiting.append(entry)
    if not waiting:
        return None
    lines = truncate_list([f"{entry.pod.name}: {entry.reason}" for entry in waiting])
    advice = "`resume` retries; to skip a worker that is lost for good, add --without WORKER"
    return HaltedError(with_advice(one_per_line("pods are still parked", lines), advice), suggest_resume(plan.run))
