"""Continuing without a permanently lost master: checks, plans and reports."""

import json

import pytest

from harness.next_steps import render_after
from orchestrator.core.checks import blockers
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.plan import Pause, Plan, parse_plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import leave_out, refuse_minority
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.errors import RefusedError, UsageError, suggest_command
from tests.support.builders import altered, inventory, masters, plan

LOST = "master-2"
ETCDUTL = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21")
QUORUM = frozenset(("quorum-healthy",))


def without_lost() -> Plan:
    """Return a plan made without the lost master, whose member the other masters' manifests still list."""
    cluster = inventory().leave_out([LOST])
    return plan(cluster, {name: facts for name, facts in masters().items() if name != LOST})


def hosts_in(restore: Plan) -> set[str]:
    """Return every host that the plan changes, queries or copies from."""
    hosts: set[str] = set()
    for phase in restore.phases:
        probes = [phase.requires, phase.barrier]
        for step in phase.steps:
            hosts |= {step.host, getattr(step.act, "source_host", "")}
            probes += [step.requires, step.done_if]
        hosts |= {query.host for probe in probes if probe for query in probe.looks}
    return hosts - {""}


# --- Checks ---------------------------------------------------------------------------------------------


def test_remaining_masters_are_restored() -> None:
    restore = without_lost()
    assert blockers(restore.findings) == ()
    assert hosts_in(restore) == {"master-1", "master-3", "worker-1", "worker-2"}
    assert restore.masters == ("master-1", "master-3")


def test_master_missing_from_inventory_is_a_blocker() -> None:
    facts_by_host = {name: facts for name, facts in masters(3).items() if name != LOST}
    cluster = inventory(2)
    cluster = cluster.model_copy(update={"hosts": tuple(host for host in inventory().hosts if host.name != LOST)})
    findings = blockers(check_all(cluster, None, facts_by_host, frozenset()))
    assert {finding.name for finding in findings} == {"members"}


SIZES = [(2, 1), (3, 2), (4, 2), (5, 3), (7, 6)]


def with_tool(count: int = 3) -> dict[str, HostFacts]:
    return {name: altered(facts, tools=(ETCDUTL,)) for name, facts in masters(count).items()}


def without_first(count: int, lost: int) -> tuple[Inventory, dict[str, HostFacts]]:
    names = [f"master-{number + 1}" for number in range(lost)]
    return inventory(count).leave_out(names), {
        name: facts for name, facts in with_tool(count).items() if name not in names
    }


@pytest.mark.parametrize(("count", "lost"), SIZES)
def test_aided_strategy_without_quorum_suggests_manual(count: int, lost: int) -> None:
    cluster, facts_by_host = without_first(count, lost)
    (finding,) = blockers(check_all(cluster, None, facts_by_host, frozenset()))
    assert finding.name == "left-out"
    assert "--strategy manual" in finding.remedy


@pytest.mark.parametrize(("count", "lost"), SIZES)
def test_manual_strategy_restores_exactly_the_remaining_masters(count: int, lost: int) -> None:
    """The manifests still list every member, but etcd ignores that list."""
    cluster, facts_by_host = without_first(count, lost)
    restore = plan(cluster, facts_by_host, strategy="manual")
    assert blockers(restore.findings) == ()
    assert set(restore.members) == {f"etcd{number}" for number in range(lost, count)}
    stage = restore.phase(PhaseName.STAGE)
    assert stage is not None
    clusters = [step.act.values["cluster"] for step in stage.steps if step.name == StepName.STAGE_RESTORE]  # type: ignore[union-attr]
    assert clusters == [",".join(f"{name}={url}" for name, url in sorted(restore.members.items()))] * (count - lost)
    assert "Together they are a quorum of the old cluster" in restore.lost[-1] or lost == count - lost


def test_leaving_out_all_masters_is_blocked() -> None:
    cluster, facts_by_host = without_first(1, 1)
    findings = blockers(check_all(cluster, None, facts_by_host, frozenset(), RestoreMethod("manual")))
    assert "left-out" in {finding.name for finding in findings}


@pytest.mark.parametrize(
    ("members", "lost", "expected"),
    [
        (3, 2, "will have 1 member; if one more fails, etcd will lose quorum"),
        (5, 1, "will have 4 members; it will tolerate the loss of 1 member"),
        (7, 2, "will have 5 members; it will tolerate the loss of 2 members"),
    ],
)
def test_plan_states_restored_cluster_size(members: int, lost: int, expected: str) -> None:
    cluster, facts_by_host = without_first(members, lost)
    assert expected in plan(cluster, facts_by_host, strategy="manual").lost[-2]


def test_run_cannot_continue_without_quorum() -> None:
    abort_command = suggest_command("abort")
    full_plan = plan(views=with_tool(), strategy="manual")
    restore = leave_out(full_plan, ["master-2", "master-3"])
    with pytest.raises(RefusedError, match="1 of 3 members would remain, which is not a quorum") as refused:
        refuse_minority(restore, abort_command)
    assert refused.value.next_step == abort_command
    refuse_minority(leave_out(full_plan, ["master-2"]), abort_command)
    assert (
        leave_out(full_plan, ["master-2"])
        .lost[-2]
        .startswith(
            "redundancy: until others join, the restored cluster will have 2 members of 3; "
            "if one more fails, etcd will lose quorum"
        )
    )


@pytest.mark.parametrize(("quorum", "expected"), [(True, "its member responds"), (False, "it still has etcd data")])
def test_master_with_live_member_or_data_cannot_be_left_out(quorum: bool, expected: str) -> None:
    findings = blockers(check_all(inventory().leave_out([LOST]), None, masters(quorum=quorum), QUORUM))
    assert [(finding.name, finding.host) for finding in findings] == [("left-out", LOST)]
    assert findings[0].what.startswith(expected)


def test_reachable_master_without_disk_can_be_left_out() -> None:
    facts_by_host = masters()
    facts_by_host[LOST] = altered(facts_by_host[LOST], members_on_disk=(), data_disk=None)
    assert blockers(check_all(inventory().leave_out([LOST]), None, facts_by_host, frozenset())) == ()


def test_unknown_host_cannot_be_left_out() -> None:
    with pytest.raises(UsageError):
        inventory().leave_out(["master-9"])


# --- During a run ---------------------------------------------------------------------------------------


def test_leaving_out_during_run_equals_planning_without_master() -> None:
    derived, planned = leave_out(plan(), [LOST]), without_lost()
    for derived_phase, planned_phase in zip(derived.phases, planned.phases, strict=True):
        if derived_phase.name is not PhaseName.RESOLVE:  # names already added to the hosts files stay
            assert derived_phase == planned_phase
    assert derived.facts == planned.facts
    assert derived.sha256 != plan().sha256
    assert derived.inventory.host(LOST).role is Role.LEFT_OUT


def test_warning_of_earlier_release_is_replaced() -> None:
    released = "redundancy: until others join, the restored cluster has 4 members; it survives the loss of 1 member"
    document = json.loads(leave_out(plan(), ["master-3"]).text) | {"format": 19, "lost": ["data", released]}
    del document["losses"]
    stored = parse_plan(json.dumps(document).encode())
    lost = leave_out(stored, ["master-2"]).lost
    assert "data" in lost
    assert released not in lost


def test_leave_out_is_idempotent() -> None:
    once = leave_out(plan(), [LOST])
    assert leave_out(once, [LOST]) == once
    assert leave_out(once, []) == once


@pytest.mark.parametrize("lost", ["master-1", "master-2", "master-3"])
def test_safety_snapshot_does_not_wait_for_lost_master(lost: str) -> None:
    restore = leave_out(plan(views=masters(quorum=True), overrides=QUORUM), [lost])
    safeguard = restore.phase(PhaseName.SAFEGUARD)
    assert safeguard is not None
    assert lost not in hosts_in(restore)
    if not safeguard.steps:
        assert (safeguard.barrier, safeguard.note) == (None, "not completed: a master was lost during this phase")


def test_pause_step_moves_to_another_master() -> None:
    restore = leave_out(plan(inventory(volumes=Volumes.PAUSE)), ["master-1"])
    volumes = restore.phase(PhaseName.VOLUMES)
    assert volumes is not None
    (step,) = volumes.steps
    assert isinstance(step.act, Pause)
    assert (step.id, step.host) == ("volumes.pause/master-2", "master-2")


# --- Report ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("restore", [without_lost(), leave_out(plan(), [LOST])], ids=["planned", "derived"])
def test_report_warns_against_starting_left_out_master(restore: Plan) -> None:
    result = RunResult(verified_hash=VerifiedHash("cdf818194e3a8c32", 48213, 2893040912))
    lines = dict(CompletedRun(restore, result, 60.0, render=render_after()).lines())
    assert lines["members"].startswith("master-1 (etcd0), master-3 (etcd2), excluding master-2")
    assert "never start it on its old disk" in lines["excluded"]
    assert lines["excluded"].endswith("with an empty disk, run `join master-2`")
    assert lines["next"] == "orchestrator join -i prod-1.yml master-2"
    if restore.lost != plan().lost:
        assert LOST in restore.lost[-1]
