"""Jobs and CronJobs under the real controllers of Kubernetes 1.20."""

import time
from dataclasses import dataclass
from datetime import UTC

import pytest

from harness.real.build import OLD_CONTROLLERS, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.hosts.pods import HostPod
from tests.e2e.loopback.batch import DAY_S, POD, Namespace, daily_at, objects_of, restored_plane, wait

pytestmark = pytest.mark.full

CRON_API = "batch/v1beta1"
OPTIONS = ("--leader-elect=false", "--port=0")
"""By default, this controller-manager also listens on a fixed port of every address."""


@dataclass
class History:
    programs: dict
    backup: object
    current: object
    ended_pods: list


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    programs = build_kubernetes(OLD_CONTROLLERS)
    folder = tmp_path_factory.mktemp("before")
    slot_s = time.time() // 60 * 60 - 600
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "UTC")
        with ControlPlane(folder, programs, controller_options=OPTIONS) as plane:
            space = Namespace(plane, "default", CRON_API)
            for name in ("done", "broken"):
                space.create("batch/v1", "Job", name, spec={"template": POD, "backoffLimit": 0})
                wait(lambda name=name: space.pods_of(name))
            with plane.paused_controllers():
                space.create_cron_job("night", daily_at(slot_s, UTC))
                space.set_last_run("night", slot_s - DAY_S)
                space.create_cron_job("often", "* * * * *")
                space.set_last_run("often", slot_s - DAY_S)
                backup = open_snapshot(plane.snapshot(folder / "backup.db"))
            (run,) = wait(lambda: space.runs_of("night"))
            ended = [space.end(run), space.end("done"), space.end("broken", "Failed")]
            assert space.runs_of("often") == [], "the controller has not given up"
            current = open_snapshot(plane.snapshot(folder / "today.db"))
        yield History(programs, backup, current, [HostPod(pod["uid"], "default", pod["name"]) for pod in ended])


@pytest.mark.parametrize("has_etcd", [True, False])
def test_a_cron_job_goes_on_without_repeating_and_the_plan_says_which_jobs_run_again(history, tmp_path, has_etcd):
    evidence = LiveEvidence().current(objects_of(history.current)) if has_etcd else LiveEvidence()
    fields = {
        "controller_options": OPTIONS,
        "pods_by_node": {"w1": history.ended_pods},
        "has_old_job_controllers": True,
    }

    with restored_plane(tmp_path, history.programs, history.backup, evidence, **fields) as (plane, forecast):
        space = Namespace(plane, "default", CRON_API)
        wait(lambda: space.runs_of("often"))

        assert space.runs_of("night") == []
        unsuspended = [effect.subject for effect in forecast.applications.effects if "be suspended" in effect.what]
        assert unsuspended == ["Job default/broken"] + ([] if has_etcd else ["Job default/done"])
        space.end("broken")
        assert bool(space.pods_of("done")) is not has_etcd
