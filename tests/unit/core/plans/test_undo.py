"""Plans for abort, rollback, finish and unlock: refusals, phase order and invariants."""

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, RunLock
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import warn
from orchestrator.core.model.outcome import ActionRecord, ActionState, ProbeAnswer
from orchestrator.core.model.plan import Evaluator, Pause, Phase, PlanKind
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.join.planner import JoinPlanner
from orchestrator.core.plans.leases import FOREIGN_SERVER_CHECKS
from orchestrator.core.plans.leave_out import drop_waits_without_quorum, leave_out
from orchestrator.core.plans.undo import abort, finish, rollback
from orchestrator.core.plans.undo.paths import with_planned_paths
from orchestrator.core.plans.undo.target import (
    RunLeftovers,
    UndoTarget,
    describe_undo_loss,
    estimate_undo,
)
from orchestrator.core.report.plan.overview import describe_set_aside
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.core.runs.past import ObservedRun, PastRun, past_runs
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.status import is_released
from orchestrator.core.scripts import scripts_used_by
from orchestrator.core.verification.agreement import AgreementOutput, evaluate_equal
from orchestrator.distros import KUBEADM, KUBLR
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.etcd.members import HashKv
from tests.support.builders import DATA, LAPTOP, RUN, altered, etcd_of, inventory, masters, plan, scripts
from tests.support.undo import MASTERS, UNDO_RUN, phase_names, phase_of, records, step_values, undo_target

KEPT = f"{DATA}.kr-{RUN}"
STARTED = ("claim.take", "stop.hold", "keep.copy", "commit.schedule", "start.lift")


@pytest.mark.parametrize(
    ("kind", "phases"),
    [
        ("abort", abort.plan_abort(undo_target("claim.take", "stop.hold"))),
        ("rollback", rollback.plan_rollback(undo_target(*STARTED))),
        ("finish", finish.plan_finish(undo_target("release.claim", released=True, paths=(("/old", 1),), quorum=True))),
    ],
)
def test_undo_is_complete_when_every_master_is_released(kind: str, phases: tuple[Phase, ...]) -> None:
    undo = plan().model_copy(update={"kind": PlanKind(kind), "phases": phases, "undoes": RUN, "snapshot": None})
    done = {
        host: [
            ActionRecord(step.name, 1, ActionState.ENDED, 0)
            for phase in phases
            for step in phase.steps
            if step.host == host
        ]
        for host in MASTERS
    }
    assert is_released(undo, done)
    assert not is_released(undo, done | {"master-2": done["master-2"][:1]})
    assert is_released(undo, done | {"master-2": []}), "a master that was replaced since has no markers"
    assert "nothing was stopped" not in summarize_status(undo, records("claim.take"), {}).sentence


# --- Abort ----------------------------------------------------------------------------------------------


def test_abort_before_stop_starts_nothing() -> None:
    assert phase_names(abort.plan_abort(undo_target("claim.take", "stage.push"))) == ["claim", "commit", "release"]


def test_abort_after_stop_starts_all_masters_after_barrier() -> None:
    phases = abort.plan_abort(undo_target("claim.take", "stop.hold", "commit.schedule", quorum=True))
    assert phase_names(phases) == ["claim", "commit", "start", "api", "release"]
    commit, start = phase_of(phases, PhaseName.COMMIT), phase_of(phases, PhaseName.START)
    assert commit.barrier is not None
    assert start.barrier is not None
    assert tuple(query.host for query in commit.barrier.looks) == MASTERS
    assert (start.barrier.judge, start.barrier.expect) == (Evaluator.EQUAL, {"cluster_id": "cdf818194e3a8c32"})
    assert {values["undone"] for values in step_values(start, "start.lift").values()} == {RUN}, "RUN owns the hold"


def test_abort_does_not_require_quorum_if_cluster_had_none() -> None:
    phases = abort.plan_abort(undo_target("stop.hold"))
    barrier = phase_of(phases, PhaseName.START).barrier
    assert barrier is not None
    assert barrier.judge is Evaluator.EXIT
    assert PhaseName.API not in [phase.name for phase in phases]


def test_abort_never_touches_old_data() -> None:
    phases = abort.plan_abort(undo_target("stop.hold", "keep.copy", "commit.schedule"))
    actions = [step.act for phase in phases for step in phase.steps]
    files = {action.file for action in actions if isinstance(action, Script)}
    assert "commit/swap.sh" not in files
    (removed,) = {values["paths"] for values in step_values(phases[-1], "release.unstage").values()}
    assert removed == (f"/var/lib/orchestrator/{RUN}/snapshot.db",)


def test_abort_is_refused_while_disk_is_unmounted() -> None:
    run = undo_target("stop.hold", "keep.copy")
    with pytest.raises(RefusedError, match=r"master-2: etcd's data has disappeared .* --without master-2"):
        abort.plan_abort(replace(run, leftovers={**run.leftovers, "master-2": RunLeftovers(is_missing=True)}))


def test_abort_returns_data_to_original_member_path() -> None:
    def facts_with_member_path(path: str) -> dict[str, HostFacts]:
        facts_by_host = masters().items()
        return {
            name: altered(facts, config=replace(etcd_of(facts), seeks_member=True, member_path=path))
            for name, facts in facts_by_host
        }

    restore = plan(views=facts_with_member_path(f"{DATA}/etcd0/member"))
    current_facts = with_planned_paths(facts_with_member_path(f"{DATA}/member"), restore)
    run = replace(undo_target("stop.hold", "keep.copy"), plan=restore, facts_by_host=current_facts)
    put_back = step_values(phase_of(abort.plan_abort(run), PhaseName.COMMIT), "commit.putback")
    assert {values["member"] for values in put_back.values()} == {f"{DATA}/etcd0/member"}


@pytest.mark.parametrize(("quorum", "next_command"), [(True, "rollback"), (False, "resume")])
def test_abort_after_start_is_refused(quorum: bool, next_command: str) -> None:
    with pytest.raises(RefusedError, match="is past its point of no return") as refused:
        abort.plan_abort(undo_target(*STARTED, quorum=quorum))
    assert refused.value.next_step == suggest_command(next_command, RUN)


def test_waiting_start_step_counts_as_not_started() -> None:
    waiting = replace(undo_target(), records=records("stop.hold", "start.lift", state=ActionState.WAITING))
    assert phase_names(abort.plan_abort(waiting)) == ["claim", "commit", "release"]


@pytest.mark.parametrize("plan_undo", [abort.plan_abort, rollback.plan_rollback])
def test_undo_pauses_for_volumes_that_were_restored(plan_undo: Callable[[UndoTarget], tuple[Phase, ...]]) -> None:
    steps = ("stop.hold", "volumes.pause", *(("start.lift",) if plan_undo is rollback.plan_rollback else ()))
    phases = plan_undo(undo_target(*steps, volumes=Volumes.PAUSE))
    (pause,) = phase_of(phases, PhaseName.VOLUMES).steps
    assert isinstance(pause.act, Pause)
    assert (
        phase_names(phases).index("commit") < phase_names(phases).index("volumes") < phase_names(phases).index("start")
    )


# --- Rollback -------------------------------------------------------------------------------------------


def test_rollback_phase_order() -> None:
    phases = rollback.plan_rollback(undo_target(*STARTED))
    assert phase_names(phases) == ["claim", "stop", "down", "keep", "commit", "start", "api", "workers", "release"]
    for name in (PhaseName.STOP, PhaseName.DOWN, PhaseName.KEEP, PhaseName.COMMIT, PhaseName.START):
        barrier = phase_of(phases, name).barrier
        assert barrier is not None
        assert tuple(query.host for query in barrier.looks) == MASTERS * (2 if name is PhaseName.COMMIT else 1)
    for name in (PhaseName.KEEP, PhaseName.COMMIT):
        requires = phase_of(phases, name).requires
        assert requires is not None
        assert {query.call.values["run"] for query in requires.looks if isinstance(query.call, Script)} == {UNDO_RUN}


def test_rollback_swaps_in_old_data_and_keeps_current_data() -> None:
    swap = step_values(phase_of(rollback.plan_rollback(undo_target(*STARTED)), PhaseName.COMMIT), "commit.swap")
    paths = {"data": DATA, "member": f"{DATA}/member", "kept": KEPT, "aside": f"{DATA}.kr-{UNDO_RUN}", "undone": RUN}
    assert all(values == paths | {"wal": "", "kept_wal": "", "aside_wal": ""} for values in swap.values())
    assert set(swap) == set(MASTERS)


@pytest.mark.parametrize(
    ("policy", "how"), [(Restart.SERVICES, "pods"), (Restart.PODS, "pods"), (Restart.REBOOT, "reboot")]
)
def test_rollback_restarts_all_containers_because_it_cannot_bump(policy: Restart, how: str) -> None:
    target = undo_target(*STARTED)
    manual = target.plan.model_copy(update={"strategy": "manual"})
    target = replace(target, plan=manual, inventory=target.inventory.with_restart(policy), distro=KUBEADM)
    steps = phase_of(rollback.plan_rollback(target), PhaseName.WORKERS).steps
    assert [step.name for step in steps] == ["workers.pods"] * 3 + ["workers.restart"] * 2
    probe = steps[-1].done_if
    assert probe is not None
    assert isinstance(probe.looks[0].call, Script)
    assert probe.looks[0].call.values["how"] == how
    assert any(
        "before the restore: this run will restart every container" in loss.what
        for loss in describe_undo_loss(PlanKind.ROLLBACK, target)
    )


def test_master_without_old_data_waits_for_quorum_of_others() -> None:
    target = undo_target(*STARTED, kept={"master-2": "none"})
    phases = rollback.plan_rollback(target)
    start, api = phase_of(phases, PhaseName.START), phase_of(phases, PhaseName.API)
    assert start.barrier is not None
    assert api.barrier is not None
    assert (
        {query.host for query in start.barrier.looks} == {step.host for step in start.steps} == {"master-1", "master-3"}
    )
    assert {step.host for step in api.steps if step.name != "api.leases"} == {"master-2"}
    assert {query.host for query in api.barrier.looks} == {"master-1", "master-3"}
    assert any(
        "master-2" in loss.what and "rejoins only with `orchestrator join`" in loss.what
        for loss in describe_undo_loss(PlanKind.ROLLBACK, target)
    )


def test_rollback_is_refused_without_quorum_of_old_data() -> None:
    with pytest.raises(RefusedError, match=r"master-1, master-2 had no data .* are not a quorum"):
        rollback.plan_rollback(undo_target(*STARTED, kept={"master-1": "none", "master-2": "none"}))


def test_rollback_is_refused_if_old_data_is_missing() -> None:
    with pytest.raises(RefusedError, match=f"master-3: .* is missing from {KEPT}"):
        rollback.plan_rollback(undo_target(*STARTED, kept={"master-3": ""}))


def test_rollback_before_start_suggests_abort() -> None:
    with pytest.raises(RefusedError) as refused:
        rollback.plan_rollback(undo_target("claim.take", "stop.hold"))
    assert refused.value.next_step == suggest_command("abort", RUN)


@pytest.mark.parametrize(("quorum", "removed"), [(True, 3), (False, 0)])
def test_rollback_keeps_hosts_entries_if_restore_would(quorum: bool, removed: bool) -> None:
    release = rollback.plan_rollback(undo_target(*STARTED, quorum=quorum, resolving=False))[-1]
    lines = step_values(release, "release.hosts")
    assert len(lines) == removed
    assert all(values == {"hosts": "/etc/hosts", "undone": RUN} for values in lines.values())


# --- Finish and unlock ----------------------------------------------------------------------------------

PATHS = ((f"/var/lib/orchestrator/{RUN}/snapshot.db", 400 << 20), (KEPT, 520 << 20))


def test_finish_repeats_verification_and_lists_paths_with_sizes() -> None:
    phases = finish.plan_finish(undo_target("release.claim", released=True, paths=PATHS, quorum=True))
    assert phase_names(phases) == ["claim", "start", "release"]
    verification = phase_of(phases, PhaseName.START).barrier
    assert verification is not None
    assert (verification.judge, verification.expect) == (Evaluator.EQUAL, {}), "a restored cluster may have a new id"
    titles = [step.title for step in phases[-1].steps if step.host == "master-1"]
    assert titles == [
        f"delete /var/lib/orchestrator/{RUN}/snapshot.db (400.0 MiB)",
        f"delete {KEPT} (520.0 MiB)",
        "unlock the host",
    ]
    unkept = step_values(phases[-1], "release.unkeep")["master-1"]
    assert unkept == {"member": f"{DATA}/member", "kept": KEPT, "undone": RUN, "kept_wal": ""}


@pytest.mark.parametrize(("kept", "removed"), [("whole", []), ("", [f"delete /wal/.kr-{RUN} (1.0 MiB)"])])
def test_separate_wal_is_deleted_with_old_data_or_by_its_own_step(kept: str, removed: list[str]) -> None:
    """After a rollback, the WAL gets its own step: that run kept no old data, but set the restored data aside."""
    target = undo_target("release.claim", released=True, quorum=True, kept=dict.fromkeys(MASTERS, kept))
    paths = ((f"/wal/.kr-{RUN}", 1 << 20), (f"/var/lib/orchestrator/{RUN}/snapshot.db", 1 << 20))
    facts_by_host = {
        name: altered(facts, config=replace(facts.member.config, wal_dir="/wal"))
        for name, facts in target.facts_by_host.items()
        if facts.member.config
    }
    leftovers = {host: RunLeftovers(kept, paths, released=True) for host in MASTERS}
    phases = finish.plan_finish(replace(target, facts_by_host=facts_by_host, leftovers=leftovers))
    titles = [step.title for step in phases[-1].steps if step.host == "master-1"]
    assert [title for title in titles if "/wal" in title] == removed


def test_finish_of_open_run_is_refused() -> None:
    with pytest.raises(RefusedError) as refused:
        finish.plan_finish(undo_target("workers.restart", paths=PATHS))
    assert refused.value.next_step == suggest_command("resume", RUN)


def test_finish_locks_no_master_of_a_cluster_that_is_down() -> None:
    with pytest.raises(RefusedError, match="has no quorum") as refused:
        finish.plan_finish(undo_target(released=True, paths=PATHS))
    assert refused.value.next_step == suggest_command("check")


def finishable(**live):
    """The snapshot has the kube-system UID `ours`."""
    target = undo_target(released=True, paths=PATHS, quorum=True)
    snapshot = target.plan.snapshot.model_copy(update={"kube_system_uid": "ours"})
    facts = {name: altered(one, live=replace(one.member.live, **live)) for name, one in target.facts_by_host.items()}
    return replace(target, plan=target.plan.model_copy(update={"snapshot": snapshot}), facts_by_host=facts)


def test_finish_locks_no_master_while_a_member_is_down_and_shows_what_it_keeps_there() -> None:
    target = finishable()
    facts = {**target.facts_by_host, "master-2": altered(target.facts_by_host["master-2"], live=None)}
    with pytest.raises(RefusedError, match=f"does not serve on master-2(?s:.*)master-2:{KEPT} .520"):
        finish.plan_finish(replace(target, facts_by_host=facts))


@pytest.mark.parametrize(
    ("live", "later", "is_refused"),
    [
        ({"kube_system_uid": "ours"}, None, False),
        ({"kube_system_uid": None, "lacks_kube_system": True}, None, True),
        ({"kube_system_uid": "new"}, None, True),
        ({"kube_system_uid": "new"}, "new", False),
        ({"kube_system_uid": "new"}, "third", True),
        ({"kube_system_uid": "earlier", "kube_system_created_s": 1}, "rollback", False),
        ({"kube_system_uid": "new", "kube_system_created_s": 2e9}, "rollback", True),
    ],
)
def test_finish_keeps_the_last_copies_beside_an_etcd_that_has_started_empty(live, later, is_refused) -> None:
    target = finishable(**live)
    snapshot = None if later == "rollback" else target.plan.snapshot.model_copy(update={"kube_system_uid": later})
    runs = [PastRun(target.plan.model_copy(update={"run": UNDO_RUN, "snapshot": snapshot}))] if later else []
    with pytest.raises(RefusedError, match=f"master-3:{KEPT}") if is_refused else nullcontext():
        assert not list(finish.check_same_cluster(target, runs))


@pytest.mark.parametrize("is_empty", [True, False])
def test_finish_goes_by_the_revision_of_an_etcd_that_may_never_have_had_kube_system(is_empty) -> None:
    target = finishable(kube_system_uid=None, lacks_kube_system=True, revision=1 if is_empty else 10**9)
    snapshot = target.plan.snapshot.model_copy(update={"kube_system_uid": None})
    target = replace(target, plan=target.plan.model_copy(update={"snapshot": snapshot}))
    with pytest.raises(RefusedError, match="no kube-system") if is_empty else nullcontext():
        assert [finding.checked for finding in finish.check_same_cluster(target, ())] == [False]


@pytest.mark.parametrize("writes_since", [-1, 0, 1])
def test_finish_of_a_join_goes_by_the_revision_that_was_joined(writes_since) -> None:
    join = interrupted_join(KUBEADM)
    revision = join.facts_by_host["master-1"].member.revision + writes_since
    target = finishable(kube_system_uid=None, lacks_kube_system=True, revision=revision)
    target = replace(target, plan=join.plan.model_copy(update={"snapshot": None}))
    with pytest.raises(RefusedError, match="no kube-system") if writes_since < 0 else nullcontext():
        assert [finding.checked for finding in finish.check_same_cluster(target, ())] == [False]


def test_finish_only_warns_of_an_unknown_cluster() -> None:
    (finding,) = finish.check_same_cluster(finishable(kube_system_uid=None), ())
    assert not finding.checked


@pytest.mark.parametrize("has_successor_joined", [True, False])
def test_finish_accepts_a_successor_with_another_name_once_etcd_lists_it(has_successor_joined) -> None:
    target = finishable() if has_successor_joined else finishable(members={"old": ("https://old:2380",)})
    old = target.inventory.host("master-3").model_copy(update={"name": "old"})
    planned = target.inventory.model_copy(update={"hosts": (*target.inventory.hosts[:2], old)}).leave_out(["old"])
    target = replace(target, plan=target.plan.model_copy(update={"inventory": planned}))
    with nullcontext() if has_successor_joined else pytest.raises(RefusedError, match="old, which the inventory lacks"):
        assert finish.plan_finish(target)


def test_finish_applies_to_a_cancelled_join() -> None:
    target = undo_target("keep.aside", paths=PATHS, quorum=True)
    join = target.plan.model_copy(update={"kind": PlanKind.JOIN})
    (past,) = past_runs([ObservedRun(join, target.records, UNDO_RUN)])
    assert past.commands == ("finish",)
    assert finish.plan_finish(replace(target, plan=join, is_cancelled=past.is_cancelled))


def test_finish_is_refused_if_nothing_is_left() -> None:
    with pytest.raises(RefusedError, match="nothing left to delete"):
        finish.plan_finish(undo_target(released=True))


CLAIM = RunLock(RUN, "1-a1b2", "bob@desk", "2026-11-22T03:10:07Z", silent_s=120)


def test_unlock_affects_only_masters_claimed_by_run() -> None:
    phases = abort.plan_unlock(replace(undo_target("claim.take"), run_locks={"master-2": CLAIM}))
    assert phase_names(phases) == ["claim", "release"]
    assert {step.host for phase in phases for step in phase.steps} == {"master-2"}
    assert step_values(phases[-1], "release.unstage") == {
        "master-2": {"undone": RUN, "paths": (f"/var/lib/orchestrator/{RUN}/snapshot.db",)}
    }


def interrupted_join(distro: Distro, **etcd: str) -> UndoTarget:
    """Return a join of master-2 that was interrupted after the stop; ``etcd`` overrides its etcd configuration."""
    target = undo_target("stop.hold", "commit.join", quorum=True)
    facts_by_host = {
        name: altered(facts, config=replace(facts.member.config, **etcd))  # type: ignore[arg-type]
        for name, facts in target.facts_by_host.items()
        if facts.member.config
    }
    phases = JoinPlanner(target.inventory, facts_by_host, distro, RUN, LAPTOP, "master-2").phases()
    join_plan = target.plan.model_copy(update={"kind": PlanKind.JOIN, "phases": phases})
    return replace(
        target, plan=join_plan, facts_by_host=facts_by_host, distro=distro, run_locks=dict.fromkeys(MASTERS, CLAIM)
    )


def test_unlock_of_join_removes_its_files_and_keeps_old_data() -> None:
    release = abort.plan_unlock(interrupted_join(KUBEADM, wal_dir="/wal"))[-1]
    assert [step.id for step in release.steps] == [
        "release.host/master-1",
        "release.unjoin/master-2",
        "release.host/master-2",
        "release.host/master-3",
    ]
    staged_wal, run_dir = f"/wal/.kr-{RUN}.staged", f"/var/lib/orchestrator/{RUN}"
    created = (staged_wal, f"{staged_wal}.tmp", f"{DATA}/kr-{RUN}:0", f"{run_dir}/etcd", f"{run_dir}/etcd.part")
    assert step_values(release, "release.unjoin") == {"master-2": {"undone": RUN, "paths": created}}


def test_unlock_of_join_keeps_host_binary_and_embedded_wal() -> None:
    release = abort.plan_unlock(interrupted_join(KUBEADM, program="/usr/bin/etcd"))[-1]
    assert step_values(release, "release.unjoin") == {"master-2": {"undone": RUN, "paths": (f"{DATA}/kr-{RUN}:0",)}}


def test_unlock_of_aided_join_removes_nothing() -> None:
    release = abort.plan_unlock(interrupted_join(KUBLR))[-1]
    assert {step.name for step in release.steps} == {"release.host"}


@pytest.mark.parametrize("steps", [("stop.hold",), ("stop.hold", "start.lift")])
def test_unlock_is_refused_after_stop_has_started(steps: tuple[str, ...]) -> None:
    with pytest.raises(RefusedError, match="has begun to stop") as refused:
        abort.plan_unlock(undo_target(*steps))
    assert refused.value.next_step == suggest_command("resume", RUN)


def test_unlock_is_refused_while_services_are_held() -> None:
    with pytest.raises(RefusedError):
        abort.plan_unlock(replace(undo_target("claim.take"), run_locks={"master-1": CLAIM}, holds={"master-1": RUN}))


def test_unlock_is_refused_without_locks() -> None:
    with pytest.raises(RefusedError) as refused:
        abort.plan_unlock(undo_target("claim.take"))
    assert refused.value.next_step == suggest_command("status", RUN)


# --- Invariants -----------------------------------------------------------------------------------------

UNDO_PHASES = {
    "abort": abort.plan_abort(undo_target("stop.hold", "commit.schedule", "volumes.pause", quorum=True)),
    "rollback": rollback.plan_rollback(undo_target(*STARTED, kept={"master-2": "none"})),
    "finish": finish.plan_finish(undo_target(released=True, paths=PATHS, quorum=True)),
    "unlock": abort.plan_unlock(replace(undo_target(), run_locks=dict.fromkeys(MASTERS, CLAIM))),
}


@pytest.mark.parametrize("phases", UNDO_PHASES.values(), ids=UNDO_PHASES)
def test_steps_are_unique_rerunnable_and_use_known_scripts(phases: tuple[Phase, ...]) -> None:
    steps = [step for phase in phases for step in phase.steps]
    assert len({step.id for step in steps}) == len(steps)
    for step in steps:
        assert step.id == f"{step.name}/{step.host}"
        assert step.rerunnable or isinstance(step.act, Pause)
    assert set(scripts_used_by(phases, scripts())) <= set(scripts())


@pytest.mark.parametrize("kind", ["abort", "rollback", "unlock"])
def test_undo_takes_over_lock_and_releases_it_last(kind: str) -> None:
    run_lock, release = UNDO_PHASES[kind][0], UNDO_PHASES[kind][-1]
    assert {values["undone"] for values in step_values(run_lock, "claim.take").values()} == {RUN}
    assert "release.claim" not in {step.name for step in release.steps}
    assert release.steps[-1].name == "release.host"


def test_finish_takes_over_no_lock() -> None:
    assert all(
        values == {"laptop": LAPTOP, "undone": ""}
        for values in step_values(UNDO_PHASES["finish"][0], "claim.take").values()
    )


# --- Left-out masters -----------------------------------------------------------------------------------


def without(target: UndoTarget, *hosts: str, **changes: object) -> UndoTarget:
    """Return ``target`` with ``hosts`` left out, and with ``changes`` applied to their facts."""
    facts_by_host = {
        name: altered(facts, **changes) if name in hosts else facts for name, facts in target.facts_by_host.items()
    }
    return replace(
        target,
        inventory=target.inventory.leave_out(hosts),
        plan=leave_out(target.plan, hosts),
        facts_by_host=facts_by_host,
    )


def test_rollback_needs_quorum_of_old_data_among_remaining_masters() -> None:
    target = without(undo_target(*STARTED), "master-2", members_on_disk=())
    assert "master-2" not in {step.host for phase in rollback.plan_rollback(target) for step in phase.steps}
    assert describe_undo_loss(PlanKind.ROLLBACK, target)[-1].what.startswith(
        "master-2 is excluded: never start it on its old disk"
    )
    with pytest.raises(RefusedError, match="master-1, master-2 had no data before the restore: the other masters"):
        rollback.plan_rollback(
            without(undo_target(*STARTED, kept={"master-1": "none"}), "master-2", members_on_disk=())
        )


@pytest.mark.parametrize("kind", [PlanKind.ABORT, PlanKind.ROLLBACK])
def test_undo_on_minority_does_not_wait_for_quorum(kind: PlanKind) -> None:
    target = without(
        undo_target(*(STARTED if kind == "rollback" else STARTED[:-1])), "master-2", "master-3", members_on_disk=()
    )
    phases = rollback.plan_rollback(target) if kind == "rollback" else abort.plan_abort(target)
    trimmed = drop_waits_without_quorum(kind, target.inventory, phases)
    assert drop_waits_without_quorum(kind, inventory(), phases) == phases
    evaluators = {phase.barrier.judge for phase in trimmed if phase.barrier}
    assert Evaluator.EQUAL not in evaluators
    assert not [step for phase in trimmed if phase.name is PhaseName.WORKERS for step in phase.steps]
    undo = target.plan.model_copy(
        update={"kind": kind, "undoes": RUN, "phases": trimmed, "snapshot": None, "snapshot_path": ""}
    )
    lines = dict(CompletedRun(undo, RunResult(), 60.0, render=render_after()).lines())
    assert "too few masters are left for a quorum" in lines["result"]
    assert lines["next"] == "orchestrator check -i prod-1.yml --without master-2 --without master-3"


@pytest.mark.parametrize(
    ("plan_undo", "steps"),
    [(rollback.plan_rollback, STARTED), (abort.plan_abort, STARTED[:-1])],
    ids=["rollback", "abort"],
)
def test_undo_is_refused_if_left_out_master_has_data_again(
    plan_undo: Callable[[UndoTarget], object], steps: Sequence[str]
) -> None:
    """The master may have joined the restored cluster, which may have the old id, and would corrupt the old data."""
    assert plan_undo(without(undo_target(*steps), "master-2", members_on_disk=(), live=None))
    live = LiveMember("3.5.1", "beef", {}, 1, has_quorum=True)
    for changes in ({"live": live}, {"live": None, "members_on_disk": (f"{DATA}/member",)}):
        with pytest.raises(RefusedError, match="master-2 was excluded, but has etcd data again"):
            plan_undo(without(undo_target(*steps), "master-2", **changes))


def test_finish_is_refused_until_left_out_master_rejoins() -> None:
    target = undo_target(*STARTED, quorum=True, released=True, paths=((KEPT, 1),))
    assert finish.plan_finish(without(target, "master-2"))
    for live in (None, LiveMember("3.5.1", "beef", {}, 1, has_quorum=True)):
        with pytest.raises(RefusedError) as refused:
            finish.plan_finish(without(target, "master-2", live=live))
        assert refused.value.next_step == suggest_command("join", "master-2")


def test_undo_estimates() -> None:
    target = undo_target(*STARTED)
    restore = plan().estimate
    assert estimate_undo(PlanKind.ROLLBACK, target).upload_bytes == 0
    assert restore.outage_s <= estimate_undo(PlanKind.ROLLBACK, target).total_s < restore.total_s
    assert estimate_undo(PlanKind.ABORT, replace(target, holds={"master-1": RUN})).outage_s > 0
    assert estimate_undo(PlanKind.UNLOCK, target).outage_s == 0


# --- Agreement between members --------------------------------------------------------------------------


def hash_kv(revision: int, value: int = 42, compacted: int = 7) -> HashKv:
    return HashKv.model_validate({"header": {"revision": revision}, "compact_revision": compacted, "hash": value})


def agreement_output(*hashes: HashKv, **changes: object) -> AgreementOutput:
    return replace(AgreementOutput(hashes, "cdf8", healthy=True), **changes)  # type: ignore[arg-type]


FILE = "65024 11 1700000000.5 64000 /mnt/master-pd/etcd/member/wal/0.wal"
OTHER = "65024 99 1800000000.5 64000 /mnt/master-pd/etcd/member/wal/0.wal"


def test_members_agree_at_round_revision() -> None:
    outputs = {
        "a": agreement_output(hash_kv(2013, 1), hash_kv(2000)),
        "b": agreement_output(hash_kv(2014, 2), hash_kv(2000)),
    }
    verdict = evaluate_equal(outputs, {"cluster_id": "cdf8"})
    assert verdict.answer is ProbeAnswer.YES
    assert verdict.verified_hash and verdict.verified_hash.as_texts() == {
        "cluster_id": "cdf8",
        "revision": "2000",
        "hash_kv": "42",
        "compacted_revision": "7",
    }


@pytest.mark.parametrize(
    ("other", "answer", "reason"),
    [
        (agreement_output(), ProbeAnswer.NO, "no response on the peer port yet"),
        (agreement_output(hash_kv(2000), healthy=False), ProbeAnswer.NO, "no quorum yet"),
        (agreement_output(hash_kv(2000), armed="restore.db"), ProbeAnswer.NO, "restore.db is still in the data volume"),
        (agreement_output(hash_kv(2000, 43)), ProbeAnswer.NO, "its HashKV at revision 2000 is 43"),
        (agreement_output(hash_kv(2000, 42, compacted=9)), ProbeAnswer.NO, "not yet at the others' revision"),
        (agreement_output(hash_kv(1900)), ProbeAnswer.NO, "not yet at the others' revision"),
        (
            agreement_output(hash_kv(2000), cluster_id="beef"),
            ProbeAnswer.WRONG,
            "its cluster id is beef, but before the restore it was cdf8",
        ),
        (
            agreement_output(hash_kv(2000), files=OTHER, returned=FILE),
            ProbeAnswer.WRONG,
            "etcd is not using the rolled-back data",
        ),
    ],
)
def test_disagreeing_member_is_reported(other: AgreementOutput, answer: ProbeAnswer, reason: str) -> None:
    verdict = evaluate_equal({"a": agreement_output(hash_kv(2000)), "b": other}, {"cluster_id": "cdf8"})
    assert verdict.answer is answer
    assert verdict.reasons["b"].startswith(reason)


def test_different_cluster_ids_are_wrong() -> None:
    outputs = {"a": agreement_output(hash_kv(2000)), "b": agreement_output(hash_kv(2000), cluster_id="beef")}
    assert evaluate_equal(outputs, {}).answer is ProbeAnswer.WRONG


def test_member_on_rolled_back_files_is_accepted() -> None:
    returned = agreement_output(hash_kv(2000), files=f"{FILE}\n{OTHER}", returned=FILE)
    assert (
        evaluate_equal({"a": returned, "b": agreement_output(hash_kv(2000), returned="none")}, {}).answer
        is ProbeAnswer.YES
    )


def test_run_that_took_a_subdirectory_for_the_volume_is_undone_with_its_own_paths() -> None:
    def located(root, **changes):
        return {
            name: altered(facts, config=replace(etcd_of(facts), data=root, member_path=f"{DATA}/sub/member"), **changes)
            for name, facts in masters().items()
        }

    restore = plan(views=located(f"{DATA}/sub"))
    current = with_planned_paths(located(DATA, keeps_beside=False), restore)
    run = replace(undo_target("stop.hold", "keep.copy"), plan=restore, facts_by_host=current)
    put_back = step_values(phase_of(abort.plan_abort(run), PhaseName.COMMIT), "commit.putback")
    assert {values["kept"] for values in put_back.values()} == {f"{DATA}/sub.kr-{RUN}"}
    with pytest.raises(RefusedError, match=f"mv {DATA}/restore.db"):
        with_planned_paths(located(DATA, data_entries=("restore.db",)), restore)
    with pytest.raises(RefusedError, match="had the data volume"):
        with_planned_paths(masters(), restore)


def test_seeder_is_held_and_stopped_before_the_agent_and_starts_only_at_the_release() -> None:
    seeded = {name: altered(facts, seeders={"seed.service": "active"}) for name, facts in masters().items()}
    restore = plan(views=seeded)
    stop = phase_of(restore.phases, PhaseName.STOP)
    assert [step.name for step in stop.steps][:3] == ["stop.hold", "stop.seeder.seed", "stop.unit.kublr"]
    assert "seed.service" in step_values(stop, "stop.hold")["master-1"]["units"]
    aborted = abort.plan_abort(replace(undo_target("stop.hold"), plan=restore, facts_by_host=seeded))
    for phases in (restore.phases, aborted):
        assert step_values(phase_of(phases, PhaseName.RELEASE), "release.seeder.seed").keys() == seeded.keys()


@pytest.mark.parametrize(
    ("planner", "steps", "stopped_by"),
    [
        (abort.plan_abort, ("stop.hold", "stop.processes"), None),
        (abort.plan_abort, ("stop.hold", "down.processes"), RUN),
        (abort.plan_abort, ("stop.hold", "down.processes", "attempt.late.master-3"), None),
        (rollback.plan_rollback, STARTED, UNDO_RUN),
    ],
)
def test_each_host_releases_its_own_leases_only_if_all_controllers_were_stopped(planner, steps, stopped_by):
    phase = phase_of(planner(undo_target(*steps, quorum=True)), PhaseName.API)
    releases = step_values(phase, "api.leases")
    assert tuple(releases) == (MASTERS if stopped_by else ())
    for host, values in releases.items():
        assert (values["holders"], values["stopped_by"], values["revision"]) == (host, stopped_by, "")


def test_restore_and_rollback_say_which_data_they_set_aside() -> None:
    target = undo_target(*STARTED)
    undo = target.plan.model_copy(
        update={"kind": PlanKind.ROLLBACK, "snapshot": None, "phases": rollback.plan_rollback(target)}
    )
    assert describe_set_aside(target.plan).startswith(f"the data from before the restore, in {KEPT}")
    assert describe_set_aside(undo).startswith(f"the restored data and all writes since, in {DATA}.kr-{UNDO_RUN}")


@pytest.mark.parametrize("planner", [abort.plan_abort, abort.plan_unlock])
def test_run_that_took_over_an_outage_has_no_state_to_return_to(planner) -> None:
    target = undo_target("claim.take")
    took_over = target.plan.model_copy(update={"undoes": "earlier"})
    with pytest.raises(RefusedError, match="no state to return to"):
        planner(replace(target, plan=took_over, down={"master-1": ("etcd",)}))


def test_rollback_keeps_the_leases_if_the_restore_saw_a_foreign_api_server() -> None:
    target = undo_target(*STARTED, quorum=True)
    assert step_values(phase_of(rollback.plan_rollback(target), PhaseName.API), "api.leases")
    finding = warn(next(iter(FOREIGN_SERVER_CHECKS)), "", "another API server", "")
    target = replace(target, plan=target.plan.model_copy(update={"findings": (finding,)}))
    assert not step_values(phase_of(rollback.plan_rollback(target), PhaseName.API), "api.leases")


def test_abort_without_a_quorum_says_that_stopped_pods_stay_down() -> None:
    target = undo_target("claim.take", "stop.hold", "down.workloads")
    estimate = target.plan.estimate.model_copy(update={"pods_s": 30})
    target = replace(target, plan=target.plan.model_copy(update={"estimate": estimate}))
    (loss,) = describe_undo_loss(PlanKind.ABORT, target)
    assert "kubelet cannot start them" in loss.what


@pytest.mark.parametrize("quorum", [False, True])
def test_rollback_stops_pods_only_if_the_old_data_had_a_quorum(quorum: bool) -> None:
    phases = rollback.plan_rollback(undo_target("start.lift", quorum=quorum))
    assert bool(phase_of(phases, PhaseName.DOWN).pod_steps) == quorum
