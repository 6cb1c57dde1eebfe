"""A kept snapshot is needed until each of its objects has been back."""

import random

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.unrecovered import Unrecovered, related_deletions
from orchestrator.kubernetes.registry import ObjectKey

KEYS = [ObjectKey("secrets", "shop", name) for name in "abc"]
ACTION_BY_STATE = {
    "gone": RecoveryAction.CREATE,
    "terminating": RecoveryAction.CONFLICT,
    "regenerated": RecoveryAction.DIFFERS,
    "back": RecoveryAction.SAME,
    "edited since": RecoveryAction.DIFFERS,
}


def plan_of(states):
    items = tuple(RecoveryItem(key, ACTION_BY_STATE[state], snapshot_uid="old") for key, state in states.items())
    return RecoveryPlan(items, {}, responses=dict.fromkeys(states, ApiResponse(200, {"metadata": {"uid": "new"}})))


def test_any_series_of_partial_recoveries_leaves_exactly_the_objects_that_are_not_back():
    for seed in range(200):
        chance = random.Random(seed)
        states = {key: chance.choice(["gone", "gone", "terminating", "regenerated"]) for key in KEYS}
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


def test_routine_deletions_elsewhere_do_not_count_but_a_second_namespace_does():
    related = {KEYS[0], ObjectKey("namespaces", "", "pay"), ObjectKey("secrets", "pay", "a")}
    routine = {ObjectKey("ipamhandles.crd.projectcalico.org", "", "a"), ObjectKey("secrets", "ci", "a")}
    assert related_deletions(related | routine, {"", "shop"}) == related
    assert related_deletions(related | routine, None) == related | routine
