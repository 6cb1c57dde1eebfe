"""The current probes read the run state and the schedule that each release leaves on a master."""

import json

import pytest

from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.hosts.parse_host import parse_run_lock
from orchestrator.core.model.component import Component
from orchestrator.core.model.plan import parse_plan
from orchestrator.core.runs.down import still_down
from orchestrator.core.runs.markers import parse_action_records
from tests.support.releases import releases_to_replay, written_by

pytestmark = pytest.mark.parametrize("release", releases_to_replay("host.json"))


@pytest.fixture
def root(host, release):
    root = host.root / "release"
    for path, text in json.loads(written_by(release, "host.json")).items():
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text.replace("folder='/", f"folder='{root}/"))
    return root


def test_interrupted_run_is_read(host, root, release):
    plan = parse_plan(written_by(release, "plan.json"))
    facts = host.facts("observe/run.sh", state=root / "var/lib/orchestrator")
    assert parse_run_lock(facts["claim"], "ended").run == facts["hold"].strip() == plan.run
    down = still_down(plan, {"master-1": parse_action_records(facts["acts"])})
    assert {Component.ETCD, Component.API_SERVER, Component.HOLD} <= set(down["master-1"])


def test_schedule_is_read(host, root):
    printed = host.look("observe/timer.sh", files=[root / "var/lib/orchestrator/backup-lab.sh"]).stdout
    schedule = read_schedule("master-1", printed)
    assert (schedule.last, schedule.name.startswith("lab-"), schedule.size_bytes > 0) == ("good", True, True)
