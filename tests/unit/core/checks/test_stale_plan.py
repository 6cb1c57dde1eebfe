"""What makes a plan stale, by its kind."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.stale_plan import describe_other_data, describe_other_runs, may_have_regained_quorum
from orchestrator.core.hosts.current_data import CurrentData
from orchestrator.core.hosts.host_facts import LiveMember
from orchestrator.core.model.baseline import Baseline, DataChange, DirectoryId
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import warn
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.recheck import with_recheck
from orchestrator.etcd.details import Bump
from tests.support import builders

RESTORE, ROLLBACK, JOIN = PlanKind.RESTORE, PlanKind.ROLLBACK, PlanKind.JOIN
PUT_BACK, FINISH = PlanKind.PUT_BACK, PlanKind.FINISH
ALL = {RESTORE, ROLLBACK, JOIN, PUT_BACK, FINISH}
DIRECTORY = DirectoryId(path="/var/lib/etcd/member", inode="12-1700000000")
USED, UNUSED, NEW = (KeyFingerprint(key=f"aescbc {name}", fingerprint=name) for name in ("used", "unused", "new"))
EARLIER = DataChange(run="earlier", step="api.proven")
LIVE = LiveMember("3.5.16", "", dict.fromkeys("abc", ("url",)), revision=100, has_quorum=False)
UNCHANGED = CurrentData(frozenset({EARLIER}), DIRECTORY, (USED, UNUSED), LIVE)


def plan_of(kind, **changes):
    snapshot = builders.snapshot_facts().model_copy(update={"stored_with": {"secrets": (USED.key,)}})
    fields = {
        "kind": kind,
        "snapshot": snapshot if kind is RESTORE else None,
        "baseline": Baseline(changes=(EARLIER,), data={"master-1": DIRECTORY}),
        "key_fingerprints": {"master-1": UNCHANGED.keys},
        "bump": Bump(amount=1000, revision=1100, hash_kv=1),
        "phases": (),
        "findings": (),
    }
    return builders.plan().model_copy(update=fields | changes)


def after_step(step):
    return replace(UNCHANGED, changes=UNCHANGED.changes | {DataChange(run="other", step=step)})


@pytest.mark.parametrize(
    ("current", "stale"),
    [
        (UNCHANGED, set()),
        (replace(UNCHANGED, live=None), set()),
        (replace(UNCHANGED, live=replace(LIVE, revision=1099)), set()),
        (replace(UNCHANGED, live=replace(LIVE, revision=1100)), {RESTORE}),
        (after_step("api.proven"), ALL),
        (after_step("commit.swap"), ALL),
        (after_step("commit.place"), set()),
        (after_step("commit.set-timer"), set()),
        (after_step("release.unkeep"), {ROLLBACK}),
        (after_step("commit.kubeadm"), {JOIN}),
        (after_step("commit.files"), {ROLLBACK, PUT_BACK}),
        (replace(UNCHANGED, directory=None), ALL),
        (replace(UNCHANGED, directory=DIRECTORY.model_copy(update={"inode": "12-1800000000"})), ALL),
        (replace(UNCHANGED, keys=(USED.model_copy(update={"fingerprint": "other"}), UNUSED)), ALL),
        (replace(UNCHANGED, keys=(UNUSED,)), {RESTORE, ROLLBACK, PUT_BACK}),
        (replace(UNCHANGED, keys=(USED,)), {ROLLBACK, PUT_BACK}),
        (replace(UNCHANGED, keys=(NEW, USED, UNUSED)), {PUT_BACK}),
    ],
)
def test_each_kind_is_stale_only_for_what_endangers_it(current, stale):
    def is_stale(plan):
        return any(
            (*describe_other_runs(plan, {"master-1": current}), *describe_other_data(plan, {"master-1": current}))
        )

    assert {kind for kind in ALL if is_stale(plan_of(kind))} == stale


def test_empty_start_of_a_master_without_data_is_no_change():
    plan = plan_of(RESTORE, baseline=Baseline(changes=(EARLIER,)))
    assert not list(describe_other_data(plan, {"master-1": UNCHANGED}))


SERVING = replace(LIVE, has_quorum=True)
HANGING = replace(LIVE, answers_clients=False)


@pytest.mark.parametrize(
    ("members", "changes", "expected"),
    [
        ([LIVE], {}, False),
        ([LIVE, LIVE], {}, False),
        ([SERVING], {}, True),
        ([SERVING], {"findings": (warn(Check.NEW_CLUSTER, "master-1", "", ""),)}, False),
        ([HANGING], {}, False),
        ([HANGING, HANGING], {}, True),
        ([HANGING, HANGING], {"overrides": ("quorum-unknown",)}, False),
        ([SERVING], {"kind": ROLLBACK}, False),
    ],
)
def test_members_are_examined_only_if_they_may_have_a_quorum(members, changes, expected):
    current = {f"master-{number}": CurrentData(live=live) for number, live in enumerate(members, 1)}
    assert may_have_regained_quorum(plan_of(RESTORE).model_copy(update=changes), current) is expected


@pytest.mark.parametrize(("kind", "compared"), [(RESTORE, {"master-1", "master-2"}), (JOIN, {"master-1"})])
def test_directory_that_is_replaced_again_and_again_is_not_compared(kind, compared):
    masters = {
        name: builders.altered(view, directory=DIRECTORY) for name, view in builders.masters(3, quorum=True).items()
    }
    masters["master-2"] = builders.altered(masters["master-2"], live=None)
    masters["master-3"] = builders.altered(masters["master-3"], data_entries=("member", "restore.db"))
    assert with_recheck(plan_of(kind), masters, builders.scripts()).baseline.data.keys() == compared
