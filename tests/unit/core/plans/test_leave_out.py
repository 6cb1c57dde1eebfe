"""Going on without a master that is lost for good: what is planned, what is refused, what is said."""

from __future__ import annotations

import pytest

from orchestrator.core.checks import RestoreMethod, blockers, check_all
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.plan import Pause, Plan
from orchestrator.core.model.proof import Proof
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import leave_out, refuse_minority
from orchestrator.core.report.result import result_lines
from orchestrator.core.runs.result import RunResult
from orchestrator.errors import RefusedError, UsageError, suggest_command
from tests.support.builders import altered, inventory, masters, plan

LOST = "master-2"
ETCDUTL = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21")
QUORUM = frozenset(("quorum-healthy",))


def without_lost() -> Plan:
    """Planned from the beginning without it; the manifests of the others still name its member."""
    cluster = inventory().leave_out([LOST])
    return plan(cluster, {name: view for name, view in masters().items() if name != LOST})


def hosts_in(made: Plan) -> set[str]:
    """Every host that a plan acts on or looks at, or fetches from."""
    found: set[str] = set()
    for phase in made.phases:
        probes = [phase.requires, phase.barrier]
        for step in phase.steps:
            found |= {step.host, getattr(step.act, "source_host", "")}
            probes += [step.requires, step.done_if]
        found |= {look.host for probe in probes if probe for look in probe.looks}
    return found - {""}


# --- Checks ---------------------------------------------------------------------------------------------


def test_the_others_are_restored_without_it() -> None:
    made = without_lost()
    assert blockers(made.findings) == ()
    assert hosts_in(made) == {"master-1", "master-3", "worker-1", "worker-2"}
    assert made.masters == ("master-1", "master-3")


def test_without_saying_so_it_is_missed() -> None:
    views = {name: view for name, view in masters(3).items() if name != LOST}
    cluster = inventory(2)
    cluster = cluster.model_copy(update={"hosts": tuple(host for host in inventory().hosts if host.name != LOST)})
    found = blockers(check_all(cluster, None, views, frozenset()))
    assert {finding.name for finding in found} == {"members"}


SIZES = [(2, 1), (3, 2), (4, 2), (5, 3), (7, 6)]


def with_tool(count: int = 3) -> dict[str, HostFacts]:
    return {name: altered(view, tools=(ETCDUTL,)) for name, view in masters(count).items()}


def without_first(count: int, lost: int) -> tuple[Inventory, dict[str, HostFacts]]:
    names = [f"master-{number + 1}" for number in range(lost)]
    return inventory(count).leave_out(names), {name: it for name, it in with_tool(count).items() if name not in names}


@pytest.mark.parametrize(("count", "lost"), SIZES)
def test_the_agent_needs_a_quorum_and_the_refusal_names_the_other_strategy(count: int, lost: int) -> None:
    cluster, views = without_first(count, lost)
    (finding,) = blockers(check_all(cluster, None, views, frozenset()))
    assert finding.name == "left-out"
    assert "--strategy manual" in finding.remedy


@pytest.mark.parametrize(("count", "lost"), SIZES)
def test_the_manual_strategy_restores_exactly_the_masters_that_are_left(count: int, lost: int) -> None:
    """The manifests still list every member. etcd ignores that."""
    cluster, views = without_first(count, lost)
    made = plan(cluster, views, strategy="manual")
    assert blockers(made.findings) == ()
    assert set(made.members) == {f"etcd{number}" for number in range(lost, count)}
    stage = made.phase(PhaseName.STAGE)
    assert stage is not None
    clusters = [step.act.values["cluster"] for step in stage.steps if step.name == StepName.STAGE_RESTORE]  # type: ignore[union-attr]
    assert clusters == [",".join(f"{name}={url}" for name, url in sorted(made.members.items()))] * (count - lost)
    assert "Together they are a quorum of the old cluster" in made.lost[-1] or lost == count - lost


def test_no_master_at_all_is_not_enough() -> None:
    cluster, views = without_first(1, 1)
    found = blockers(check_all(cluster, None, views, frozenset(), RestoreMethod("manual")))
    assert "left-out" in {finding.name for finding in found}


@pytest.mark.parametrize(
    ("members", "lost", "said"),
    [
        (3, 2, "has 1 member; if one more fails, etcd stops"),
        (5, 1, "has 4 members; it survives the loss of 1 member"),
        (7, 2, "has 5 members; it survives the loss of 2 members"),
    ],
)
def test_the_plan_says_how_large_the_cluster_will_be(members: int, lost: int, said: str) -> None:
    cluster, views = without_first(members, lost)
    assert said in plan(cluster, views, strategy="manual").lost[-2]


def test_a_run_that_loses_its_quorum_cannot_go_on() -> None:
    way_back = suggest_command("abort")
    whole = plan(views=with_tool(), strategy="manual")
    made = leave_out(whole, ["master-2", "master-3"])
    with pytest.raises(RefusedError, match="1 of 3 members would remain, which is not a quorum") as refused:
        refuse_minority(made, way_back)
    assert refused.value.next_step == way_back
    refuse_minority(leave_out(whole, ["master-2"]), way_back)
    assert (
        leave_out(whole, ["master-2"])
        .lost[-2]
        .startswith(
            "redundancy: until others join, the restored cluster has 2 members of 3; if one more fails, etcd stops"
        )
    )


@pytest.mark.parametrize(("quorum", "said"), [(True, "its member answers"), (False, "it still has etcd data")])
def test_a_master_that_is_not_lost_is_not_left_out(quorum: bool, said: str) -> None:
    found = blockers(check_all(inventory().leave_out([LOST]), None, masters(quorum=quorum), QUORUM))
    assert [(finding.name, finding.host) for finding in found] == [("left-out", LOST)]
    assert found[0].what.startswith(said)


def test_a_master_whose_disk_is_gone_may_still_answer() -> None:
    views = masters()
    views[LOST] = altered(views[LOST], members_on_disk=(), data_disk=None)
    assert blockers(check_all(inventory().leave_out([LOST]), None, views, frozenset())) == ()


def test_an_unknown_host_is_not_left_out() -> None:
    with pytest.raises(UsageError):
        inventory().leave_out(["master-9"])


# --- In the middle of a run -----------------------------------------------------------------------------


def test_a_run_goes_on_without_it_as_if_it_was_planned_so() -> None:
    derived, planned = leave_out(plan(), [LOST]), without_lost()
    for one, other in zip(derived.phases, planned.phases, strict=True):
        if one.name is not PhaseName.RESOLVE:  # where the names of all were added already, they stay
            assert one == other
    assert derived.facts == planned.facts
    assert derived.sha256 != plan().sha256
    assert derived.inventory.host(LOST).role is Role.LEFT_OUT


def test_leaving_out_twice_is_leaving_out_once() -> None:
    once = leave_out(plan(), [LOST])
    assert leave_out(once, [LOST]) == once
    assert leave_out(once, []) == once


@pytest.mark.parametrize("lost", ["master-1", "master-2", "master-3"])
def test_nothing_waits_for_a_lost_safety_snapshot(lost: str) -> None:
    made = leave_out(plan(views=masters(quorum=True), overrides=QUORUM), [lost])
    safeguard = made.phase(PhaseName.SAFEGUARD)
    assert safeguard is not None
    assert lost not in hosts_in(made)
    if not safeguard.steps:
        assert (safeguard.barrier, safeguard.note) == (None, "not completed: a master was lost during it")


def test_the_operators_answer_is_kept_elsewhere() -> None:
    made = leave_out(plan(inventory(volumes=Volumes.PAUSE)), ["master-1"])
    volumes = made.phase(PhaseName.VOLUMES)
    assert volumes is not None
    (step,) = volumes.steps
    assert isinstance(step.act, Pause)
    assert (step.id, step.host) == ("volumes.pause/master-2", "master-2")


# --- What is said ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("made", [without_lost(), leave_out(plan(), [LOST])], ids=["planned", "derived"])
def test_the_report_says_what_must_never_be_started(made: Plan) -> None:
    result = RunResult(proof=Proof("cdf818194e3a8c32", 48213, 2893040912))
    lines = dict(result_lines(made, result, 60.0, "prod-1.yml"))
    assert lines["members"].startswith("master-1 (etcd0), master-3 (etcd2), without master-2")
    assert "never start it on its old disk" in lines["left out"]
    assert lines["left out"].endswith("with an empty one: `join master-2`")
    assert lines["next"] == "orchestrator join -i prod-1.yml master-2"
    if made.lost != plan().lost:
        assert LOST in made.lost[-1]
