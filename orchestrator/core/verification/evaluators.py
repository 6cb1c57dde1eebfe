"""Functions that turn the output of a probe into a verdict.

Wherever a query can inspect a host's state, the verdict rests on that state, not on the exit status of the command that
was meant to change the state.
"""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from orchestrator.core.hosts.queries import parse_http
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Failure, Output, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Evaluator, Probe
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.text import join_lines, to_int
from orchestrator.core.verification.agreement import evaluate_equal, evaluate_started, read_agreement_output
from orchestrator.core.verification.api_queries import single_object
from orchestrator.core.verification.exits import explain_lasting_exit
from orchestrator.core.verification.restored import RestoreOutput, evaluate_cluster, evaluate_member
from orchestrator.core.verification.snapshot_hashes import has_placeholder
from orchestrator.etcd.members import Range, ResponseError, parse_members, parse_range
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.leases import read_lease
from orchestrator.kubernetes.nodes import read_heartbeat_s, read_node


def evaluate_probe(probe: Probe, outputs: Sequence[Output], *, hashed: bool = True) -> ProbeVerdict:
    """Return the verdict on a probe. ``outputs`` are the results of its queries, in the same order.

    ``hashed`` matters only when members are compared with one another. If it is false, the outputs contain no hashes,
    and yes only means that the members are ready to be compared.
    """
    host_outputs = [(query.host, output) for query, output in zip(probe.looks, outputs, strict=True)]
    if probe.judge is Evaluator.NODE:  # this evaluator does not need a response from every master
        return _evaluate_node(host_outputs)
    unreachable = {host: _describe_failure(output) for host, output in host_outputs if output.failure}
    if unreachable:
        slow = tuple(host for host, output in host_outputs if output.failure is Failure.TIMEOUT)
        return ProbeVerdict(ProbeAnswer.UNKNOWN, unreachable, slow=slow)
    if probe.judge is Evaluator.EXIT:
        return _evaluate_exit(host_outputs)
    verdict = _evaluate_members(probe, host_outputs, hashed=hashed)
    if verdict.answer is not ProbeAnswer.NO:
        return verdict
    lines = {host: parse_facts(output.text).get("last_words", "") for host, output in host_outputs}
    return replace(verdict, exits={host: line for host, line in lines.items() if explain_lasting_exit(line)})


def _evaluate_members(probe: Probe, host_outputs: list[tuple[str, Output]], *, hashed: bool) -> ProbeVerdict:
    if probe.judge is Evaluator.STARTED:
        ((host, output),) = host_outputs
        return evaluate_started(host, read_agreement_output(output.text))
    if probe.judge is Evaluator.EQUAL:
        return evaluate_equal(
            {host: read_agreement_output(output.text) for host, output in host_outputs}, probe.expect, hashed=hashed
        )
    expected = RestoredState.from_texts(probe.expect)
    members = {host: read_restore_output(output) for host, output in host_outputs}
    if probe.judge is Evaluator.MEMBER:
        (host,) = members
        return evaluate_member(host, members[host], expected)
    return evaluate_cluster(members, expected)


def needs_snapshots(probe: Probe, outputs: Sequence[Output]) -> bool:
    """Return whether to compute hashes from snapshots now. Downloads are wasted while any member lacks a quorum."""
    if probe.judge not in (Evaluator.AGREE, Evaluator.EQUAL) or not any(
        has_placeholder(output.text) for output in outputs
    ):
        return False
    return all(read_agreement_output(output.text).healthy for output in outputs)


def _describe_failure(output: Output) -> str:
    return f"{output.failure}: {output.detail}" if output.detail else str(output.failure)


def _printed_reason(output: Output) -> str:
    return join_lines(output.text) or join_lines(output.stderr.decode("utf-8", "replace")) or "not yet"


def _evaluate_exit(host_outputs: list[tuple[str, Output]]) -> ProbeVerdict:
    reasons = {host: _printed_reason(output) for host, output in host_outputs if output.exit_code != 0}
    if not reasons:
        return ProbeVerdict(ProbeAnswer.YES)
    has_error = any(output.exit_code not in (0, 1) for _, output in host_outputs)
    return ProbeVerdict(ProbeAnswer.UNKNOWN if has_error else ProbeAnswer.NO, reasons)


def read_restore_output(output: Output) -> RestoreOutput:
    """Parse the output of `start/is_restored.sh`, which reports the state of a restored etcd member."""
    facts = parse_facts(output.text)
    members = parse_http(facts.get("members", ""))
    return RestoreOutput(
        hashkv=parse_http(facts.get("hashkv", "")).body,
        hashkv_now=parse_http(facts.get("hashkv_now", "")).body,
        cluster_id=members.headers.get("x-etcd-cluster-id", ""),
        health=parse_http(facts.get("health", "")).body,
        files=facts.get("files", ""),
        old_files=facts.get("kept", ""),
        armed=facts.get("armed", ""),
        hashkv_at_start=facts.get("witnessed", ""),
        hashkv_round=parse_http(facts.get("hashkv_round", "")).body,
        round_revision=to_int(facts.get("round", "")),
        members=_member_ids(members.body),
        fatal_log_line=facts.get("last_words", ""),
    )


def _member_ids(body: str) -> frozenset[str]:
    """Return the ids in a member list, or an empty set if the response is not a member list."""
    try:
        return frozenset(member.id for member in parse_members(body))
    except ResponseError:
        return frozenset()


def _evaluate_node(host_outputs: list[tuple[str, Output]]) -> ProbeVerdict:
    """Evaluate whether a worker has restarted and its Node is Ready again.

    The first output comes from the worker, and ends with the time of the restart. The other outputs come from the
    masters, which read the worker's Node and lease.
    """
    worker, worker_output = host_outputs[0]
    if worker_output.failure:
        return ProbeVerdict(ProbeAnswer.NO, {worker: "no response yet"})
    if worker_output.exit_code != 0:
        return ProbeVerdict(ProbeAnswer.NO, {worker: join_lines(worker_output.text) or "not restarted yet"})
    words = worker_output.text.split()
    restarted_at_s = to_int(words[-1]) if words else 0
    if not restarted_at_s:
        return ProbeVerdict(ProbeAnswer.NO, {worker: "it did not report when it was restarted"})
    responses = [output for _, output in host_outputs[1:] if not output.failure]
    return _count_votes(worker, responses, restarted_at_s)


def _count_votes(worker: str, responses: Sequence[Output], restarted_at_s: int) -> ProbeVerdict:
    """Evaluate what the masters report about the worker's Node. A master that cannot read the Node has no vote."""
    approvals = 0
    objections = []
    faults = []
    for output in responses:
        try:
            reason = _node_pending_reason(output, restarted_at_s)
        except KeyError, IndexError:
            faults.append("cannot read its Node: the response is incomplete")
        except (ResponseError, ObjectError, LookupError) as error:
            faults.append(f"cannot read its Node: {error}")
        else:
            if reason:
                objections.append(reason)
            else:
                approvals += 1
    # Require a majority, so that one faulty master cannot allow the next batch of workers to restart.
    if approvals > len(objections):
        return ProbeVerdict(ProbeAnswer.YES)
    reasons = [*objections, *faults, "no master reported its Node"]
    return ProbeVerdict(ProbeAnswer.NO, {worker: reasons[0]})


def _node_pending_reason(output: Output, restarted_at_s: int) -> str | None:
    """Return why the Node is not Ready yet, or None if it is. Raises ResponseError, ObjectError or LookupError.

    ``restarted_at_s`` is in seconds since 1970 by the worker's own clock. The lease's renewal time comes from the same
    clock, so the two can be compared.
    """
    facts = parse_facts(output.text)
    if _is_ready_without_lease(facts, restarted_at_s):
        return None
    lease = read_lease(_find_lease(facts))
    node = read_node(_find_node(facts))
    if lease.renewed_at_utc is None or lease.renewed_at_utc.timestamp() < restarted_at_s:
        return "its Node's lease was not renewed since the restart"
    if node.ready != "True":
        return "its Node is not Ready"
    return None


def _is_ready_without_lease(facts: Mapping[str, str], restarted_at_s: int) -> bool:
    """Return whether a Node that has no Lease, as before Kubernetes 1.14, has reported Ready since the restart."""
    with suppress(ResponseError, ObjectError, LookupError):
        if _find_lease(facts):
            return False
    with suppress(ResponseError, ObjectError, LookupError):
        node = _find_node(facts)
        heartbeat_s = read_heartbeat_s(node)
        return read_node(node).ready == "True" and heartbeat_s > 0 and heartbeat_s >= restarted_at_s
    return False


def _find_lease(facts: Mapping[str, str]) -> bytes:
    return _object_from_api(facts.get("served_lease", "")) or _object_from_etcd(facts.get("leases", ""))


def _find_node(facts: Mapping[str, str]) -> bytes:
    return _object_from_api(facts.get("served_node", "")) or _object_from_etcd(facts.get("minions", ""))


def _object_from_api(response: str) -> bytes:
    """Return the object in an API server's response, or no bytes if there was no response. Raises LookupError."""
    if not response.strip():
        return b""
    api_object = single_object(response)
    if api_object is None:
        raise LookupError("the API server does not have it")
    return json.dumps(api_object).encode()


def _object_from_etcd(response: str) -> bytes:
    key_range: Range = parse_range(parse_http(response).body)
    if not key_range.kvs:
        raise LookupError("not found in etcd")
    return bytes(key_range.kvs[0].value)
