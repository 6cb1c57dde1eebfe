"""Withheld keys refuse a restore only if they hide the record of a database that has replicas."""

import pytest

from orchestrator.core.leaders.hidden import check_hidden_leaders
from orchestrator.core.leaders.table import find_leaders
from tests.unit.core.applications.databases import cloudnative_pg, instance, longhorn, mariadb, patroni
from tests.unit.core.applications.objects import running, store

RECORDS = ("PostgresCluster", "ConfigMap", "MariaDB", "LonghornReplica")
EVERYTHING = (*RECORDS, "Pod")
PLAIN_PODS = [*instance("db-0", "StatefulSet db"), *instance("db-1", "StatefulSet db")]


def encrypted(objects, kinds, provider="aescbc"):
    value = f"k8s:enc:{provider}:v1:key1:...".encode()
    return store((kind, name, value if kind in kinds else content) for kind, name, content in objects)


def is_refused(snapshot, live=None, pods=()):
    return bool(list(check_hidden_leaders(find_leaders(snapshot), snapshot, live, pods, "withheld")))


@pytest.mark.parametrize("kinds", [RECORDS, EVERYTHING])
@pytest.mark.parametrize(
    ("objects", "has_replicas"),
    [
        (cloudnative_pg(), True),
        (cloudnative_pg(instances=("db-1",)), False),
        (patroni(), True),
        (patroni(instances=("db-1",)), False),
        (patroni(instances=("hippo-a-x2k4-0", "hippo-a-b7zq-0")), True),
        ([mariadb(0), *PLAIN_PODS], True),
        ([mariadb(0)], False),
        ([longhorn(0), *PLAIN_PODS], False),
    ],
)
def test_only_a_replicated_database_is_refused(objects, has_replicas, kinds):
    assert is_refused(encrypted(objects, kinds)) is has_replicas
    assert not is_refused(encrypted(objects, kinds, "kms"))
    assert not is_refused(encrypted(objects, ["Secret"]))


def test_config_maps_that_are_only_named_like_patronis_do_not_count():
    assert not is_refused(encrypted([*patroni()[:3], *PLAIN_PODS], RECORDS))


def test_replica_that_was_added_after_the_snapshot_counts():
    assert is_refused(encrypted(cloudnative_pg(instances=("db-1",)), RECORDS), pods=[running("db-2")])


def test_record_that_was_encrypted_after_the_snapshot_counts():
    objects = [mariadb(0), *PLAIN_PODS]
    assert is_refused(store(objects), encrypted(objects, RECORDS))
