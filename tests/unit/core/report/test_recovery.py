"""Text and JSON output of an object recovery."""

from dataclasses import replace

from harness.next_steps import render_after
from orchestrator.adapters.screen.layout import print_pairs
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.objects.recovery import (
    RecoveryAction,
    RecoveryItem,
    RecoveryOutcome,
    RecoveryPlan,
    sort_for_writing,
)
from orchestrator.core.report.objects.recovery import (
    RecoveryResult,
    recovery_json,
    recovery_lines,
    recovery_result_lines,
)
from orchestrator.core.report.objects.undo import UndoReport
from orchestrator.kubernetes.registry import ObjectKey
from tests.support.screens import Printed, assert_golden
from tests.unit.core.changes.recorded_cluster import Cluster

PASSWORD = {"data": {"password": "hunter2"}}


def item(resource: str, name: str, action: RecoveryAction = RecoveryAction.CREATE, reason: str = "") -> RecoveryItem:
    namespace = "" if resource in ("namespaces", "persistentvolumes") else "shop"
    return RecoveryItem(ObjectKey(resource, namespace, name), action, reason, PASSWORD)


DELETED_NAMESPACE = RecoveryPlan(
    sort_for_writing(
        (
            item("deployments", "web"),
            item("persistentvolumeclaims", "data"),
            item("persistentvolumes", "pv-7", RecoveryAction.RECONNECT, "to shop/data"),
            item("secrets", "login"),
            item("namespaces", "shop"),
            item("configmaps", "prices"),
            item("configmaps", "flags"),
            item("pods", "web-6f5-x7k2p", RecoveryAction.RECREATED_BY_CONTROLLER),
            item("jobs", "import", RecoveryAction.FINISHED),
        )
    ),
    {},
)
WITH_PROBLEMS = RecoveryPlan(
    (
        item("ingress", "web"),
        item(
            "configmaps", "flags", RecoveryAction.DIFFERS, "data.tea; written at 2026-11-22T09:00:00Z by kubectl-edit"
        ),
        item("secrets", "login", RecoveryAction.UNREADABLE, "the object is encrypted at rest: aescbc key1"),
    ),
    {ObjectKey("ingress", "shop", "web"): "exceeded\x1b[31m quota"},
)


def test_plan_lists_objects_in_creation_order(printed: Printed) -> None:
    lines = tuple(recovery_lines("/backups/prod-1-20261122T020000Z.db", "prod-1", DELETED_NAMESPACE))
    text = printed(print_pairs, lines, width=120)
    assert_golden("recovery-120.txt", text)
    assert "hunter2" not in text


def test_long_list_of_one_resource_hides_no_other() -> None:
    maps = [item("configmaps", f"map-{number}", RecoveryAction.REPLACE, f"data.{number}") for number in range(12)]
    plan = RecoveryPlan((*maps, item("deployments", "web", RecoveryAction.REPLACE, "spec.replicas")), {})
    texts = [text for _, text in recovery_lines("a.db", "prod-1", plan)]
    assert texts[-2:] == ["and 2 more", "deployments shop/web: spec.replicas"]


def test_scattered_reason_is_said_once() -> None:
    reasons = ["", "without its owner"] * 20
    maps = [item("configmaps", f"map-{number}", RecoveryAction.CREATE, why) for number, why in enumerate(reasons)]
    lines = recovery_lines("a.db", "prod-1", RecoveryPlan(tuple(maps), {}))
    assert sum("without its owner" in text for _, text in lines) == 1


def test_object_with_reason_gets_own_line(printed: Printed) -> None:
    text = printed(
        print_pairs,
        (
            *recovery_lines("a.db", "prod-1", WITH_PROBLEMS),
            *recovery_result_lines(WITH_PROBLEMS, RecoveryOutcome(WITH_PROBLEMS.rejections)),
        ),
        width=200,
    )
    assert "configmaps shop/flags: data.tea; written at 2026-11-22T09:00:00Z by kubectl-edit\n" in text
    assert "secrets shop/login: the object is encrypted at rest: aescbc key1\n" in text
    assert text.count("ingresses shop/web: exceeded?[31m quota\n") == 1
    assert "recovered     0 of 2 objects\n" in text


def test_json_lists_every_object_without_values() -> None:
    document = recovery_json("a.db", "prod-1", WITH_PROBLEMS, RecoveryOutcome(WITH_PROBLEMS.rejections))
    assert (document.kind, document.written, len(document.objects)) == ("recovery", 0, 3)
    first = document.objects[0]
    assert (first.resource, first.name, first.fate, first.refused) == ("ingress", "web", "create", first.failed)
    assert "hunter2" not in document.model_dump_json()
    assert recovery_json("a.db", "prod-1", DELETED_NAMESPACE).written is None


def test_undo_names_the_rest_of_its_command_once_and_last() -> None:
    cluster = Cluster()
    cluster.put("configmaps/pay/conf")
    cluster.put("configmaps/pay/pruned")
    cluster.pause(20)
    applied = cluster.put("configmaps/pay/conf", data={"mode": "test"})
    cluster.delete("configmaps/pay/pruned")
    report = UndoReport(cluster.undo_last(), {}, IN_RUNBOOK)
    plan = RecoveryPlan((), {}, unselected_resources=("gears.example.org",))
    result = RecoveryResult("a.db", "prod-1", plan, undo=report, render=render_after("recover"))
    assert "not reverted" not in dict(replace(result, is_preview=True).lines())
    for outcome in (None, RecoveryOutcome({})):
        _, last = replace(result, outcome=outcome).lines()[-1]
        assert f"--undo {applied}" in last


def test_undo_from_a_wal_alone_suggests_no_recovery_that_lacks_a_source() -> None:
    plan = RecoveryPlan((), {}, unselected_resources=("gears.example.org",))
    result = RecoveryResult("the WAL", "prod-1", plan, render=render_after("recover --wal w"), has_source=False)
    assert not result.follow_ups()
    assert "gears.example.org, specify a backup with --snapshot" in result.lines()[-1][1]
