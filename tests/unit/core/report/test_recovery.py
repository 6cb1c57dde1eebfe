"""Text and JSON output of an object recovery."""

from __future__ import annotations

from orchestrator.adapters.screen.layout import print_pairs
from orchestrator.core.objects.recovery import (
    RecoveryAction,
    RecoveryItem,
    RecoveryOutcome,
    RecoveryPlan,
    sort_for_writing,
)
from orchestrator.core.report.recovery import recovery_json, recovery_lines, recovery_result_lines
from orchestrator.kubernetes.registry import ObjectKey
from tests.support.screens import Printed, assert_golden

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
    assert "recovered   0 of 2 objects\n" in text


def test_json_lists_every_object_without_values() -> None:
    document = recovery_json("a.db", "prod-1", WITH_PROBLEMS, RecoveryOutcome(WITH_PROBLEMS.rejections))
    assert (document.kind, document.written, len(document.objects)) == ("recovery", 0, 3)
    first = document.objects[0]
    assert (first.resource, first.name, first.fate, first.refused) == ("ingress", "web", "create", first.failed)
    assert "hunter2" not in document.model_dump_json()
    assert recovery_json("a.db", "prod-1", DELETED_NAMESPACE).written is None
