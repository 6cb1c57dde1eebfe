"""Explaining why a member does not respond. The samples are real log lines of etcd 3.5 and 3.4."""

import pytest

from orchestrator.core.model.call import Exec
from orchestrator.core.model.outcome import Output, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Evaluator, Probe, Query
from orchestrator.core.verification.evaluators import evaluate_probe
from orchestrator.core.verification.exits import ExitWatch, as_final, explain_lasting_exit
from orchestrator.core.verification.restored import MAX_REASON_CHARS, explain_no_response
from tests.support.facts_text import fact

FATAL = (
    r'{"level":"fatal","ts":"2026-12-18T18:43:54.796Z","caller":"etcdmain/etcd.go:203","msg":"discovery failed",'
    r'"error":"couldn'
    "'"
    r't find local name \"a\" in the initial cluster configuration","stacktrace":"go.etcd.io/etcd/server\n\t/tmp'
)


@pytest.mark.parametrize(
    "line",
    [FATAL, f"2026-12-18T18:43:54.796Z stderr F {FATAL}", '{"log":"' + FATAL.replace("\\", "\\\\").replace('"', r"\"")],
    ids=["journal", "pod", "Docker"],
)
def test_fatal_log_line_yields_message_and_error(line: str) -> None:
    reason = 'discovery failed: couldn\'t find local name "a" in the initial cluster configuration'
    assert explain_no_response(line) == f"etcd has exited: {reason}"


def test_other_lines_are_shown_verbatim() -> None:
    line = "2026-12-18 18:43:54.796 C | etcdmain: cannot listen on 10.0.0.1:2380"
    assert explain_no_response(f"{line}\n") == f"etcd has exited: {line}"
    assert len(explain_no_response("x" * 5000)) < MAX_REASON_CHARS + 20
    assert explain_no_response("") == "no response on the peer port yet"


@pytest.mark.parametrize(
    "error",
    [
        "listen tcp 10.0.0.1:2380: bind: address already in use",
        "cannot fetch cluster info from peer urls",
        "failed to verify flags: failed to resolve https://etcd0:2380",
        "open /etc/etcd/peer.crt: no such file or directory",
    ],
)
def test_exit_that_may_pass_is_not_lasting(error: str) -> None:
    assert explain_lasting_exit(f"panic: {error}") is None


@pytest.mark.parametrize("error", ["membership: too many learner members in cluster", "wal: file not found"])
def test_data_that_etcd_rejects_is_a_lasting_exit(error: str) -> None:
    assert explain_lasting_exit(f"panic: {error}")


def test_resumed_run_fails_only_after_a_new_exit() -> None:
    watch = ExitWatch(started_earlier={"m1"})
    old, new = (ProbeVerdict(ProbeAnswer.NO, exits={"m1": line}) for line in ("old", "new"))
    assert not watch.is_hopeless(old, 0)
    assert not watch.is_hopeless(old, 300)
    assert not watch.is_hopeless(new, 301)
    assert watch.is_hopeless(new, 330)


def test_wait_for_a_joining_member_sees_its_exit() -> None:
    probe = Probe(looks=(Query(host="m1", call=Exec(argv=("true",))),), judge=Evaluator.STARTED)
    exited = evaluate_probe(probe, [Output(0, fact("last_words", FATAL).encode())])
    assert list(exited.exits) == ["m1"]
    response = fact("members", "HTTP/1.1 200 OK\r\nX-Etcd-Cluster-Id: 5f1c\r\n\r\n[]")
    assert evaluate_probe(probe, [Output(0, response.encode())]).answer is ProbeAnswer.YES


def test_wait_ends_once_it_has_seen_a_pod_die_three_times():
    watch = ExitWatch(())
    for restart in (7, 7, 7, 8, 9):
        verdict = ProbeVerdict(ProbeAnswer.NO, {"a": f"no response; kube-apiserver keeps exiting (restart {restart})"})
        assert watch.is_hopeless(verdict, 0) == (restart == 9)
    assert as_final(verdict, ["a"]).answer is ProbeAnswer.WRONG
    assert as_final(verdict, ["a", "serving"]).answer is ProbeAnswer.NO


def test_kubelet_that_keeps_exiting_ends_the_wait_for_etcd() -> None:
    line = "kubelet exits at every start (2 times): cannot resolve the node's name"
    reason = explain_lasting_exit(line)
    assert reason is not None
    assert reason.startswith(f"{line}; waiting will not help")
