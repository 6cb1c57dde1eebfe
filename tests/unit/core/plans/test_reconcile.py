"""What counts of what hosts say about a run: no host decides alone."""

from __future__ import annotations

import pytest

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.call import Exec
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.reconcile import (
    agreed_plan,
    credible_records,
    foreign_parts,
    median_live_claim,
    most_reported_plan,
    open_runs,
)
from orchestrator.errors import HaltedError
from tests.support.builders import inventory, plan, scripts

MASTERS = ("master-1", "master-2", "master-3")
HOOK = VolumesHook(hook=("/opt/volumes", "back"), on=HookPlace.LAPTOP)


def made_up() -> Plan:
    """A plan that leaves every honest master out."""
    made = plan()
    return made.model_copy(update={"inventory": made.inventory.leave_out(["master-2", "master-3"])})


def runs(one: str, two: str, three: str) -> tuple[str, ...]:
    """The open runs, if these hold the masters; every master knows the run `real`."""
    claims = dict(zip(MASTERS, (one, two, three), strict=True))
    return open_runs(
        {name: run for name, run in claims.items() if run}, {name: {"real", claims[name]} for name in MASTERS}
    )


def test_a_run_that_one_master_alone_knows_is_not_open() -> None:
    assert runs("made-up", "", "") == ()
    assert runs("made-up", "real", "real") == ("real",)


def test_a_claim_of_one_master_on_an_old_run_hides_no_other_run() -> None:
    known = dict.fromkeys(MASTERS, ("old", "real"))
    assert open_runs({"master-1": "old", "master-2": "real", "master-3": "real"}, known) == ("real",)
    assert open_runs({"master-1": "old", "master-2": "real"}, known) == ("old", "real")


def test_one_fresh_heartbeat_among_three_does_not_hold_a_run() -> None:
    silent, fresh = Claim("r", "1-a", "ana", "", 300), Claim("r", "1-a", "eve", "", 0)
    assert not median_live_claim([fresh, silent, silent])
    assert median_live_claim([fresh, fresh, silent])
    assert median_live_claim([fresh])  # the run has claimed its first master
    assert not median_live_claim([])


def test_masters_must_tell_one_plan() -> None:
    made = plan()
    assert agreed_plan(dict.fromkeys(MASTERS, made), ()) == made
    for other in (made_up(), made.model_copy(update={"files": {}}), None):
        with pytest.raises(HaltedError, match=r"different plans: master-1 has .*; master-2, master-3 have"):
            agreed_plan({"master-1": other, "master-2": made, "master-3": made}, ())


def test_a_plan_without_a_master_counts_if_the_operator_leaves_it_out_too() -> None:
    """A laptop died while it brought the plan without master-3 to the others."""
    old, new = plan(), leave_out(plan(), ["master-3"])
    told: dict[str, Plan | None] = {"master-1": new, "master-2": old}
    with pytest.raises(HaltedError, match="--without master-3"):
        agreed_plan(told, ())
    assert agreed_plan(told, ["master-3"]) == new


def test_a_master_that_was_left_out_may_have_the_older_plan() -> None:
    old, new = plan(), leave_out(plan(), ["master-3"])
    assert agreed_plan({"master-1": new, "master-2": new, "master-3": old}, ()) == new


def test_the_plan_of_most_masters_is_shown() -> None:
    made = plan()
    assert most_reported_plan({"master-1": made_up(), "master-2": made, "master-3": made}) == made
    assert most_reported_plan({"master-1": None}) is None


def with_act(act: Exec | LocalHook) -> Plan:
    step = Step(id="stage.copy/master-1", host="master-1", title="", act=act)
    made = plan(inventory(volumes=HOOK))
    return made.model_copy(update={"phases": (*made.phases, Phase(name=PhaseName.STAGE, title="", steps=(step,)))})


def test_our_own_plans_have_no_foreign_part() -> None:
    assert foreign_parts(plan(), inventory(), scripts()) == ()
    assert foreign_parts(plan(inventory(volumes=HOOK)), inventory(volumes=HOOK), scripts()) == ()


@pytest.mark.parametrize(
    ("made", "part"),
    [
        (plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "reboot"}}), "the script keep/copy.sh"),
        (plan().model_copy(update={"files": {"new.sh": ""}}), "the script new.sh"),
        (with_act(Exec(argv=("sh", "-c", "id"))), "the program sh -c id"),
        (with_act(LocalHook(argv=("/bin/evil",), timeout_s=1, answer_flag="")), "the hook /bin/evil"),
        (
            with_act(LocalHook(argv=HOOK.hook, env={"LD_PRELOAD": "/tmp/x"}, timeout_s=1, answer_flag="")),
            "the hook /opt/volumes back",
        ),
    ],
    ids=["script", "new script", "program", "hook", "environment"],
)
def test_foreign_parts_are_named(made: Plan, part: str) -> None:
    assert part in foreign_parts(made, inventory(volumes=HOOK), scripts())


def test_a_hook_must_be_in_the_operators_inventory() -> None:
    found = foreign_parts(plan(inventory(volumes=HOOK)), inventory(), scripts())
    assert found == ("the inventory's volumes policy", "the hook /opt/volumes back")


def test_a_worker_tells_nothing_about_the_masters() -> None:
    began, restarted = (ActionRecord(step, 1, ActionState.ENDED, 0) for step in ("start.services", "workers.restart"))
    found = credible_records(plan(), {"worker-1": (began, restarted), "master-1": (began,)})
    assert found == {"worker-1": (restarted,), "master-1": (began,)}
