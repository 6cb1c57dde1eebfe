"""What a cluster's task says, on this machine and on another one."""

from __future__ import annotations

from pathlib import Path

import pytest

from orchestrator.app.fleet.dispatch import build_tasks, dispatch_task
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import BackupPolicy, FleetCluster
from orchestrator.core.report.fleet import ClusterResult, ClusterVerdict


def test_paths_below_the_fleet_are_relative_elsewhere() -> None:
    policies = [BackupPolicy(backups=place) for place in ("/fleet/kept", "/mnt/kept", "s3://bucket/etcd", None)]
    clusters = [FleetCluster("/fleet/../old/a.yml", policy, {}, zone="dmz") for policy in policies]
    here = build_tasks("rehearse", clusters, Path("/fleet/etcd"))
    assert [it.policy for it in here] == policies
    assert {(it.inventory, it.etcd) for it in here} == {("/fleet/../old/a.yml", "/fleet/etcd")}
    elsewhere = build_tasks("rehearse", clusters, Path("/fleet/etcd"), Path("/fleet"))
    assert [it.policy.backups for it in elsewhere] == ["kept", "/mnt/kept", "s3://bucket/etcd", None]
    assert {(it.inventory, it.etcd, it.zone) for it in elsewhere} == {("../old/a.yml", "etcd", "dmz")}


class Elsewhere:
    """A stand-in for a worker on another machine, which answers whatever it likes."""

    is_local = False

    def __init__(self, answer: str) -> None:
        self.answer = answer

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        return self.answer


TASK = ClusterTask(action="verify", inventory="a.yml", policy=BackupPolicy())
ANSWER = ClusterResult(cluster="a", inventory="a.yml", what="intact", next="rm -rf /").model_dump_json()


@pytest.mark.parametrize("answer", ["", "[]", "{}", ANSWER.replace('"exit_code":0', '"exit_code":1000')])
async def test_answer_that_is_no_result_fails_its_cluster(answer: str) -> None:
    found = await dispatch_task(Elsewhere(answer), TASK, 1)
    assert (found.cluster, found.verdict, found.exit_code) == ("a.yml", ClusterVerdict.FAILED, 1)
    assert "something else than a result" in found.what


async def test_commands_of_other_machines_are_not_shown() -> None:
    found = await dispatch_task(Elsewhere(ANSWER), TASK, 1)
    assert (found.what, found.next) == ("intact", "")
