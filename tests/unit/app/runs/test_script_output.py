"""What a script reads after a run. A schema cannot show which document is printed, or what a file omits."""

import json
from contextlib import suppress
from dataclasses import replace
from functools import partial
from unittest.mock import AsyncMock, Mock

import jsonschema
import pytest

from orchestrator.app.runs.execute import run_plan
from orchestrator.app.schemas import schemas
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.stored_runs.loading import executed_plan_hashes
from orchestrator.cli.exit import show
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Order
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.error import ErrorDocument
from orchestrator.core.runs.result import RunResult
from orchestrator.distros import KUBLR
from orchestrator.engine.coordinator import Coordinator
from orchestrator.errors import HaltedError
from orchestrator.ports import Connections
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.sim.random_scenarios import with_late_master
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.scripted_hosts import FAILED, MASTERS, READY, RESTART, ScriptedHost, phase, steps

PLACE = "commit.place"


@pytest.fixture
def restore(tmp_path, monkeypatch):
    """Return a function that runs the end of a restore, in which the given hosts fail."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr("sys.argv", ["orchestrator", "resume", "--json"])
    monkeypatch.setattr("orchestrator.cli.exit._json_printed", False)

    def run(*failing):
        plan = builders.plan(with_late_master(builders.inventory(3, 1)))
        api = plan.phase(PhaseName.API)
        phases = (
            phase(steps(PLACE), by_quorum=True),
            api.model_copy(update={"steps": (), "pod_steps": (), "requires": None, "by_quorum": True}),
            phase(steps(RESTART, ["worker-1"]), order=Order.ROLLING),
        )
        answer = Output(0, facts_text(READY).encode())
        hosts = {host.name: ScriptedHost([answer], newest_attempt="") for host in plan.inventory.hosts}
        for name in failing:
            hosts[name].outcomes = {PLACE: FAILED, RESTART: FAILED}
        members = {name: VerifiedHash("1", 5, 7) for name in MASTERS if name not in failing}
        result = RunResult(verified_hash=VerifiedHash("1", 5, 7, members=members))
        monkeypatch.setattr("orchestrator.app.runs.execute.Coordinator", partial(Coordinator, result=result))
        monkeypatch.setattr("orchestrator.app.runs.execute.suggest_backup", AsyncMock(return_value=None))
        cluster = Cluster(plan.inventory, KUBLR, builders.scripts(), Connections(hosts), VirtualClock(), Mock())
        return run_in_virtual_time(run_plan(cluster, plan.model_copy(update={"phases": phases})))

    return run


def printed(completed, capsys):
    with suppress(SystemExit):
        show(completed, Mock(suggested_inventory="prod.yml"), as_json=True)
    return json.loads(capsys.readouterr().out)


def test_failed_worker_and_late_master_give_the_keys_of_a_result_and_of_an_error(restore, capsys):
    completed = restore("master-3", "worker-1")
    document = printed(completed, capsys)

    jsonschema.Draft202012Validator(schemas()["result"]()).validate(document)
    assert document.keys() >= ErrorDocument.model_fields.keys()
    assert document["exit_code"] == 10
    assert document["next"].startswith("orchestrator ")
    assert document["details"].endswith("report.html")
    assert document["failed_workers"] == ["worker-1"]
    assert document["late_masters"] == ["master-3"]
    assert [answer["host"] for answer in document["api"]["answers"]] == ["master-1", "master-2"]
    assert "every member" not in completed.verdict
    assert "except master-3" in dict(replace(completed, is_verbose=True).lines())["verified"]


def test_late_master_alone_gives_an_error(restore):
    with pytest.raises(HaltedError, match="master-3"):
        restore("master-3")


def test_success_has_no_key_of_an_error(restore, capsys):
    assert printed(restore(), capsys).keys().isdisjoint({"error", "exit_code", "next"})


def test_laptop_keeps_a_packed_plan_readable_and_recognises_it_on_the_hosts(restore, monkeypatch):
    monkeypatch.setattr("orchestrator.core.model.plan.MAX_PLAIN_HOSTS", 1)
    plan = restore().plan
    file = local_run_directory(plan.inventory.cluster, plan.run) / "plan.json"

    assert json.loads(file.read_bytes()).keys() == schemas()["saved-plan"]()["properties"].keys()
    assert executed_plan_hashes(plan) == {plan.stored_sha256}
