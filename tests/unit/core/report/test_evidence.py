"""Text and JSON output of what a restored cluster contains."""

import json

from orchestrator.adapters.screen.result_tables import print_evidence
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.cost import ResourceCount
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.model.restored_state import restored_state
from orchestrator.core.report.runs.evidence import MAX_RESOURCE_ROWS, evidence_lines, resource_rows
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.evidence import Evidence, KeyStatistics, MemberEvidence, ResourceEvidence
from tests.support import builders
from tests.support.screens import Printed, assert_golden
from tests.unit.core.report.sample_evidence import COUNTS, REVISION, SNAPSHOT, evidence, member


def test_evidence_matches_golden_file(printed: Printed) -> None:
    text = printed(print_evidence, restored_state(SNAPSHOT), evidence())
    assert_golden("evidence-80.txt", text)


def test_unreachable_member_and_unexpected_member_id(printed: Printed) -> None:
    unreachable = MemberEvidence(host="master-2", member="etcd1", id_predicted="abc")
    unexpected = member(0, id="1234", alarms=("NOSPACE",), compacted_revision=REVISION + 10, keys_then=None)
    sample = evidence(
        members=(unexpected, unreachable), resources=(), stale=(), missing=("the keys could not be read: no",)
    )
    assert_golden("evidence-odd.txt", printed(print_evidence, restored_state(SNAPSHOT), sample, width=100))


def test_unreadable_evidence_shows_reason(printed: Printed) -> None:
    sample = Evidence(revision=REVISION, snapshot_keys=3, missing=("master-1: no response",))
    text = printed(print_evidence, restored_state(SNAPSHOT), sample)
    assert "not read  master-1: no response" in text
    reason, advice = evidence_lines(sample)
    assert reason == ("not read", "master-1: no response")
    assert advice[1].startswith("no action is needed")


def test_long_resource_list_is_truncated() -> None:
    rows = tuple(
        ResourceEvidence(resource=f"kind-{number}", before=None, snapshot=0, now=number) for number in range(30)
    )
    lines = list(resource_rows(evidence(resources=rows)))
    assert len(lines) == 1 + MAX_RESOURCE_ROWS + 2
    assert lines[1] == ("kind-29", "-", "0", "29")
    assert lines[-2][0] == "9 more resources (all with --json)"
    assert lines[-1] == ("1 resource with equal counts", "-", "0", "0")


def test_node_of_a_connected_host_is_not_stale() -> None:
    key_statistics = KeyStatistics("/registry/", REVISION)
    for key in ("minions/w1", "minions/w2", "leases/kube-node-lease/w1"):
        key_statistics.add(f"/registry/{key}".encode(), 5)
    (stale,) = key_statistics.stale_objects(builders.masters()["master-1"], IN_RUNBOOK, {"w1"})
    assert stale.name == "w2"


def test_no_node_is_stale_without_node_leases() -> None:
    key_statistics = KeyStatistics("/registry/", REVISION)
    key_statistics.add(b"/registry/minions/w1", 5)
    assert key_statistics.stale_objects(builders.masters()["master-1"], IN_RUNBOOK) == ()


def test_previous_count_is_unknown_without_comparison() -> None:
    key_statistics = KeyStatistics("/registry/", REVISION)
    key_statistics.add(b"/registry/pods/a/b", 5)
    uncompared = (ResourceCount(resource="nodes", snapshot=2, live=None),)
    assert [
        (row.resource, row.before, row.snapshot, row.now) for row in key_statistics.resource_counts(uncompared)
    ] == [
        ("nodes", None, 2, 0),
        ("pods", None, 0, 1),
    ]
    assert key_statistics.resource_counts(COUNTS)[-1].before == 12_000


def test_evidence_json() -> None:
    document = json.loads(CompletedRun(builders.plan(), RunResult(), 1.0, evidence()).document().model_dump_json())[
        "evidence"
    ]
    assert document["members"][0]["hash_kv"] == str(SNAPSHOT.hash_kv)
    assert document["stale"][0] == {"kind": "node", "name": "w2", "host": "", "command": "kubectl delete node/w2"}
    assert {row["resource"]: row["now"] for row in document["resources"]}["pods"] == 2


def test_check_follows_a_join_that_leaves_an_alarm():
    join = builders.plan().model_copy(update={"kind": PlanKind.JOIN})
    alarmed = evidence(members=(evidence().members[0].model_copy(update={"alarms": ("CORRUPT",)}),))
    completed = CompletedRun(join, RunResult(), 1.0, alarmed, render=lambda step: step.command)
    assert completed.lines()[-1] == ("next", "check")
