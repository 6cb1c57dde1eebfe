"""A terminating primary serves its open sessions after its replicas have stopped. Only it has those writes."""

import json
import time

import pytest

from harness.real.addons.databases import CloudNativePG
from harness.real.addons.faults import pods_without_api
from harness.real.addons.objects import get, kubectl
from tests.e2e.real.addons.user import User

HEAD_START_S = 20
SESSION = """
for row in $(seq 2000); do echo "INSERT INTO inserts VALUES ($row) RETURNING id;"; sleep 0.25; done |
    psql --quiet --no-align --tuples-only app >/var/lib/postgresql/data/acknowledged
"""


@pytest.fixture
def database(real):
    database = CloudNativePG(real, "rolled", 2, is_synchronous=False, smart_shutdown_s=30)
    database.create()
    yield database
    database.delete()


def test_a_replica_that_starts_first_is_not_promoted(real, laptop, database):
    def uids():
        time.sleep(2)
        return {get(real, "pod", pod)["metadata"]["uid"] for pod in database.pods}

    def in_primary(*argv):
        return kubectl(real, "exec", primary, "--container=postgres", "--", *argv)

    primary, replica = database.pods
    user = User(real, laptop)
    options = user.back_up()
    restored = uids()
    update = json.dumps({"spec": {"env": [{"name": "ROLLOUT", "value": "2"}]}})
    kubectl(real, "patch", "cluster/rolled", "--type=merge", "--patch", update)
    real.wait(lambda: restored.isdisjoint(uids()), "rolling update")
    database.wait_healthy()
    assert database.primary() == primary
    timeline = database.timeline()
    in_primary("sh", "-c", f"({SESSION}) >/dev/null 2>&1 &")

    with laptop.start("restore", *options, "--override", "quorum-healthy", *user.confirmation, "--json") as process:
        with pods_without_api(real, database.host_of(primary)):
            process.until(" workers: ")
            real.wait(lambda: uids() == restored and not database.hosts_with_primary(), "end of the old primary")
            real.wait(lambda: uids() and database.sql("SELECT 1", replica), "start of the replica")
            time.sleep(HEAD_START_S)
            (on_replica,) = database.sql("SELECT count(*) FROM inserts", replica)
        ended = process.end()

    assert ended.code == 0, ended
    assert json.loads(ended.out)["held_back"] == []
    assert database.cluster()["spec"].get("failoverDelay", 0) == 0
    assert database.timeline() == timeline
    acknowledged = set(in_primary("cat", "/var/lib/postgresql/data/acknowledged").split())
    print(f"the replica started with {on_replica} of {len(acknowledged)} rows")
    assert int(on_replica) < len(acknowledged)
    assert acknowledged <= set(database.sql("SELECT id FROM inserts"))
