"""A kept snapshot is needed until each of its objects has been back."""

import random

import pytest

from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.unrecovered import Unrecovered, worth_recovering
from orchestrator.kubernetes.registry import ObjectKey

KEYS = [ObjectKey("secrets", "shop", name) for name in "abc"]
ACTION_BY_STATE = {
    "gone": RecoveryAction.CREATE,
    "terminating": RecoveryAction.CONFLICT,
    "overwritten": RecoveryAction.DIFFERS,
    "back": RecoveryAction.SAME,
    "edited since": RecoveryAction.DIFFERS,
}


def plan_of(states):
    return RecoveryPlan(tuple(RecoveryItem(key, ACTION_BY_STATE[state]) for key, state in states.items()), {})


def test_any_series_of_partial_recoveries_leaves_exactly_the_objects_that_are_not_back():
    for seed in range(200):
        chance = random.Random(seed)
        states = {key: chance.choice(["gone", "gone", "terminating", "overwritten"]) for key in KEYS}
        record = Unrecovered().after(plan_of(states), None, "all", has_steps=False)
        for _ in range(6):
            selected = {key: states[key] for key in chance.sample(KEYS, chance.randint(1, 3))}
            outcome = chance.choice([None, RecoveryOutcome({}), RecoveryOutcome({chance.choice(KEYS): "rejected"})])
            record = record.after(plan_of(selected), outcome, "some", has_steps=False)
            for key, state in selected.items():
                if state == "gone" and outcome and key not in outcome.failed:
                    states[key] = chance.choice(["back", "edited since"])
                elif state == "terminating":
                    states[key] = "gone"
            assert record.objects == {key for key in KEYS if states[key] not in ("back", "edited since")}, seed


def test_last_manual_step_still_finds_the_file():
    blocked = Unrecovered().after(plan_of({KEYS[0]: "terminating"}), None, "typed", has_steps=True)
    midway = blocked.after(plan_of({KEYS[0]: "gone"}), RecoveryOutcome({}), "narrowed", has_steps=False)
    assert midway.commands
    assert not midway.after(plan_of({KEYS[0]: "back"}), None, "typed", has_steps=False).commands


OWNED = {"ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Database", "uid": "1", "controller": True}]}
APPLIED = {"managedFields": [{"manager": "kubectl-client-side-apply"}]}


@pytest.mark.parametrize(
    ("resource", "namespace", "metadata", "counts"),
    [
        ("services", "shop", {}, True),
        ("services", "deleted", {}, True),
        ("services", "other", {}, False),
        ("services", "other", APPLIED, True),
        ("clusterroles", "", APPLIED, True),
        ("ipamhandles.crd.projectcalico.org", "", {}, False),
        ("services", "shop", OWNED, False),
        ("secrets", "shop", OWNED, True),
        ("leases", "shop", APPLIED, False),
    ],
)
def test_only_routine_deletions_do_not_count(resource, namespace, metadata, counts):
    key = ObjectKey(resource, namespace, "a")
    deleted = {key: {"metadata": metadata}, ObjectKey("namespaces", "", "deleted"): {"metadata": {}}}
    assert (key in worth_recovering(deleted, {"", "shop"})) is counts
