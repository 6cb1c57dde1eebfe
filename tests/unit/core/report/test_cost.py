"""Text and JSON output of the data that a restore loses."""

import json
import re

from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.core.cost.comparison import merge_namespaces
from orchestrator.core.model.cost import Changes, Cost, ResourceCost
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.cost import cost_warnings
from orchestrator.core.report.plan.losses import describe_losses
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.frozen import canonical_json
from tests.support import builders
from tests.support.screens import Printed, assert_golden

ROWS = (
    ResourceCost(
        resource="configmaps",
        namespace="shop",
        created=Changes(total=12, names=("shop/cart", "shop/prices", "shop/rates")),
        changed=Changes(total=1, names=("shop/flags",)),
    ),
    ResourceCost(resource="configmaps", namespace="web", created=Changes(total=1, names=("web/\x1b[31mred",))),
    ResourceCost(resource="nodes", created=Changes(total=1, names=("worker-9",))),
    ResourceCost(
        resource="persistentvolumes",
        created=Changes(total=1, names=("pv-7",)),
        deleted=Changes(total=2, names=("pv-1", "pv-2")),
    ),
    ResourceCost(resource="pods", namespace="web", deleted=Changes(total=2, names=("web/front-0", "web/front-1"))),
)
COST = Cost(
    compared_with="master-1",
    live_revision=51022,
    live_keys=100_512,
    resources=merge_namespaces(ROWS),
    returning_volumes=("pv-1 (ebs.csi.aws.com vol-0a)", "pv-2 (nfs filer:/exports/2)"),
    snapshot_clock_utc="2026-11-22T02:08:01.250000+00:00",
    lost_s=3726,
)


def plan(cost: Cost) -> Plan:
    return builders.plan().model_copy(update={"cost": cost})


def cost_section(text: str) -> str:
    """Return the section of a printed plan that describes the data loss."""
    return text[re.search("Changes since the snapshot|Restore prod-1: ", text).start() :]


def test_cost_matches_golden_file(printed: Printed) -> None:
    assert_golden("cost-80.txt", cost_section(printed(print_plan, PlanPreview(plan(COST), shows_steps=True))))


def test_summary_names_the_lost_objects_that_are_not_workloads() -> None:
    assert describe_losses(plan(COST))[2:] == (
        "13 configmaps will be deleted: shop/cart, shop/prices, shop/rates and 10 more",
        "1 configmap will be reverted: shop/flags",
    )


def test_full_listing_has_one_line_per_object(printed: Printed) -> None:
    text = cost_section(printed(print_plan, PlanPreview(plan(COST), rows=ROWS, lists_objects=True), width=200))
    lines = [line.strip() for line in text.partition("Restore prod-1: ")[0].splitlines() if line.startswith("    ")]
    assert lines == [
        "+ configmaps shop/cart",
        "+ configmaps shop/prices",
        "+ configmaps shop/rates",
        "+ configmaps web/?[31mred",
        "+ nodes worker-9",
        "+ persistentvolumes pv-7",
        "~ configmaps shop/flags",
        "- persistentvolumes pv-1",
        "- persistentvolumes pv-2",
        "- pods web/front-0",
        "- pods web/front-1",
    ]


def test_skipped_comparison_shows_reason(printed: Printed) -> None:
    text = cost_section(printed(print_plan, PlanPreview(plan(Cost(reason="no member responds"))), width=200))
    assert "the objects were not compared: no member responds" in text
    assert "will be deleted" not in text


def test_absence_of_changes_is_stated(printed: Printed) -> None:
    text = cost_section(printed(print_plan, PlanPreview(plan(COST.model_copy(update={"resources": ()}))), width=200))
    assert "nothing was created, changed or deleted after the snapshot" in text


def test_diverged_history_is_reported(printed: Printed) -> None:
    text = printed(print_plan, PlanPreview(plan(COST.model_copy(update={"one_history": False}))), width=200)
    assert "is not a later state of this snapshot" in text
    assert "how many will change is unknown" in text


def test_namespaces_are_in_json_but_not_in_saved_plan() -> None:
    restore = plan(COST)
    document = json.loads(PlanPreview(restore, ROWS).document().model_dump_json())
    assert [(row["resource"], row["namespace"]) for row in document["cost"]["resources"]] == [
        (row.resource, row.namespace) for row in ROWS
    ]
    assert document["cost"]["resources"][0]["created"]["names"] == ["shop/cart", "shop/prices", "shop/rates"]
    assert document["cost"]["lost_s"] == 3726
    assert Plan.model_validate_json(canonical_json(restore), extra="ignore") == restore
    assert 'namespace":"shop' not in canonical_json(restore)


def test_a_node_that_has_left_is_named_once() -> None:
    nodes = ResourceCost(resource="nodes", deleted=Changes(total=2, names=("gone", "running")))
    restore = plan(Cost(resources=(nodes,))).model_copy(update={"placement": Placement(left_nodes=("gone",))})
    assert cost_warnings(restore) == (("note", "Nodes that were deleted after the snapshot will reappear: running"),)
