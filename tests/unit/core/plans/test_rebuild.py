"""The plan of `restore --with-secrets`, and of its undos."""

from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.hosts.etcd_tools import parse_tools
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.put_back import HostFileSet
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles, RebuildPlanner
from orchestrator.core.plans.rebuild.undo import with_files_undone, with_planned_facts
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.steps import script_step
from orchestrator.core.plans.undo.abort import plan_abort
from orchestrator.core.plans.undo.rollback import plan_rollback
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.core.scripts import host_calls
from orchestrator.distros import KUBEADM, KUBLR
from tests.support import builders
from tests.support.builders import LAPTOP, RUN

INVENTORY = builders.inventory()
FACTS = {
    name: builders.altered(facts, tools=parse_tools("image - etcd:3.5")) for name, facts in builders.masters().items()
}
CORRECTED = "master-2"
"""If this master survives, its kubeconfigs name a lost one."""
FILES = HostFileSet(FileFingerprint(size_bytes=1, sha256="0" * 64), ("/etc/kubernetes/manifests/etcd.yaml",), ())

pytestmark = [
    pytest.mark.parametrize("distro", [KUBEADM, KUBLR], ids=["kubeadm", "kublr"]),
    pytest.mark.parametrize("empty", [("master-1",), tuple(FACTS)], ids=["one", "all"]),
]


def current_facts(empty):
    return FACTS | {name: HostFacts(name) for name in empty}


def plan_rebuild(distro, empty):
    def steps(machines):
        values = {"folder": "/etc/kubernetes", "heirs": ("10.0.0.1=10.1.0.1",)}
        survivors = [each for each in machines if each.name == CORRECTED and each.name not in empty]
        return [script_step("commit.kubeconfigs", each, "correct its kubeconfigs", values) for each in survivors]

    facts = FACTS | {name: replace(FACTS[name], is_rebuilt=True) for name in empty}
    strategy = make_strategy("manual", builders.snapshot_facts(), build_masters(INVENTORY, facts, RUN), distro, RUN)
    restore = RestorePlanner(INVENTORY, facts, distro, strategy, RUN, LAPTOP)
    planner = RebuildPlanner(
        restore, ControlPlaneFiles({}, steps=steps), current_facts(empty), dict.fromkeys(empty, FILES)
    )
    rebuild = Rebuild(archive="archive", taken_at_utc="", hosts=planner.describe_hosts())
    return builders.plan().model_copy(update={"phases": planner.phases(), "rebuild": rebuild, "strategy": "manual"})


def steps_on(host, phases):
    for call in host_calls(phases):
        if isinstance(call, Script):
            call.command(builders.scripts()[call.file])  # raises unless the values fit the script
    return [step.name for phase in phases for step in phase.steps if step.host == host]


def test_files_arrive_under_the_hold_and_only_on_empty_masters(distro, empty):
    plan = plan_rebuild(distro, empty)
    order = ["stage.unpack", "stop.hold", "commit.files", "commit.enable", "commit.place", "start.lift"]
    assert [name for name in steps_on("master-1", plan.phases) if name in order] == order
    assert tuple(host for host in FACTS if "commit.files" in steps_on(host, plan.phases)) == empty


@pytest.mark.parametrize("kind", [PlanKind.ABORT, PlanKind.ROLLBACK])
def test_undo_takes_the_files_away_and_starts_only_the_others(distro, empty, kind):
    plan = plan_rebuild(distro, empty)
    started = ["stage.files", "stop.hold", "commit.files"]
    facts = with_planned_facts(current_facts(empty), plan)
    planner = plan_abort
    if kind is PlanKind.ROLLBACK:
        started.append("start.lift")
        facts = FACTS
        planner = plan_rollback
    records = {host: [ActionRecord(step, 1, ActionState.ENDED, 0) for step in started] for host in FACTS}
    leftovers = {host: RunLeftovers("none" if host in empty else "whole") for host in FACTS}
    target = UndoTarget(plan, INVENTORY, facts, distro, "20261122t040000z-aaaa", LAPTOP, records, leftovers)
    phases = with_files_undone(kind, target, planner(target))

    for host in FACTS:
        verbs = [name.split(".")[1] for name in steps_on(host, phases)]
        assert ("services" in verbs) == (host not in empty)
        assert ("old-files" in verbs[: verbs.index("lift")]) == (host in (*empty, CORRECTED))
    if len(empty) == len(FACTS):
        on_workers = [step for phase in phases for step in phase.all_steps if step.host not in FACTS]
        assert {step.name for step in on_workers} <= {"api.kubelet"}
        assert not any("limit_s" in step.act.values for step in on_workers), "a released kubelet keeps its pods"
    assert target.needs_restore_after(kind) == (len(empty) == len(FACTS) or kind is PlanKind.ABORT)


def test_rollback_leaves_no_quorum_if_too_few_masters_keep_their_files(distro, empty):
    rebuild = plan_rebuild(distro, empty)
    rollback = rebuild.model_copy(update={"kind": PlanKind.ROLLBACK, "snapshot": None, "snapshot_path": ""})
    assert rollback.leaves_no_quorum == (len(empty) > 1)
    without_another = rollback.model_copy(update={"inventory": rollback.inventory.leave_out(["master-3"])})
    assert without_another.leaves_no_quorum
