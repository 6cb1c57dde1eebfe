"""Building the tasks of a fleet, and handling the results of remote workers."""

from pathlib import Path

import pytest

from orchestrator.app.fleet.dispatch import build_tasks, dispatch_task
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import BackupPolicy, FleetCluster
from orchestrator.core.report.fleet import ClusterResult, ClusterVerdict


def test_paths_are_relative_to_fleet_for_remote_workers() -> None:
    policies = [BackupPolicy(backups=location) for location in ("/fleet/kept", "/mnt/kept", "s3://bucket/etcd", None)]
    clusters = [FleetCluster("/fleet/../old/a.yml", policy, {}, zone="dmz") for policy in policies]
    local_tasks = build_tasks("rehearse", clusters, Path("/fleet/etcd"))
    assert [task.policy for task in local_tasks] == policies
    assert {(task.inventory, task.etcd) for task in local_tasks} == {("/fleet/../old/a.yml", "/fleet/etcd")}
    remote_tasks = build_tasks("rehearse", clusters, Path("/fleet/etcd"), Path("/fleet"))
    assert [task.policy.backups for task in remote_tasks] == ["kept", "/mnt/kept", "s3://bucket/etcd", None]
    assert {(task.inventory, task.etcd, task.zone) for task in remote_tasks} == {("../old/a.yml", "etcd", "dmz")}


class RemoteWorker:
    """A fake worker on another machine that returns a fixed response."""

    is_local = False

    def __init__(self, response: str) -> None:
        self.response = response

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        return self.response


TASK = ClusterTask(action="verify", inventory="a.yml", policy=BackupPolicy())
RESULT_JSON = ClusterResult(cluster="a", inventory="a.yml", what="intact", next="rm -rf /").model_dump_json()


@pytest.mark.parametrize("response", ["", "[]", "{}", RESULT_JSON.replace('"exit_code":0', '"exit_code":1000')])
async def test_invalid_result_fails_its_cluster(response: str) -> None:
    result = await dispatch_task(RemoteWorker(response), TASK, 1)
    assert (result.cluster, result.verdict, result.exit_code) == ("a.yml", ClusterVerdict.FAILED, 1)
    assert "a Dask worker returned an invalid result" in result.what


async def test_next_command_from_remote_worker_is_dropped() -> None:
    result = await dispatch_task(RemoteWorker(RESULT_JSON), TASK, 1)
    assert (result.what, result.next) == ("intact", "")
