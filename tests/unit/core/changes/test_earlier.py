"""A backup's value needs no override if the update shows that only the status has changed in between."""

import json
from dataclasses import replace

import pytest

from harness.wal import START_S, ApiServer, base_snapshot, stored_lease
from orchestrator.core.changes.earlier import EarlierValues, UnverifiedValue
from orchestrator.core.changes.edits import find_edits
from orchestrator.etcd.history import KeyVersion
from tests.unit.core.changes.recorded_cluster import READER, Cluster

KEY = b"/registry/deployments/pay/web"


def deployment(generation, observed=1, **metadata):
    metadata |= {"name": "web", "uid": "1", "generation": generation}
    parts = {"metadata": metadata, "spec": {"replicas": generation}, "status": {"observedGeneration": observed}}
    return json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", **parts}).encode()


@pytest.mark.parametrize(
    ("written", "is_verified"),
    [
        pytest.param(deployment(2), True, id="the next generation"),
        pytest.param(deployment(3), False, id="a missing generation"),
        pytest.param(deployment(2, observed=2), False, id="a generation from before the write"),
        pytest.param(deployment(2, labels={"team": "pay"}), False, id="a label of unknown age"),
        pytest.param(deployment(2, managedFields=[{"time": "2030-01-31T13:00:00Z"}]), False, id="an earlier edit"),
    ],
)
def test_update_can_verify_the_backups_value(written, is_verified):
    cluster = Cluster([(KEY, b"{}")])
    cluster.write("deployments/pay/web", written)
    cluster.pause()
    log = cluster.infer()
    (write,) = (write for write in log.writes() if write.key == KEY)
    value = UnverifiedValue(KeyVersion(KEY, 1, 1, 1, deployment(1)), "a backup", write)
    earlier = EarlierValues(log, log.first_revision, unverified={KEY: value})
    (edit,) = earlier.complete(find_edits([write], b"/registry/", READER, {}), READER)
    assert edit.old == deployment(1)
    assert bool(earlier.unverified_origins([edit])) is not is_verified


@pytest.mark.parametrize(("taken_s", "is_same_history"), [(2, True), (-3600, False), (3600, False)])
def test_backup_of_another_history_is_not_evaluated_by_its_revision(taken_s, is_same_history):
    lease = b"/registry/leases/kube-system/kube-scheduler"
    server = ApiServer([(KEY, b"{}"), (lease, stored_lease(b"kube-scheduler", START_S))])
    for seconds in (2, 4, 6):
        server.renew(seconds)
    server.delete("deployments/pay/web")
    server.renew(8)
    log = server.infer()
    unconditional = [write._replace(expected=0) for write in log.writes() if write.key == KEY]
    earlier = EarlierValues(replace(log, writes=lambda: iter(unconditional)), log.first_revision)
    renewal = (lease, stored_lease(b"kube-scheduler", START_S + taken_s))
    backup = base_snapshot([(KEY, b"{}"), (b"/registry/other", b"{}"), renewal])
    assert earlier.add(backup, "a backup") is is_same_history
    assert (KEY in earlier.verified) is is_same_history
    assert (KEY in earlier.unverified) is not is_same_history
