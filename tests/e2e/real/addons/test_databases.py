"""No restore loses an insert that a replicated database has acknowledged. All tests share the same databases."""

import json
import time
from contextlib import ExitStack
from functools import partial

import pytest

from harness.commands import each
from harness.laptop import Laptop
from harness.real.addons.clients import Clients
from harness.real.addons.databases import CloudNativePG, Patroni
from harness.real.addons.faults import kill_pod, mark_unready, operator_stopped, pod_paused, power_off, power_on
from harness.real.addons.install import MASTER, WORKERS
from harness.real.addons.objects import get, kubectl
from harness.real.scene import Scene
from tests.e2e.real.addons.user import User

HEALTHY = ("--override", "quorum-healthy")
DOOMED, *SURVIVORS = WORKERS
HEAD_START_S = 20


@pytest.fixture(scope="module")
def databases(real):
    """The last database has no instance on the worker that fails."""
    databases = (
        CloudNativePG(real, "pg3", 3),
        CloudNativePG(real, "pg2", 2),
        Patroni(real, "pat-ep", 3),
        Patroni(real, "pat-cm", 2, use_endpoints=False),
        CloudNativePG(real, "steady", 2, tuple(SURVIVORS)),
    )
    each(databases, lambda database: database.create())
    yield databases
    each(databases, lambda database: database.delete())


@pytest.fixture
def clients(real, databases):
    clients = Clients(real)
    clients.start(*databases)
    yield clients
    clients.stop()


@pytest.fixture
def user(real, laptop):
    return User(real, laptop)


def assert_no_loss(clients, databases):
    clients.wait_served(*databases)
    print("acknowledged:", {database.name: len(clients.acknowledged_inserts(database)) for database in databases})
    lost = {database.name: len(clients.lost_inserts(database)) for database in databases}
    assert not any(lost.values()), lost


def start_times(database):
    return [database.sql("SELECT pg_postmaster_start_time()", pod) for pod in database.pods]


def primaries(databases):
    return [database.primary() for database in databases]


def move_primary_to_doomed_worker(database):
    first = database.pods[0]
    for _ in range(4):  # Patroni promotes only a synchronous standby
        if database.primary() != first:
            database.switchover(first if first in database.synchronous_standbys() else None)
    assert database.primary() == first


def fail_over_and_destroy_etcd(user, clients, databases):
    """Return the options that restore a backup from before the failover."""
    real = user.real
    each(databases, move_primary_to_doomed_worker)
    options = user.back_up()
    power_off(real, DOOMED)
    mark_unready(real, DOOMED)
    each(databases, lambda database: database.wait_failover(database.pods[0]))
    clients.wait_served(*databases, workers=SURVIVORS)
    real.damage_database(MASTER)
    # After a slow failover, the API server's cache would tell the worker that its pods were evicted.
    kill_pod(real, MASTER, f"kube-apiserver-{MASTER}")
    power_on(real, DOOMED)
    return options


def has_started(real, pod):
    time.sleep(1)
    return bool(kubectl(real, "exec", pod, "--container=postgres", "--", "hostname"))


def restore_with_head_start(user, arguments, databases, code=0):
    """The stale primaries win the race: their pods start while nothing else can hold an election."""
    real = user.real
    patroni = databases[2]
    with ExitStack() as race, user.laptop.start(*arguments, "--json") as process:
        race.enter_context(operator_stopped(real))
        process.until(" stop: ")
        for pod in patroni.pods[1:]:
            race.enter_context(pod_paused(real, patroni.host_of(pod), pod))
        process.until(" workers: ")
        for database in databases[:-1]:
            real.wait(partial(has_started, real, database.pods[0]), f"start of {database.pods[0]}")
        time.sleep(HEAD_START_S)
        race.close()
        ended = process.end()
    assert ended.code == code, ended
    return json.loads(ended.out)


def test_a_failover_survives_the_loss_of_etcd(user, clients, databases):
    *changing, steady = databases
    steady_since = start_times(steady)
    options = fail_over_and_destroy_etcd(user, clients, changing)

    for database in changing[:2]:  # their primaries stop in a longer outage of the API
        for host in database.hosts_with_primary():
            kill_pod(user.real, host, database.pods[WORKERS.index(host)])

    result = restore_with_head_start(user, ("restore", *options, *user.confirmation), databases)

    assert result["held_back"] == []
    each(databases, lambda database: database.wait_healthy())
    assert_no_loss(clients, databases)
    assert start_times(steady) == steady_since


def test_a_switchover_is_kept_by_a_restore_and_by_its_rollback(user, clients, databases):
    *changing, steady = databases
    options = user.back_up()
    each(changing, lambda database: database.switchover())
    expected = primaries(databases)
    undisturbed = (*changing[:2], steady)  # Patroni restarts its primary in any outage of the API
    running_since = list(map(start_times, undisturbed))

    result = user.laptop.json("restore", *options, *HEALTHY, *user.confirmation)

    assert result["healthy"], result["applications"]
    assert result["held_back"] == []
    assert primaries(databases) == expected
    assert list(map(start_times, undisturbed)) == running_since
    assert_no_loss(clients, databases)

    each(changing, lambda database: database.switchover())
    expected = primaries(databases)

    result = user.laptop.json("rollback", "-i", user.real.inventory, *user.confirmation)

    assert result["healthy"], result["applications"]
    assert primaries(databases) == expected
    assert_no_loss(clients, databases)


def test_a_failover_after_the_plan_is_kept_although_the_new_primarys_pod_is_recreated(user, clients, databases):
    _, cnpg, _, patroni, _ = databases
    saved = user.laptop.home / "plan.json"
    options = user.back_up()
    # The restore reverts this, so it cannot keep the recreated pod.
    kubectl(user.real, "annotate", "serviceaccount", patroni.name, "--overwrite", f"changed={time.time()}")
    for database in (cnpg, patroni):
        kubectl(user.real, "delete", "pod", *database.synchronous_standbys())
    each((cnpg, patroni), lambda database: database.wait_healthy())
    user.laptop.json("plan", *options, *HEALTHY, "-o", saved)
    patroni.switchover()

    stale = user.laptop.run("apply", saved, *user.confirmation)
    assert stale.code == 5, stale
    Scene(user.real).abandon_in("safeguard", user.laptop, *user.next_arguments(stale))
    cnpg.switchover()
    halted = user.laptop.run("resume", "-i", user.real.inventory, *user.confirmation)
    assert halted.code == 10, halted
    assert user.real.kubectl("get", "--raw", "/readyz") == "ok"
    each(databases, lambda database: database.wait_healthy())
    expected = primaries(databases)  # Patroni may hold an election when the API returns
    result = user.follow(halted)

    assert result["held_back"] == []
    each(databases, lambda database: database.wait_healthy())
    assert primaries(databases) == expected
    assert cnpg.cluster()["spec"].get("failoverDelay", 0) == 0
    assert_no_loss(clients, databases)


def test_a_recreated_primary_is_kept_when_another_laptop_resumes_the_staging(user, clients, databases, tmp_path):
    """Patroni keeps updating its pod, so the live object no longer yields the planned copy of the snapshot."""
    real = user.real
    patroni = databases[3]
    options = user.back_up()
    (pod,) = patroni.synchronous_standbys()
    kubectl(real, "delete", "pod", pod)
    patroni.wait_healthy()
    patroni.switchover(pod)
    expected = primaries(databases)

    Scene(real).abandon_in("stage", user.laptop, "restore", *options, *HEALTHY, *user.confirmation)
    planned = get(real, "pod", pod)["metadata"]
    clients.wait_served(patroni)
    real.wait(lambda: get(real, "pod", pod)["metadata"]["annotations"] != planned["annotations"], "Patroni's update")
    result = Laptop(tmp_path / "second", None).json("resume", "-i", real.inventory, *user.confirmation)

    assert result["healthy"], result["applications"]
    assert result["held_back"] == []
    assert get(real, "pod", pod)["metadata"]["uid"] == planned["uid"]
    each(databases, lambda database: database.wait_healthy())
    assert primaries(databases) == expected
    assert_no_loss(clients, databases)


def test_without_any_evidence_the_databases_are_fenced_and_the_printed_commands_release_them(user, clients, databases):
    options = fail_over_and_destroy_etcd(user, clients, databases[:-1])
    each(SURVIVORS, lambda worker: power_off(user.real, worker))
    each(SURVIVORS, lambda worker: power_on(user.real, worker))

    result = restore_with_head_start(user, ("restore", *options, *user.confirmation), databases, code=21)

    assert result["healthy"] is False
    assert user.release(result, databases) == {database.name for database in databases}
    assert_no_loss(clients, databases)
    user.laptop.json("resume", "-i", user.real.inventory, result["run"], *user.confirmation)
