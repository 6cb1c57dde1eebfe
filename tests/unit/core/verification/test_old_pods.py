"""Finding and reporting pods that have stale watches after a restore without a revision bump."""

from harness.next_steps import render_after
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.app.runs.served import old_pods_error
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.old_pods import ContainerAges, find_old_pods, pod_age_queries, read_ages
from orchestrator.etcd.details import Bump
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.screens import Printed

VERIFIED_HASH = VerifiedHash("1", 48213, 2)


def test_pods_older_than_first_restored_master_are_found() -> None:
    ages = {
        "master-1": ContainerAges(100, (("kube-system/proxy-a", 90), ("kube-system/cni-a", 4000))),
        "master-2": ContainerAges(95, (("kube-system/etcd-b", 95),)),
        "worker-1": ContainerAges(
            None, (("default/a", 103), ("default/b", 4000), ("default/b", 4001), ("default/c", 2))
        ),
    }
    assert find_old_pods(ages) == {"master-1": ("kube-system/cni-a",), "worker-1": ("default/b",)}
    assert find_old_pods({"worker-1": ages["worker-1"]}) == {}, "the time of the restore is unknown"


def test_container_ages_are_parsed() -> None:
    text = facts_text({"restored": "100\n", "pods": "90 kube-system/proxy-a\n7 pod 0a1b\nodd\n"})
    assert read_ages(text) == ContainerAges(100, (("kube-system/proxy-a", 90), ("pod 0a1b", 7)))
    assert read_ages("") == ContainerAges(None, ())


def test_hosts_are_queried_only_without_revision_bump() -> None:
    plan: Plan = builders.plan()
    assert list(pod_age_queries(plan)) == ["master-1", "master-2", "master-3", "worker-1", "worker-2"]
    bumped = plan.model_copy(update={"bump": Bump(amount=1, revision=2, hash_kv=3)})
    assert pod_age_queries(bumped) == {}
    assert pod_age_queries(plan.model_copy(update={"kind": PlanKind.ROLLBACK, "snapshot_path": ""})) != {}
    assert pod_age_queries(plan.model_copy(update={"kind": PlanKind.WORKERS})) == {}


def test_report_lists_old_pods_and_restart_command(printed: Printed) -> None:
    assert old_pods_error({}) is None
    old_pods = {"worker-1": tuple(f"default/{number}" for number in range(12)), "worker-2": ("default/z",)}
    error = old_pods_error(old_pods)
    assert error is not None
    assert (error.exit_code, "13 pods on worker-1, worker-2" in error.message) == (10, True)
    assert error.next_step is not None
    next_command = "orchestrator restart-workers -i prod-1.yml --restart pods"
    assert render_after()(error.next_step) == next_command
    result = RunResult(verified_hash=VERIFIED_HASH, old_pods=old_pods)
    text = printed(print_result, CompletedRun(builders.plan(), result, 20.0, render=render_after()), width=300)
    assert "old pods    worker-1: default/0, default/1" in text
    assert "and 2 more\n" in text
    assert f"next: {next_command}\n" in text
    assert CompletedRun(builders.plan(), result, 20.0).document().old_pods["worker-2"] == ("default/z",)
