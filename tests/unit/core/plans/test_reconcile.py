"""Reconciling the hosts' reports of a run, so that no single host decides."""

import pytest

from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.call import Exec
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.reconcile import median_live_run_lock, most_reported_plan, open_runs
from orchestrator.core.plans.trust import agreed_plan, credible_records, foreign_parts
from orchestrator.errors import HaltedError
from tests.support.builders import inventory, plan, scripts

MASTERS = ("master-1", "master-2", "master-3")
HOOK = VolumesHook(hook=("/opt/volumes", "back"), on=HookPlace.LAPTOP)


def forged_plan() -> Plan:
    """Return a plan that leaves out every honest master."""
    restore = plan()
    return restore.model_copy(update={"inventory": restore.inventory.leave_out(["master-2", "master-3"])})


def open_runs_for(first: str, second: str, third: str) -> tuple[str, ...]:
    """Return the open runs, given the run that locks each master. Every master knows the run `real`."""
    run_locks = dict(zip(MASTERS, (first, second, third), strict=True))
    return open_runs(
        {name: run for name, run in run_locks.items() if run}, {name: {"real", run_locks[name]} for name in MASTERS}
    )


def test_run_known_to_one_master_is_not_open() -> None:
    assert open_runs_for("made-up", "", "") == ()
    assert open_runs_for("made-up", "real", "real") == ("real",)


def test_stale_lock_on_one_master_does_not_hide_open_run() -> None:
    runs_by_master = dict.fromkeys(MASTERS, ("old", "real"))
    assert open_runs({"master-1": "old", "master-2": "real", "master-3": "real"}, runs_by_master) == ("real",)
    assert open_runs({"master-1": "old", "master-2": "real"}, runs_by_master) == ("old", "real")


def test_one_fresh_heartbeat_of_three_does_not_keep_run_live() -> None:
    stale, fresh = RunLock("r", "1-a", "ana", "", 300), RunLock("r", "1-a", "eve", "", 0)
    assert not median_live_run_lock([fresh, stale, stale])
    assert median_live_run_lock([fresh, fresh, stale])
    assert median_live_run_lock([fresh])  # the run has claimed its first master
    assert not median_live_run_lock([])


def test_masters_must_report_same_plan() -> None:
    restore = plan()
    assert agreed_plan(dict.fromkeys(MASTERS, restore), ()) == restore
    for other in (forged_plan(), restore.model_copy(update={"files": {}}), None):
        with pytest.raises(HaltedError, match=r"different plans: master-1 has .*; master-2, master-3 have"):
            agreed_plan({"master-1": other, "master-2": restore, "master-3": restore}, ())


def test_reduced_plan_is_accepted_if_operator_leaves_out_same_master() -> None:
    """The laptop crashed while it distributed the plan that leaves out master-3."""
    old, new = plan(), leave_out(plan(), ["master-3"])
    reported: dict[str, Plan | None] = {"master-1": new, "master-2": old}
    with pytest.raises(HaltedError, match="--without master-3"):
        agreed_plan(reported, ())
    assert agreed_plan(reported, ["master-3"]) == new


def test_reduced_plans_agree_although_releases_word_their_notes_differently() -> None:
    reduced = leave_out(plan(), ["master-3"])
    phases = tuple(phase if phase.barrier else phase.model_copy(update={"note": "other"}) for phase in reduced.phases)
    reworded = reduced.model_copy(update={"phases": phases})
    assert reworded != reduced
    assert agreed_plan({"master-1": plan(), "master-2": reworded}, ["master-3"]) == reduced


def test_left_out_master_may_have_older_plan() -> None:
    old, new = plan(), leave_out(plan(), ["master-3"])
    assert agreed_plan({"master-1": new, "master-2": new, "master-3": old}, ()) == new


def test_most_reported_plan_is_shown() -> None:
    restore = plan()
    assert most_reported_plan({"master-1": forged_plan(), "master-2": restore, "master-3": restore}) == restore
    assert most_reported_plan({"master-1": None}) is None


def plan_with_action(action: Exec | LocalHook) -> Plan:
    step = Step(id="stage.copy/master-1", host="master-1", title="", act=action)
    restore = plan(inventory(volumes=HOOK))
    return restore.model_copy(
        update={"phases": (*restore.phases, Phase(name=PhaseName.STAGE, title="", steps=(step,)))}
    )


def test_generated_plans_have_no_foreign_parts() -> None:
    assert foreign_parts(plan(), inventory(), scripts()) == ()
    assert foreign_parts(plan(inventory(volumes=HOOK)), inventory(volumes=HOOK), scripts()) == ()


@pytest.mark.parametrize(
    ("restore", "part"),
    [
        (plan().model_copy(update={"files": {**plan().files, "keep/copy.sh": "reboot"}}), "the script keep/copy.sh"),
        (plan().model_copy(update={"files": {"new.sh": ""}}), "the script new.sh"),
        (plan_with_action(Exec(argv=("sh", "-c", "id"))), "the program sh -c id"),
        (plan_with_action(LocalHook(argv=("/bin/evil",), timeout_s=1, answer_flag="")), "the hook /bin/evil"),
        (
            plan_with_action(LocalHook(argv=HOOK.hook, env={"LD_PRELOAD": "/tmp/x"}, timeout_s=1, answer_flag="")),
            "the hook /opt/volumes back",
        ),
    ],
    ids=["script", "new script", "executable", "hook", "environment"],
)
def test_foreign_parts_are_reported(restore: Plan, part: str) -> None:
    assert part in foreign_parts(restore, inventory(volumes=HOOK), scripts())


def test_hook_must_be_in_operators_inventory() -> None:
    parts = foreign_parts(plan(inventory(volumes=HOOK)), inventory(), scripts())
    assert parts == ("the inventory's volumes policy", "the hook /opt/volumes back")


def test_worker_records_of_master_steps_are_ignored() -> None:
    started, restarted = (ActionRecord(step, 1, ActionState.ENDED, 0) for step in ("start.services", "workers.restart"))
    records = credible_records(plan(), {"worker-1": (started, restarted), "master-1": (started,)})
    assert records == {"worker-1": (restarted,), "master-1": (started,)}
