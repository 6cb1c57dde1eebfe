"""Judges: pure functions from a probe's answers to a verdict.

An exit status does not count if a look at the host can say more.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.http import parse_http
from orchestrator.core.model.outcome import Answer, Failure, Output, ProbeVerdict
from orchestrator.core.model.plan import Judge, Probe
from orchestrator.core.model.restored import Restored
from orchestrator.core.proof.agreement import judge_equal, read_answers
from orchestrator.core.proof.api_answers import single_object
from orchestrator.core.proof.restored import Shown, judge_member, judge_together
from orchestrator.core.text import to_int
from orchestrator.etcd.members import AnswerError, Range, parse_members, parse_range
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.nodes import read_lease, read_node


def judge(probe: Probe, outputs: Sequence[Output], *, hashed: bool = True) -> ProbeVerdict:
    """Return the verdict on a probe; ``outputs`` are the answers to its looks, in the same order."""
    answers = [(look.host, output) for look, output in zip(probe.looks, outputs, strict=True)]
    if probe.judge is Judge.NODE:  # the answers of some masters are enough
        return _judge_node(answers)
    silent = {host: _failure(output) for host, output in answers if output.failure}
    if silent:
        slow = tuple(host for host, output in answers if output.failure is Failure.TIMEOUT)
        return ProbeVerdict(Answer.UNKNOWN, silent, slow=slow)
    if probe.judge is Judge.EXIT:
        return _judge_exit(answers)
    if probe.judge is Judge.EQUAL:
        return judge_equal({host: read_answers(output.text) for host, output in answers}, probe.expect, hashed=hashed)
    expected = Restored.of_texts(probe.expect)
    shown = {host: read_shown(output) for host, output in answers}
    if probe.judge is Judge.MEMBER:
        (host,) = shown
        return judge_member(host, shown[host], expected)
    return judge_together(shown, expected)


def _failure(output: Output) -> str:
    return f"{output.failure}: {output.detail}" if output.detail else str(output.failure)


def _judge_exit(answers: list[tuple[str, Output]]) -> ProbeVerdict:
    reasons = {
        host: output.text.strip() or output.stderr.decode("utf-8", "replace").strip() or "not yet"
        for host, output in answers
        if output.exit_code != 0
    }
    if not reasons:
        return ProbeVerdict(Answer.YES)
    broken = any(output.exit_code not in (0, 1) for _, output in answers)
    return ProbeVerdict(Answer.UNKNOWN if broken else Answer.NO, reasons)


FACTS = {
    "lib/hashkv.sh": "hashkv_round round",
    "start/is_restored.sh": "armed files hashkv hashkv_now health kept last_words members witnessed",
    "workers/is_node_ready.sh": "leases minions served_lease served_node",
}


def read_shown(output: Output) -> Shown:
    """Parse the output of `is_restored.sh`."""
    facts = parse_facts(output.text)
    members = parse_http(facts.get("members", ""))
    return Shown(
        hashkv=parse_http(facts.get("hashkv", "")).body,
        hashkv_now=parse_http(facts.get("hashkv_now", "")).body,
        cluster_id=members.headers.get("x-etcd-cluster-id", ""),
        health=parse_http(facts.get("health", "")).body,
        files=facts.get("files", ""),
        kept=facts.get("kept", ""),
        armed=facts.get("armed", ""),
        witnessed=facts.get("witnessed", ""),
        hashkv_round=parse_http(facts.get("hashkv_round", "")).body,
        round_revision=to_int(facts.get("round", "")),
        members=_members(members.body),
        last_words=facts.get("last_words", ""),
    )


def _members(answer: str) -> frozenset[str]:
    """Read the ids of the members; empty if there is no such answer."""
    try:
        return frozenset(member.id for member in parse_members(answer))
    except AnswerError:
        return frozenset()


def _judge_node(answers: list[tuple[str, Output]]) -> ProbeVerdict:
    """Judge a worker: its own look comes first and prints its start time; then the masters' looks at its lease."""
    worker, restarted = answers[0]
    if restarted.failure:
        return ProbeVerdict(Answer.NO, {worker: "no answer yet"})
    if restarted.exit_code != 0:
        return ProbeVerdict(Answer.NO, {worker: restarted.text.strip() or "not restarted yet"})
    since = to_int((restarted.text.split() or [""])[-1])
    if not since:
        return ProbeVerdict(Answer.NO, {worker: "it does not say when it was restarted"})
    reasons, faults = [], []
    for _, output in answers[1:]:
        try:
            reasons += [] if output.failure else [_node_reason(output, since)]
        except (AnswerError, ObjectError, LookupError) as error:  # a host that cannot read the Node has no vote
            faults.append(f"cannot read its Node: {error}")
    if 2 * reasons.count("") > len(reasons):  # no master alone decides that the next workers may restart
        return ProbeVerdict(Answer.YES)
    return ProbeVerdict(Answer.NO, {worker: next(filter(None, (*reasons, *faults)), "no master knows its Node")})


def _node_reason(output: Output, since: int) -> str:
    """Return why that Node is not back; empty if it is. Raises AnswerError, ObjectError or LookupError.

    ``since`` is in seconds since 1970 by the worker's own clock, like the lease's renewal.
    """
    facts = parse_facts(output.text)
    lease = read_lease(_listed(facts.get("served_lease", "")) or _value(facts.get("leases", "")))
    node = read_node(_listed(facts.get("served_node", "")) or _value(facts.get("minions", "")))
    if lease.renewed_at_utc is None or lease.renewed_at_utc.timestamp() < since:
        return "its Node's lease was not renewed since the restart"
    if node.ready != "True":
        return "its Node is not Ready"
    return ""


def _listed(answer: str) -> bytes:
    """Return the object in an API server's answer; empty without an answer. Raises LookupError."""
    if not answer.strip():
        return b""
    found = single_object(answer)
    if found is None:
        raise LookupError("the API server does not have it")
    return json.dumps(found).encode()


def _value(answer: str) -> bytes:
    found: Range = parse_range(parse_http(answer).body)
    if not found.kvs:
        raise LookupError("not found in etcd")
    return bytes(found.kvs[0].value)
