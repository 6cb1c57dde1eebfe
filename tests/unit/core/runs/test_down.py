"""The components that a run has left down, and the way out of a run that cannot finish."""

import pytest

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.report.runs.down import down_lines
from orchestrator.core.runs.down import still_down
from orchestrator.core.runs.late import late_refusal_reason
from orchestrator.core.runs.unresumable import fallback_command
from orchestrator.distros import KUBEADM
from orchestrator.etcd.details import Bump
from tests.support.builders import LAPTOP, RUN, altered, inventory, masters, plan, self_contained, snapshot_facts

TOOL = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21")
FACTS = {name: altered(self_contained(facts), tools=(TOOL,)) for name, facts in masters(quorum=True).items()}


def kubeadm_plan():
    strategy = make_strategy("manual", snapshot_facts(), build_masters(inventory(), FACTS, RUN), KUBEADM, RUN)
    phases = RestorePlanner(inventory(), FACTS, KUBEADM, strategy, RUN, LAPTOP).phases()
    return plan(views=FACTS, strategy="manual").model_copy(update={"phases": phases})


def done_until(restore, last):
    """Return the markers of masters that have done all steps up to the one named ``last``."""
    records = {}
    for host in restore.masters:
        names = [step.name for phase in restore.phases for step in phase.steps if step.host == host]
        records[host] = [ActionRecord(name, 1, ActionState.ENDED, 0) for name in names[: names.index(last) + 1]]
    return records


@pytest.mark.parametrize(
    ("last", "down"),
    [
        ("stage.restore", ()),
        ("stop.hold", ("hold",)),
        ("stop.pods", ("api-server", "controllers", "hold")),
        ("commit.place", ("etcd", "api-server", "controllers", "hold")),
        ("start.services", ("etcd", "api-server", "controllers")),
        ("start.admit", ("api-server", "controllers")),
        ("api.wait", ("controllers",)),
        ("api.controllers", ()),
    ],
)
def test_components_are_down_from_their_stop_to_their_start(last, down):
    restore = kubeadm_plan()
    assert still_down(restore, done_until(restore, last)) == (dict.fromkeys(restore.masters, down) if down else {})


def test_unreachable_master_is_reported_as_unknown():
    restore = kubeadm_plan()
    records = done_until(restore, "stop.pods")
    del records["master-3"]
    assert down_lines(still_down(restore, records)) == (
        "master-1, master-2: API server, controller-manager, scheduler",
        "master-3: unknown (no response); the run may have stopped etcd, the API server and the controllers",
    )


def test_component_stopped_by_earlier_run_stays_down_until_started():
    restore, already_down = kubeadm_plan(), {"master-2": ("controllers",)}
    assert still_down(restore, done_until(restore, "claim.take"), already_down) == already_down
    assert still_down(restore, done_until(restore, "api.controllers"), already_down) == {}


@pytest.mark.parametrize(
    ("quorum", "phase", "command"),
    [(False, "commit", "abort"), (True, "start", "rollback"), (False, "start", "restore")],
)
def test_way_out_never_returns_to_data_without_quorum(quorum, phase, command):
    assert fallback_command(plan(views=masters(quorum=quorum)), PhaseName(phase)).command == command


def test_late_refusal_gives_specific_reason():
    early = plan(views=FACTS, strategy="manual", bump=Bump(amount=10**9, revision=10**9 + 48213, hash_kv=1))
    held = done_until(early, "stop.hold")
    assert "hold is not confirmed on every master" in late_refusal_reason(early, held, ["master-3"])
    assert late_refusal_reason(early, done_until(early, "stop.processes"), ["master-3"]) == ""
    assert "not a quorum" in late_refusal_reason(early, held, ["master-2", "master-3"])
    assert "must be stopped first" in late_refusal_reason(plan(views=FACTS, strategy="manual"), held, ["master-3"])
    assert "manual strategy" in late_refusal_reason(plan(), held, ["master-3"])


def test_everything_counts_as_down_on_a_host_that_an_earlier_run_lost():
    restore = kubeadm_plan()
    down = still_down(restore, done_until(restore, "claim.take"), {"master-2": ("unknown",)})
    assert down == {"master-2": ("etcd", "api-server", "controllers", "hold")}
