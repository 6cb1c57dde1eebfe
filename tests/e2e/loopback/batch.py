"""Jobs and CronJobs under real controllers, and a restore of their cluster. The tests stand in for kubelet."""

import json
import time
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime

from harness import snapshots
from harness.real.loopback import ControlPlane
from orchestrator.adapters.replay.files import write_parts
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.scope import CopyScope
from orchestrator.core.applications.writes import new_values
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.model.replay import CONFIRMED_TRANSACTION
from orchestrator.core.text import format_utc
from orchestrator.etcd.amend import amend
from orchestrator.kubernetes.outline_store import index_outlines

LIMIT_S = 150
"""The restored controllers wait for the old leader's Lease, and a CronJob for the next minute."""
DAY_S = 86400
POD = {"spec": {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app:1"}]}}


def wait(condition):
    deadline = time.monotonic() + LIMIT_S
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.5)
    return result


def objects_of(snapshot):
    return index_outlines(snapshot.keys, b"/registry/")


@contextmanager
def restored_plane(folder, programs, backup, evidence, *, controller_options=(), **fields):
    """Yield a control plane that runs on the edited copy of the backup, and the forecast."""
    snapshot = objects_of(backup)
    given = ForecastInput(snapshot, time.time(), evidence, scope=CopyScope(corrections=True, protections=True))
    forecast = forecast_applications(replace(given, **fields))
    assert not forecast.errors
    values = new_values(ordered_writes(forecast.placement, forecast.writes, None), snapshot, evidence.objects)
    write_parts(folder / "copy.db", amend(backup, values, 0).file_parts(CONFIRMED_TRANSACTION))
    snapshots.restore(folder / "copy.db", snapshots.members("default")[0], folder / "etcd", "token")
    with ControlPlane(folder, programs, controller_options=controller_options) as plane:
        yield plane, forecast


def daily_at(slot_s, zone):
    return f"{datetime.fromtimestamp(slot_s, zone):%M %H} * * *"


class Namespace:
    """Old releases of kubectl cannot write a status, so this uses the API's paths."""

    def __init__(self, plane, name, cron_api="batch/v1"):
        self.plane = plane
        self.name = name
        self.cron_api = cron_api

    def kubectl(self, *words, stdin=""):
        return self.plane.kubectl(f"--namespace={self.name}", *words, stdin=stdin)

    def create(self, api_version, kind, name, **fields):
        value = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}
        self.kubectl("create", "--validate=false", "-f-", stdin=json.dumps(value))

    def create_cron_job(self, name, schedule):
        self.create(
            self.cron_api, "CronJob", name, spec={"schedule": schedule, "jobTemplate": {"spec": {"template": POD}}}
        )

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def names(self, *words):
        return sorted(item["metadata"]["name"] for item in self.get(*words)["items"])

    def runs_of(self, cron_job):
        return [name for name in self.names("jobs") if name.startswith(f"{cron_job}-")]

    def pods_of(self, job):
        return self.names("pods", f"--selector=job-name={job}")

    def set_last_run(self, cron_job, run_s):
        self._set_status(f"/apis/{self.cron_api}", "cronjobs", cron_job, {"lastScheduleTime": format_utc(run_s)})

    def end(self, job, phase="Succeeded"):
        """End a Job's pod, and return that pod's metadata."""
        (pod,) = wait(lambda: self.pods_of(job))
        self._set_status("/api/v1", "pods", pod, {"phase": phase})
        self.kubectl("wait", f"--for=condition={'Complete' if phase == 'Succeeded' else 'Failed'}", f"job/{job}")
        return self.get(f"pod/{pod}")["metadata"]

    def _set_status(self, api, resource, name, status):
        path = f"{api}/namespaces/{self.name}/{resource}/{name}"
        value = json.loads(self.plane.kubectl("get", "--raw", path))
        value["status"] |= status
        del value["metadata"]["resourceVersion"]
        self.plane.kubectl("replace", "--raw", f"{path}/status", "-f-", stdin=json.dumps(value))
