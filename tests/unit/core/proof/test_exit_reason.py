"""Explaining why a member does not respond. The samples are real log lines of etcd 3.5 and 3.4."""

from __future__ import annotations

import pytest

from orchestrator.core.proof.restored import MAX_REASON_CHARS, explain_no_response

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
