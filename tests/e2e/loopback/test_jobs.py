"""Which runs repeat under real controllers that keep Tokyo's time. Each case is a namespace, most with `edit`."""

import os
import subprocess
import time
from dataclasses import dataclass
from zoneinfo import ZoneInfo

import pytest

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import WriteKind
from orchestrator.core.report.plan.applications import write_releases
from tests.e2e.loopback.batch import DAY_S, POD, Namespace, daily_at, objects_of, restored_plane, wait

pytestmark = pytest.mark.full

ZONE = ZoneInfo("Asia/Tokyo")
NO_ELECTION = ("--leader-elect=false",)
WITH_RUNS = ("drill", "scale", "clean-up", "token", "quota", "roleless")
DEADLINE_S = 20


def deploy(plane, slot_s):
    for name in (*WITH_RUNS, "install", "deadline"):
        space = Namespace(plane, name)
        plane.kubectl("create", "namespace", name)
        if name == "token":
            space.kubectl("create", "role", "renew", "--resource=secrets", "--verb=patch")
            space.kubectl("create", "rolebinding", "renew", "--role=renew", "--serviceaccount=token:default")
        elif name != "roleless":
            space.kubectl("create", "rolebinding", "edit", "--clusterrole=edit", f"--serviceaccount={name}:default")
        if name in WITH_RUNS:
            space.create_cron_job("night", daily_at(slot_s, ZONE))
            space.kubectl("create", "secret", "generic", "token", "--from-literal=token=old")
    for name, replicas in (("drill", 1), ("scale", 0), ("clean-up", 0)):
        Namespace(plane, name).kubectl("create", "deployment", "web", "--image=app:1", f"--replicas={replicas}")
    Namespace(plane, "install").create(
        "batch/v1", "Job", "setup", spec={"template": POD, "ttlSecondsAfterFinished": 3600}
    )
    create_volume(plane, "old")
    hook = {"name": "gone.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["clientConfig"] = {"service": {"namespace": "gone", "name": "gone"}}
    Namespace(plane, "default").create(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "gone", webhooks=[hook]
    )
    wait(lambda: "secrets" in plane.kubectl("get", "clusterrole/edit", "--output=json"))
    hasty = Namespace(plane, "deadline")
    hasty.create("batch/v1", "Job", "hasty", spec={"template": POD, "activeDeadlineSeconds": DEADLINE_S})
    wait(lambda: hasty.get("job/hasty")["status"].get("active"))


def create_volume(plane, name):
    space = Namespace(plane, "default")
    size = {"storage": "1Gi"}
    modes = {"accessModes": ["ReadWriteOnce"]}
    space.create("v1", "PersistentVolume", name, spec={**modes, "capacity": size, "hostPath": {"path": f"/{name}"}})
    space.create("v1", "PersistentVolumeClaim", "data", spec={**modes, "resources": {"requests": size}})
    space.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/data")


def work(plane):
    spaces = {name: Namespace(plane, name) for name in WITH_RUNS}
    spaces["drill"].kubectl("annotate", "secret/token", "seen=again")
    spaces["drill"].kubectl("patch", "deployment/web", "--subresource=status", "-p", '{"status":{"collisionCount":1}}')
    spaces["scale"].kubectl("scale", "deployment/web", "--replicas=3")
    spaces["clean-up"].kubectl("delete", "deployment/web")
    for name in ("token", "clean-up"):
        spaces[name].kubectl("patch", "secret/token", "-p", '{"stringData":{"token":"new"}}')
    for name, space in spaces.items():
        (run,) = wait(lambda space=space: space.runs_of("night"))
        if name != "quota":
            space.end(run)
    spaces["clean-up"].kubectl("delete", "cronjob/night")
    Namespace(plane, "install").kubectl("create", "configmap", "settings")
    Namespace(plane, "install").end("setup")
    plane.kubectl("delete", "pvc/data")
    create_volume(plane, "new")
    Namespace(plane, "deadline").kubectl("wait", "--for=condition=Failed", "job/hasty", "--timeout=90s")


@dataclass
class History:
    programs: dict
    backup: object
    current: object
    stopped_s: float


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    programs = build_kubernetes(Versions())
    folder = tmp_path_factory.mktemp("before")
    slot_s = time.time() // 60 * 60 - 600
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", ZONE.key)
        with ControlPlane(folder, programs, "--authorization-mode=RBAC", controller_options=NO_ELECTION) as plane:
            deploy(plane, slot_s)
            with plane.paused_controllers():
                for name in WITH_RUNS:
                    Namespace(plane, name).set_last_run("night", slot_s - DAY_S)
                backup = open_snapshot(plane.snapshot(folder / "backup.db"))
                Namespace(plane, "quota").kubectl("create", "quota", "none", "--hard=pods=0")
                limits = '{"status":{"hard":{"pods":"0"},"used":{"pods":"0"}}}'
                Namespace(plane, "quota").kubectl("patch", "quota/none", "--subresource=status", "-p", limits)
            work(plane)
            current = open_snapshot(plane.snapshot(folder / "today.db"))
        yield History(programs, backup, current, time.time())


class Restored:
    def __init__(self, plane, forecast):
        self.plane = plane
        self.forecast = forecast
        wait(lambda: self["token"].runs_of("night"))  # so the controller has seen the CronJobs

    def __getitem__(self, name):
        return Namespace(self.plane, name)

    def releases(self, namespace):
        writes = [write for write in self.forecast.writes if write.name.startswith(f"{namespace}/")]
        return write_releases(writes, IN_RUNBOOK)

    def paste(self, command):
        path = f"{self.plane.programs['kubectl'].parent}:{os.environ['PATH']}"
        home = self.plane.kubeconfig.parent  # without one, kubectl writes its cache into the working directory
        variables = {"PATH": path, "HOME": str(home), "KUBECONFIG": str(self.plane.kubeconfig)}
        subprocess.run(["sh", "-c", command], env=variables, check=True)


@pytest.fixture(scope="module")
def restored(history, tmp_path_factory):
    evidence = LiveEvidence().current(objects_of(history.current))
    folder = tmp_path_factory.mktemp("after")
    with restored_plane(folder, history.programs, history.backup, evidence, controller_options=NO_ELECTION) as started:
        yield Restored(*started)


def test_a_renewed_token_is_renewed_again(restored):
    (run,) = restored["token"].runs_of("night")

    assert wait(lambda: restored["token"].pods_of(run))


def test_a_run_that_never_had_a_pod_runs(restored):
    (run,) = wait(lambda: restored["quota"].runs_of("night"))

    assert wait(lambda: restored["quota"].pods_of(run))


def test_a_drill_neither_repeats_nor_suspends_nor_advises(restored):
    assert [write.kind for write in restored.forecast.writes if write.name.startswith("drill/")] == [
        WriteKind.SKIP_RUNS
    ]
    assert restored.releases("drill") == []
    assert restored["drill"].runs_of("night") == []


def test_a_clean_up_whose_cron_job_was_deleted_does_not_strike_again(restored):
    ((sentence, _),) = restored.releases("clean-up")
    assert "Secret clean-up/token" in sentence
    assert "deleted its CronJob" in sentence
    assert restored["clean-up"].runs_of("night") == []


def test_a_run_that_has_scaled_a_shop_is_named_and_its_command_starts_it(restored):
    assert restored["scale"].runs_of("night") == []
    ((sentence, command),) = restored.releases("scale")
    assert "may have written Deployment scale/web, which" in sentence

    restored.paste(command)

    (run,) = restored["scale"].runs_of("night")
    assert wait(lambda: restored["scale"].pods_of(run))


def test_an_installer_stays_complete_and_its_command_starts_a_copy(restored):
    assert restored["install"].names("pods") == []
    assert "ttlSecondsAfterFinished" not in restored["install"].get("job/setup")["spec"]
    ((sentence, command),) = restored.releases("install")
    assert "may have written ConfigMap install/settings, which" in sentence

    restored.paste(command)

    restored["install"].end("setup-again")


def test_a_held_job_whose_deadline_has_passed_runs_when_it_is_resumed(restored):
    restored["deadline"].kubectl("wait", "--for=condition=Suspended", "job/hasty")
    (_, resume), _ = restored.releases("deadline")

    restored.paste(resume)

    restored["deadline"].end("hasty")


def test_a_recreated_pvc_gets_its_older_pv_and_the_newer_one_is_released(restored):
    restored["default"].kubectl("wait", "--for=jsonpath={.status.phase}=Released", "pv/new")

    assert restored["default"].get("pvc/data")["spec"]["volumeName"] == "old"


def test_a_webhook_without_a_service_was_dead_before(restored):
    assert [webhook.name for webhook in restored.forecast.applications.dead_webhooks] == ["gone.example.com"]


def test_without_etcd_only_a_run_with_a_narrow_role_repeats(history, tmp_path):
    fields = {"controller_options": NO_ELECTION, "stopped_s": history.stopped_s}
    with restored_plane(tmp_path, history.programs, history.backup, LiveEvidence(), **fields) as started:
        restored = Restored(*started)

        for name in set(WITH_RUNS) - {"token"}:
            assert restored[name].runs_of("night") == []
            assert restored.releases(name)
