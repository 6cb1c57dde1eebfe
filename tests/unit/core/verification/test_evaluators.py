"""How each evaluator turns the hosts' output into a verdict."""

import base64
import json
from datetime import UTC, datetime

import pytest

from harness.kubernetes_objects import lease_bytes, node_bytes
from orchestrator.core.hosts.queries import RawHttpResponse, parse_http
from orchestrator.core.model.call import Exec
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Failure, Output, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Evaluator, Probe, Query
from orchestrator.core.verification.evaluators import evaluate_probe, needs_snapshots, read_restore_output
from orchestrator.core.verification.snapshot_hashes import fill_in_failure
from tests.support.facts_text import MARK, facts_text

RESTARTED_AT = 1_795_360_500


def probe(*hosts: str, by: Evaluator = Evaluator.EXIT, **expect: str) -> Probe:
    return Probe(looks=tuple(Query(host=host, call=Exec(argv=("true",))) for host in hosts), judge=by, expect=expect)


def facts_output(**facts: str) -> bytes:
    return facts_text(facts).encode()


# --- Exit statuses --------------------------------------------------------------------------------------


def test_exit_0_on_all_hosts_is_yes() -> None:
    assert evaluate_probe(probe("a", "b"), [Output(0), Output(0)]) == ProbeVerdict(ProbeAnswer.YES)


@pytest.mark.parametrize(
    ("output", "verdict"),
    [
        (Output(1, b"port 2380 still listens\n"), ProbeVerdict(ProbeAnswer.NO, {"b": "port 2380 still listens"})),
        (Output(1, b"", b"on stderr\n"), ProbeVerdict(ProbeAnswer.NO, {"b": "on stderr"})),
        (Output(1), ProbeVerdict(ProbeAnswer.NO, {"b": "not yet"})),
        (Output(127, b"", b"sh: not found"), ProbeVerdict(ProbeAnswer.UNKNOWN, {"b": "sh: not found"})),
        (
            Output(None, failure=Failure.UNREACHABLE, detail="timed out"),
            ProbeVerdict(ProbeAnswer.UNKNOWN, {"b": "unreachable: timed out"}),
        ),
        (Output(None, failure=Failure.SUDO), ProbeVerdict(ProbeAnswer.UNKNOWN, {"b": "sudo"})),
    ],
)
def test_failure_on_one_host(output: Output, verdict: ProbeVerdict) -> None:
    assert evaluate_probe(probe("a", "b"), [Output(0), output]) == verdict


def test_missing_output_raises() -> None:
    with pytest.raises(ValueError, match="argument"):
        evaluate_probe(probe("a", "b"), [Output(0)])


# --- The proof ------------------------------------------------------------------------------------------

EXPECT = {"revision": "48213", "compacted_revision": "41000", "hash_kv": "77"}
HASHKV = 'HTTP/1.0 200 OK\r\n\r\n{"header":{"revision":48213},"hash":77,"compact_revision":41000}'
VERIFIED = {
    "hashkv": HASHKV,
    "hashkv_now": HASHKV,
    "members": "HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: cdf8\r\n\r\n[]",
    "health": 'HTTP/1.0 200 OK\r\n\r\n{"health":"true"}',
    "files": "1 2 3 4 /member/snap/db\n1 3 3 4 /member/wal/0.wal\n",
    "kept": "none\n",
    "armed": "",
}


def test_output_of_is_restored_is_parsed() -> None:
    parsed = read_restore_output(Output(0, facts_output(**VERIFIED)))
    assert parsed.cluster_id == "cdf8"
    assert json.loads(parsed.hashkv)["hash"] == 77
    assert parsed.health == '{"health":"true"}'
    assert (parsed.files, parsed.old_files, parsed.armed) == (
        "1 2 3 4 /member/snap/db\n1 3 3 4 /member/wal/0.wal\n",
        "none\n",
        "",
    )


def test_empty_output_is_inconclusive() -> None:
    verdict = evaluate_probe(probe("a", by=Evaluator.MEMBER, **EXPECT), [Output(1)])
    assert verdict.answer is ProbeAnswer.NO


def test_leftover_restore_file_passes_member_verification_but_not_cluster_verification() -> None:
    output = Output(0, facts_output(**VERIFIED))
    assert evaluate_probe(probe("a", by=Evaluator.MEMBER, **EXPECT), [output]).answer is ProbeAnswer.YES
    assert evaluate_probe(probe("a", "b", by=Evaluator.AGREE, **EXPECT), [output, output]).answer is ProbeAnswer.YES
    armed = Output(0, facts_output(**VERIFIED | {"armed": "restore.db\n"}))
    # The file that would trigger another restore is removed between verifying the member and the cluster.
    assert evaluate_probe(probe("a", by=Evaluator.MEMBER, **EXPECT), [armed]).answer is ProbeAnswer.YES
    assert evaluate_probe(probe("a", "b", by=Evaluator.AGREE, **EXPECT), [output, armed]).answer is ProbeAnswer.NO


def test_unreachable_member_makes_verdict_unknown() -> None:
    outputs = [Output(0, facts_output(**VERIFIED)), Output(None, failure=Failure.TIMEOUT)]
    assert evaluate_probe(probe("a", "b", by=Evaluator.AGREE, **EXPECT), outputs) == ProbeVerdict(
        ProbeAnswer.UNKNOWN, {"b": "timeout"}, slow=("b",)
    )


@pytest.mark.parametrize("evaluator", [Evaluator.AGREE, Evaluator.EQUAL])
def test_member_is_not_verified_until_its_snapshot_is_hashed(evaluator: Evaluator) -> None:
    placeholder = "HTTP/1.0 200 OK\r\n\r\n<from snapshot: hash at 0>"
    waiting = Output(0, facts_output(**VERIFIED | {"hashkv": placeholder, "hashkv_now": placeholder}))
    verified = Output(0, facts_output(**VERIFIED))
    barrier = probe("a", "b", by=evaluator, **EXPECT)
    assert evaluate_probe(barrier, [verified, waiting]).answer is ProbeAnswer.NO
    assert needs_snapshots(barrier, [verified, waiting])
    assert not needs_snapshots(barrier, [Output(0), waiting])
    failed = Output(0, fill_in_failure(waiting.text, "disk full").encode())
    reasons = {"b": "cannot compute its HashKV from a snapshot: disk full"}
    assert evaluate_probe(barrier, [verified, failed]) == ProbeVerdict(ProbeAnswer.NO, reasons)


# --- A worker's Node ------------------------------------------------------------------------------------


def range_response(value: bytes | None) -> str:
    """Return the response of etcd's gateway to a range request."""
    kvs = [] if value is None else [{"key": "aw==", "value": base64.b64encode(value).decode()}]
    return "HTTP/1.0 200 OK\r\n\r\n" + json.dumps({"header": {"revision": "9"}, "kvs": kvs})


def node_output(renewed_after_s: int = 5, *, ready: bool = True) -> Output:
    """Return the output of `is_node_ready.sh` for a Lease renewed ``renewed_after_s`` after the restart."""
    renewed = datetime.fromtimestamp(RESTARTED_AT + renewed_after_s, UTC)
    lease, node = lease_bytes("worker-1", "worker-1", renewed), node_bytes("worker-1", ready, renewed)
    return Output(0, facts_output(leases=range_response(lease), minions=range_response(node)))


def evaluate_node(*outputs: Output, since: Output | None = None) -> tuple[ProbeAnswer, str]:
    hosts = [f"master-{number + 1}" for number in range(len(outputs))]
    verdict = evaluate_probe(
        probe("worker-1", *hosts, by=Evaluator.NODE), [since or Output(0, b"%d\n" % RESTARTED_AT), *outputs]
    )
    return verdict.answer, verdict.reasons.get("worker-1", "")


def test_node_ready_since_restart() -> None:
    assert evaluate_node(node_output()) == (ProbeAnswer.YES, "")
    assert evaluate_node(node_output(0)) == (ProbeAnswer.YES, "")


@pytest.mark.parametrize(("ready", "answer"), [("True", ProbeAnswer.YES), ("False", ProbeAnswer.NO)])
def test_node_encrypted_in_etcd_is_read_from_api_server(ready: str, answer: ProbeAnswer) -> None:
    lease = {"kind": "Lease", "spec": {"renewTime": datetime.fromtimestamp(RESTARTED_AT, UTC).isoformat()}}
    node = {"kind": "Node", "status": {"conditions": [{"type": "Ready", "status": ready}]}}
    stdout = facts_output(
        leases=range_response(b"k8s:enc:aescbc:"), served_lease=json.dumps(lease), served_node=json.dumps(node)
    )
    assert evaluate_node(Output(0, stdout))[0] is answer


@pytest.mark.parametrize(
    ("after_s", "ready", "answer"), [(0, True, ProbeAnswer.YES), (-1, True, ProbeAnswer.NO), (5, False, ProbeAnswer.NO)]
)
def test_node_without_lease_is_evaluated_by_its_heartbeat(after_s: int, ready: bool, answer: ProbeAnswer) -> None:
    node = node_bytes("worker-1", ready, datetime.fromtimestamp(RESTARTED_AT + after_s, UTC))
    assert (
        evaluate_node(Output(0, facts_output(leases=range_response(None), minions=range_response(node))))[0] is answer
    )


def test_heartbeat_does_not_make_up_for_a_stale_lease() -> None:
    node = parse_facts(node_output().text)["minions"]
    stale_lease = parse_facts(node_output(-1).text)["leases"]
    assert evaluate_node(Output(0, facts_output(leases=stale_lease, minions=node)))[0] is ProbeAnswer.NO


def test_majority_of_reachable_masters_decides() -> None:
    unreachable = Output(None, failure=Failure.UNREACHABLE)
    assert evaluate_node(unreachable, node_output(), unreachable) == (ProbeAnswer.YES, "")
    assert evaluate_node(node_output(), node_output(), node_output(ready=False)) == (ProbeAnswer.YES, "")
    assert evaluate_node(node_output(), node_output(ready=False), node_output(ready=False)) == (
        ProbeAnswer.NO,
        "its Node is not Ready",
    )
    assert evaluate_node() == (ProbeAnswer.NO, "no master reported its Node")


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        (node_output(-1), "its Node's lease was not renewed since the restart"),
        (node_output(ready=False), "its Node is not Ready"),
        (Output(0, facts_output(leases=range_response(None))), "cannot read its Node: not found in etcd"),
        (
            Output(0, facts_output(leases=range_response(b"k8s:enc:aescbc:"))),
            "cannot read its Node: the object is encrypted at rest",
        ),
        (Output(0, facts_output(leases="")), "cannot read its Node: invalid response from etcd"),
        (Output(0), "cannot read its Node"),
    ],
)
def test_node_not_ready_since_restart(output: Output, expected: str) -> None:
    answer, reason = evaluate_node(output)
    assert answer is ProbeAnswer.NO
    assert reason.startswith(expected)


@pytest.mark.parametrize(
    ("since", "expected"),
    [
        (Output(None, failure=Failure.UNREACHABLE), "no response yet"),
        (Output(1, b"not rebooted yet\n"), "not rebooted yet"),
        (Output(1), "not restarted yet"),
        (Output(0), "it did not report when it was restarted"),
    ],
)
def test_worker_not_restarted(since: Output, expected: str) -> None:
    assert evaluate_node(node_output(), since=since) == (ProbeAnswer.NO, expected)


# --- Output formats -------------------------------------------------------------------------------------


def test_parse_facts_ignores_truncated_fact_and_surrounding_text() -> None:
    complete = facts_text({"first": "one\n", "second": f"two\n{MARK[:-1]} lines", "empty": ""})
    assert parse_facts(complete) == {"first": "one\n", "second": f"two\n{MARK[:-1]} lines", "empty": ""}
    assert parse_facts(complete[: complete.index("lines") + 6]) == {"first": "one\n"}
    assert parse_facts("Welcome to master-1!\n" + complete)["first"] == "one\n"
    assert parse_facts(f"{complete}and more\n") == parse_facts(complete)
    assert parse_facts("") == parse_facts("\n one\n") == {}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("HTTP/1.0 200 OK\r\nA: b\r\n\r\nbody\r\n\r\nmore", RawHttpResponse(200, {"a": "b"}, "body\n\nmore")),
        ("HTTP/1.1 503 Service Unavailable\n\n", RawHttpResponse(503, {}, "")),
        ("HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: ce83\r\n\r\n", RawHttpResponse(200, {"x-etcd-cluster-id": "ce83"}, "")),
        ("", RawHttpResponse()),
        ("curl: (7) Failed to connect", RawHttpResponse()),
    ],
)
def test_http_responses_are_parsed(text: str, expected: RawHttpResponse) -> None:
    assert parse_http(text) == expected
