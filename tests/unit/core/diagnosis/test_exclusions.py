"""A master that a run has excluded is never to be powered on, until that run is undone or the master has joined."""

import pytest

from orchestrator.core.diagnosis.state import Data
from orchestrator.core.diagnosis.verdict import Question
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.exclusions import find_exclusions
from orchestrator.core.runs.past import PastRun
from orchestrator.core.text import format_utc
from tests.support.builders import RUN, altered, inventory, masters, plan
from tests.support.observations import NOW_S
from tests.unit.core.diagnosis.outages import decision, diagnosis, with_live

OFF = ("master-2", "master-3")


def run(name, kind=PlanKind.RESTORE, without=(), undoes="", strategy="manual", **outcome):
    changes = {"run": name, "kind": kind, "inventory": inventory().leave_out(without), "undoes": undoes}
    changes |= {"strategy": strategy, "made_at_utc": format_utc(NOW_S - 600)}
    if kind is not PlanKind.RESTORE:
        changes["snapshot"] = None
    return PastRun(plan().model_copy(update=changes), **outcome)


@pytest.mark.parametrize(
    ("newest_first", "hosts"),
    [
        pytest.param([run("1", without=OFF)], OFF, id="restore"),
        pytest.param([run("2", PlanKind.FINISH, undoes="1"), run("1", without=OFF, finished_by="2")], OFF, id="finish"),
        pytest.param([run("2", PlanKind.ROLLBACK, OFF, "1"), run("1", without=OFF, undone_by="2")], (), id="rollback"),
        pytest.param([run("2", PlanKind.ROLLBACK, OFF[1:], "1"), run("1", undone_by="2")], OFF[1:], id="lost since"),
        pytest.param([run("2", PlanKind.JOIN, OFF[1:]), run("1", without=OFF)], OFF[1:], id="one has joined"),
        pytest.param([run("2", PlanKind.JOIN, undone_by="3"), run("1", without=OFF)], OFF, id="cancelled join"),
        pytest.param([run("1", PlanKind.JOIN, OFF[1:])], (), id="off during a join"),
        pytest.param([run("2"), run("1", without=OFF)], (), id="restored on all since"),
        pytest.param([run("2", undone_by="3"), run("1", without=OFF)], OFF, id="later restore was aborted"),
    ],
)
def test_exclusion_follows_from_the_records(newest_first, hosts):
    assert find_exclusions(newest_first).keys() == set(hosts)


def survivor(*, is_alone=True):
    facts = altered(masters(quorum=True)["master-1"], attempts={RUN: "1-a"})
    own = facts.member.config
    return {"master-1": with_live(facts, members={own.member: (own.peer_url,)}) if is_alone else facts}


def test_warning_is_repeated_and_join_is_offered():
    text, command, _ = diagnosis(survivor(), cluster=inventory(), runs=[run(RUN, without=OFF)])
    assert f"Run {RUN} has excluded master-2, master-3: never start them on their old disks" in text
    assert "Power on" not in text
    assert command == "orchestrator join -i i.yml master-2"


def test_member_list_alone_excludes_nobody():
    assert decision(survivor(), cluster=inventory()).verdict.step is Question.IS_MACHINE_LOST


@pytest.mark.parametrize(("strategy", "stays_listed"), [("manual", False), ("aided", True)])
def test_master_that_is_listed_again_has_joined_by_hand(strategy, stays_listed):
    runs = [run(RUN, without=OFF[1:], strategy=strategy)]
    facts = masters(quorum=True) | survivor(is_alone=False)
    del facts["master-3"]
    member = decision(facts, cluster=inventory(), runs=runs).state.member("master-3")
    assert member.is_lost == stays_listed


def test_stopped_member_on_its_old_disk_is_not_started():
    runs = [run(RUN, without=OFF[1:], strategy="aided")]
    facts = masters(quorum=True) | {"master-3": altered(masters()["master-3"], data_placed_s=NOW_S - 9000)}
    result = decision(facts, runs=runs)
    assert result.state.member("master-3").data is Data.FOREIGN
    assert result.next_step.command == "join"


RESTORED_ID = run(RUN, without=OFF).plan.predicted_ids.cluster
LISTED = masters(quorum=True)["master-1"].member.live.members
UNSTARTED = {"etcd0": LISTED["etcd0"], **{urls[0]: urls for urls in (LISTED["etcd1"], LISTED["etcd2"])}}
SUCCESSORS = {"etcd0": LISTED["etcd0"], "a": ("https://10.9.9.1:2380",), "b": ("https://10.9.9.2:2380",)}


def after_power_loss(strategy="manual", **live):
    facts = with_live(survivor(is_alone=False)["master-1"], **{"has_quorum": False, "cluster_id": RESTORED_ID} | live)
    return diagnosis({"master-1": facts}, cluster=inventory(), runs=[run(RUN, without=OFF, strategy=strategy)])


def test_masters_that_have_joined_by_hand_are_powered_on_without_a_quorum():
    text, command, _ = after_power_loss()
    assert "Power on or reconnect master-2, master-3" in text
    assert "never start" not in text
    assert command == "orchestrator check -i i.yml"


@pytest.mark.parametrize(
    "situation",
    [
        pytest.param({"strategy": "aided"}, id="an agent's restore keeps them listed"),
        pytest.param({"cluster_id": "01d"}, id="the old data is back"),
        pytest.param({"members": UNSTARTED}, id="added but never started"),
        pytest.param({"members": SUCCESSORS}, id="other machines have joined"),
    ],
)
def test_list_that_shows_nothing_leaves_the_warning_and_both_ways(situation):
    text, _, _ = after_power_loss(**situation)
    assert "never start them on their old disks" in text
    assert "If they have joined again since" in text


def test_list_without_them_leaves_no_doubt():
    text, _, _ = diagnosis(survivor(), cluster=inventory(), runs=[run(RUN, without=OFF)])
    assert "joined again" not in text
