from itertools import product

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.model.applications import EffectKind
from tests.unit.core.applications.objects import (
    DELETING,
    forecast_input,
    pod,
    protect,
    pvc,
    stored,
    volume,
)

POLICIES = ("Delete", "Recycle", "Retain")
PVC_STATES = ("bound", "terminating", "released")


def volume_in(state, policy, name="old", uid="1"):
    if state == "missing":
        return []
    if state == "free":
        return [volume("pv", policy=policy)]
    pvcs = {"bound": [pvc(name, uid=uid)], "terminating": [pvc(name, uid=uid, **DELETING)], "released": []}
    return [volume("pv", name, policy, uid), *pvcs[state]]


def test_no_history_of_a_volume_ends_with_wanted_data_deleted_or_offered():
    states = ("missing", "free", *PVC_STATES)
    pvcs = (("old", "1"), ("old", "2"), ("new", "2"))
    for case in product(states, POLICIES, states, POLICIES, pvcs):
        before, old_policy, after, new_policy, (name, uid) = case

        forecast, restored = protect(
            forecast_input(volume_in(before, old_policy), volume_in(after, new_policy, name, uid))
        )

        assert len(forecast.writes) <= 1, case
        result = restored.get("PersistentVolume", "pv")
        is_unchanged = before == after and old_policy == new_policy and (name, uid) == pvcs[0]
        if before in ("terminating", "released") and not is_unchanged:
            assert result.spec.persistentVolumeReclaimPolicy == "Retain", case
        is_wanted = after == "bound" or (after in PVC_STATES and new_policy == "Retain")
        if is_wanted and before in ("missing", "free"):
            assert result.spec.persistentVolumeReclaimPolicy == "Retain", case
            assert result.spec.claimRef.name == name, case
            assert bool(result.spec.claimRef.uid) == (after == "released"), case
        if before == "bound":
            assert result.spec.claimRef.uid == "1", case


def test_a_job_is_suspended_and_loses_its_pod():
    forecast, restored = protect(forecast_input([stored("Job", "shop/pay"), pod("pay-bbbbb", "Job pay")], None, []))

    assert restored.get("Job", "shop/pay").spec.suspend
    assert not restored.names("Pod")
    assert forecast.known_by_node == {"w1": []}
    assert forecast.applications.effects == ()


def test_an_object_is_not_written_without_a_key_that_every_api_server_has():
    given = forecast_input([("Job", "shop/pay", b"k8s:enc:{}")], [])
    given.snapshot.decrypt = lambda value, _key: value.removeprefix(b"k8s:enc:")

    forecast, _ = protect(given)

    assert forecast.writes == ()
    assert forecast.gaps == ("objects that are encrypted at rest, for lack of a key: Job shop/pay",)
    assert forecast.applications.lacking_keys == ("Job shop/pay",)
    assert [effect.is_preventable for effect in forecast.applications.effects] == [False]


def test_a_recreated_pvc_keeps_both_pvs_and_is_still_reported():
    live = [volume("old", "data"), volume("new", "data", uid="2"), pvc("data", uid="2")]

    forecast, restored = protect(forecast_input([volume("old", "data"), pvc("data")], live))

    assert [pv.spec.persistentVolumeReclaimPolicy for _, pv in restored.items("PersistentVolume")] == ["Retain"] * 2
    (effect,) = forecast.applications.effects
    assert (effect.kind, effect.subject) == (EffectKind.EMPTY_DISK, "claim shop/data")
    assert "PV old" in effect.what


@pytest.mark.parametrize("may_edit", [True, False])
def test_a_pv_that_would_be_deleted_is_retained_by_default(may_edit):
    given = forecast_input([volume("disk", "gone")], may_edit=may_edit)

    forecast = forecast_applications(given)

    assert bool(forecast.writes) is may_edit
    assert bool(forecast.applications.effects) is not may_edit
