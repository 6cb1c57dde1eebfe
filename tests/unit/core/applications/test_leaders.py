import json
from dataclasses import replace

import pytest

from orchestrator.core.applications.forecast import ApplicationForecast, forecast_applications
from orchestrator.core.applications.scope import CORRECTIONS, CopyScope
from orchestrator.core.applications.writes import new_values
from orchestrator.core.hosts.postgres import PostgresServer, ServerRole
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.leaders.protection import (
    LeaderPlanner,
    changed_since_plan,
    check_leaders,
    is_endangered,
    leaders_after_rollback,
    leaders_to_recheck,
)
from orchestrator.core.leaders.table import find_leaders, read_record
from orchestrator.core.leaders.wording import first_release_step, leader_commands
from orchestrator.core.model.applications import Applications, EffectKind, WriteKind
from orchestrator.core.report.plan.applications import effects_to_check
from tests.support import builders
from tests.unit.core.applications.databases import (
    INSTANCES,
    LABELS,
    cloudnative_pg,
    evidence,
    instance,
    kubevirt,
    longhorn,
    mariadb,
    patroni,
    rook,
)
from tests.unit.core.applications.objects import forecast_input, pod, running, store, stored

CONFLICTS = ("primary@1 - replica@2", "- primary@2 primary@2", "- stopped-primary@2 stopped-primary@2")


def decide(objects, *arguments, protects=True, keeps=True, reverts_volumes=False, **fields):
    """Return the only leader, the writes, and the copy of the snapshot."""
    snapshot = store(objects) if isinstance(objects, list) else objects
    planner = LeaderPlanner(
        snapshot, evidence(snapshot, *arguments, **fields), CopyScope(keeps, protects), reverts_volumes
    )
    forecast = planner.add_to(ApplicationForecast(Applications(), {}))
    (leader,) = forecast.applications.leaders
    assert [effect.kind for effect in forecast.applications.effects] == [f"leader-{leader.state}"]
    return leader, forecast.writes, snapshot.with_changes(new_values(forecast.writes, snapshot, None))


@pytest.fixture(params=[cloudnative_pg, patroni])
def database(request):
    return request.param


@pytest.mark.parametrize(
    ("servers", "state", "primary"),
    [
        ("primary@1 replica@1 replica@1", "unchanged", "db-1"),
        ("primary@1 - replica@1", "unchanged", "db-1"),
        ("source@1 replica@1 -", "unchanged", "db-1"),
        ("detached@1 replica@1 replica@1", "unchanged", "db-1"),
        ("primary@3 replica@3 replica@3", "unchanged", "db-1"),
        ("- primary@2 replica@2", "changed", "db-2"),
        ("- source@2 replica@2", "changed", "db-2"),
        ("primary@1 primary@2 -", "changed", "db-2"),
        ("primary@1 - replica@2", "changed", None),
        ("- primary@2 primary@2", "changed", None),
        ("- detached@2 -", "changed", None),
        ("detached@1 - -", "unknown", None),
        ("- - replica@1", "unknown", None),
        ("- - -", "unknown", None),
        ("demoted@1 - -", "unknown", None),
        ("- demoted@2 -", "changed", "db-2"),
        ("- stopped-primary@2 -", "changed", "db-2"),
        ("stopped-primary@1 stopped-primary@2 detached@2", "changed", "db-2"),
        ("- stopped-primary@2 stopped-primary@2", "changed", None),
        ("- stopped-primary@2 replica@3", "changed", None),
        ("stopped-primary@1 - replica@1", "unknown", None),
        ("stopped-primary@1 detached@1 detached@1", "unchanged", "db-1"),
    ],
)
def test_without_live_objects_the_hosts_show_the_primary_or_it_is_fenced(database, servers, state, primary):
    leader, writes, copy = decide(database(), servers)

    assert leader.state == state
    assert bool(writes) == (state != "unchanged" or leader.must_restart)
    assert read_record(copy, leader).leader == (primary or "")
    assert read_record(copy, leader).is_fenced == (primary is None)
    assert is_endangered(leader) is (servers in CONFLICTS)


@pytest.mark.parametrize("servers", CONFLICTS)
def test_a_conflict_is_refused_and_its_override_fences_unless_protection_is_off(database, servers):
    fenced, _, _ = decide(database(), servers)
    unfenced, writes, _ = decide(database(), servers, protects=False)

    (blocker,) = check_leaders([fenced])
    assert blocker.remedy.endswith("--override leader-changed fences it")
    (blocker,) = check_leaders([unfenced])
    assert blocker.remedy.endswith("--override leader-changed accepts the risk")
    assert not writes
    assert not list(check_leaders([unfenced], is_rollback=True))


def test_a_lagging_record_that_agrees_with_the_snapshot_needs_no_fence(database):
    leader, writes, _ = decide(database(), "- - -", database(), False)

    assert leader.is_at_risk
    assert not writes
    assert decide(database(), "replica@1 - -", database(), False)[0].action == "fenced"


@pytest.mark.parametrize("servers", ["-", "detached@1", "stopped-primary@1", "replica@1"])
def test_no_evidence_fences_a_single_instance(database, servers):
    for live in (None, database("db-2", 2), database("", 1, INSTANCES[:1])):
        leader, _, _ = decide(database(instances=INSTANCES[:1]), servers, live)
        assert leader.action != "fenced"


@pytest.mark.parametrize(
    ("servers", "is_current", "primary"),
    [
        ("- - -", True, "db-2"),
        ("primary@1 - -", True, "db-2"),
        ("- - primary@3", True, "db-3"),
        ("replica@3 - -", True, None),
        ("- source@2 replica@2", False, "db-2"),
        ("- detached@2 -", False, None),
        ("primary@1 - -", False, None),
        ("- - -", False, None),
        ("- - stopped-primary@2", True, "db-2"),
        ("- - stopped-primary@2", False, None),
        ("- stopped-primary@2 -", False, "db-2"),
    ],
)
def test_live_objects_count_only_as_far_as_the_hosts_allow(database, servers, is_current, primary):
    leader, _, _ = decide(database(), servers, database("db-2", 2), is_current)

    assert leader.state == "changed"
    assert leader.actual == primary


def test_only_the_records_of_the_primary_are_patched():
    _, _, copy = decide(cloudnative_pg(), "- primary@2 -", live=cloudnative_pg("db-2", 2, INSTANCES[:2]))

    assert json.loads(copy.value("PostgresCluster", "shop/db")) == json.loads(
        json.dumps(cloudnative_pg("db-2", 2)[0][2])
    )
    assert copy.get("Lease", "shop/db").spec.holderIdentity == "db-2"
    labels = json.loads(copy.value("Pod", "shop/db-2"))["metadata"]["labels"]
    assert labels == {"app": "db", "role": "primary", "cnpg.io/instanceRole": "primary"}


def test_patroni_does_not_trust_the_snapshots_synchronous_standby():
    _, _, copy = decide(patroni(), "- primary@2 -")

    assert json.loads(copy.value("ConfigMap", "shop/db-sync"))["metadata"]["annotations"] == {"leader": "db-2"}


def test_patronis_neighbours_are_not_its_instances():
    other = instance("db-7", "StatefulSet x", labels=LABELS | {"cluster-name": "x"}, annotations={"status": "{}"})
    repository = instance("db-repo-0", "StatefulSet db-repo", labels={"cluster-name": "db"})
    pods = [running("db-7", uid="shop/db-1")]

    leader, _, _ = decide(patroni() + other + repository, "primary@9", pods=pods)

    assert leader.instances == INSTANCES
    assert leader.actual is None


@pytest.mark.parametrize(("servers", "is_refused"), [("- primary@2 -", True), ("- - -", False)])
def test_without_any_edits_only_a_known_change_refuses(database, servers, is_refused):
    leader, writes, _ = decide(database(), servers, protects=False, keeps=False)

    assert not writes
    assert is_endangered(leader) is is_refused


def test_reverted_volumes_keep_the_snapshots_primary(database):
    leader, writes, _ = decide(database(), "- primary@2 -", reverts_volumes=True)

    assert not writes
    assert not is_endangered(leader)


def test_a_single_instance_is_never_fenced(database):
    leader, writes, _ = decide(database(instances=("db-1",)))

    assert leader.state == "unchanged"
    assert not writes


def test_a_primary_that_the_snapshot_lacks_cannot_be_kept(database):
    leader, _, copy = decide(database(), "replica@2 replica@2 replica@2 primary@2")

    assert is_endangered(leader)
    assert read_record(copy, leader).is_fenced


@pytest.mark.parametrize("primary", ["db-1", "db-2"])
def test_a_primary_on_a_newer_volume_cannot_be_kept(database, primary):
    pods = [running(primary, uid="newer", volumes=("pv-newer",))]

    leader, _, _ = decide(database(), live=database(primary, 3), pods=pods)

    assert is_endangered(leader)


def test_no_replica_is_promoted_while_the_primarys_pod_is_recreated(database):
    pods = [running("db-1", uid="newer", volumes=("pv-db-1",))]

    _, writes, _ = decide(database(), live=database(), pods=pods, protects=False)

    assert [write.kind for write in writes] == [WriteKind.DELAY_FAILOVER]


def test_an_encrypted_record_is_compared_but_not_written(database):
    snapshot = store(database())
    prefix = b"k8s:enc:aescbc:v1:key:"
    snapshot.decrypt = lambda value, _: value.removeprefix(prefix)
    for kind, name, _ in database()[:2]:
        snapshot.put(kind, name, prefix + snapshot.value(kind, name))

    leader, writes, _ = decide(snapshot, "- primary@2 -")

    assert not writes
    assert is_endangered(leader)


def test_an_unreadable_record_is_unknown():
    leader, writes, _ = decide([("PostgresCluster", "shop/db", b"k8s:enc:kms:v2:x")])

    assert leader.state == "unknown"
    assert not writes


def test_restoring_a_fenced_copy_repeats_the_commands(database):
    first, _, copy = decide(database())

    second, _, _ = decide(copy, protects=False)

    assert len(list(leader_commands([first], IN_RUNBOOK))) == 1 + len(INSTANCES)
    assert list(leader_commands([second], IN_RUNBOOK)) == list(leader_commands([first], IN_RUNBOOK))


def test_a_dead_primary_fails_over_as_usual_unless_the_synchronous_standby_is_unknown():
    servers = "- replica@1 replica@1"

    assert decide(cloudnative_pg(), servers)[1] == ()
    assert decide(patroni(), servers, patroni())[1] == ()
    assert decide(patroni(), servers)[0].action == "fenced"
    leader, _, copy = decide(patroni(), servers, patroni(instances=INSTANCES[:2]))
    assert read_record(copy, leader).synchronous == {"sync_standby": "db-2"}


@pytest.mark.parametrize(("ready", "writes"), [("True", [WriteKind.DELAY_FAILOVER]), ("False", [])])
def test_a_primary_that_has_restarted_on_an_unreached_host_delays_the_failover(database, ready, writes):
    snapshot = store(database())
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    live = [*database(), stored("Pod", "shop/db-1", status=status, uid="newer")]
    planner = LeaderPlanner(snapshot, evidence(snapshot, "- replica@1 replica@1", live), CORRECTIONS)

    forecast = planner.add_to(ApplicationForecast(Applications(), {}, live=store(live)))

    assert [write.kind for write in forecast.writes] == writes


def test_a_lagging_member_that_names_a_newer_instance_refuses(database):
    leader, _, _ = decide(database(), live=database("db-4", 2), is_current=False)

    assert is_endangered(leader)


@pytest.mark.parametrize(("servers", "is_refused"), [("replica@3 replica@3 -", False), ("primary@4 - -", True)])
def test_a_standby_cluster_is_at_risk_only_after_its_promotion(servers, is_refused):
    leader, writes, _ = decide(patroni(standby_cluster={"host": "source"}), servers)

    assert not writes
    assert is_endangered(leader) is is_refused


def test_a_paused_patroni_would_not_promote_the_kept_leader():
    leader, _, _ = decide(patroni(pause=True), "- source@2 replica@2")

    assert is_endangered(leader)


@pytest.mark.parametrize("record", [mariadb, longhorn, rook, kubevirt])
def test_other_known_systems_are_compared_but_never_written(record):
    for live, state in (([record(0)], "unchanged"), ([record(1)], "changed"), (None, "unknown")):
        leader, writes, _ = decide([record(0)], live=live)

        assert leader.state == state
        assert not writes
        assert is_endangered(leader) == (state == "changed" and record is mariadb)


def test_unknown_operators_share_one_warning():
    spec = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}], "restartPolicy": "Always"}
    objects = [stored("StatefulSet", "shop/redis", owner="Redis.example.com cache")]
    for owner in ("StatefulSet redis", "PodSet.example.com kafka", "StatefulSet plain"):
        objects += [pod(f"{owner.split()[1]}-{number}", owner, **spec) for number in range(2)]
    objects.append(pod("alone-0", "PodSet.example.com alone", **spec))

    (effect,) = forecast_applications(forecast_input(objects)).applications.effects

    assert effect.kind is EffectKind.REPLICATED_DATA
    assert effect.subject == "PodSet shop/kafka, Redis shop/cache"


def test_a_failover_after_the_plan_is_noticed(database):
    leader, _, _ = decide(database(), live=database("db-2", 2))

    assert not changed_since_plan([leader], store(database("db-2", 2)))
    assert changed_since_plan([leader], store(database("db-1", 3)))
    assert changed_since_plan([leader], store(database("", 2)))


@pytest.mark.parametrize(("primary", "state"), [("db-2", "unchanged"), ("db-1", "changed")])
def test_a_rollback_compares_with_the_primary_before_the_restore(database, primary, state):
    leader, _, copy = decide(database(), live=database("db-2", 2))

    (compared,) = leaders_after_rollback([leader], evidence(copy, live=database(primary, 3)))

    assert compared.state == state


@pytest.mark.parametrize(
    ("servers", "action", "is_refused"),
    [("- primary@2 -", "kept", False), ("- - -", "none", False), ("- detached@2 -", "none", True)],
)
def test_by_default_a_known_primary_is_kept_but_nothing_is_fenced(database, servers, action, is_refused):
    leader, writes, _ = decide(database(), servers, protects=False)

    assert leader.action == action
    assert bool(writes) == (action == "kept")
    assert is_endangered(leader) is is_refused


@pytest.mark.parametrize("primary", ["db-1", "db-2"])
@pytest.mark.parametrize(
    ("part", "field", "old", "new"),
    [
        ("metadata", "uid", "a", "b"),
        ("status", "systemID", "7", "8"),
        ("status", "pgDataImageInfo", {"majorVersion": 16}, {"majorVersion": 17}),
        ("spec", "replica", {"primary": "db"}, {"primary": "other-site"}),
    ],
)
def test_another_database_of_the_same_name_is_not_kept(primary, part, field, old, new):
    snapshot = cloudnative_pg()
    live = cloudnative_pg(primary)
    snapshot[0][2][part][field] = old
    live[0][2][part][field] = new

    leader, writes, _ = decide(snapshot, live=live, protects=False)

    assert not writes
    assert is_endangered(leader)


@pytest.mark.parametrize(("system_id", "is_other"), [("7", False), ("", False), ("8", True)])
def test_the_hosts_show_an_upgrade_without_the_live_objects(system_id, is_other):
    snapshot = store(patroni())
    servers = {"shop/db-1": PostgresServer(ServerRole.PRIMARY, 1, system_id)}
    found = replace(evidence(snapshot, "primary@1"), servers=servers)
    (leader,) = find_leaders(snapshot)

    assert bool(found.identity_change(leader, read_record(snapshot, leader))) is is_other


@pytest.mark.parametrize(("restored", "live"), [("", None), ("", ""), ("db-1", "")])
def test_a_stopped_lone_patroni_is_left_alone(restored, live):
    stopped = patroni("", instances=("db-1",))

    leader, writes, _ = decide(patroni(restored, instances=("db-1",)), live=None if live is None else stopped)

    assert leader.state == "unchanged"
    assert not writes
    assert not changed_since_plan([leader], store(stopped))


def test_no_replica_is_promoted_while_a_stopped_primary_starts(database):
    assert decide(database(), "- stopped-primary@2 replica@2", protects=False)[0].must_restart


def test_a_demotion_after_the_plan_is_noticed():
    leader, _, _ = decide(patroni(), live=patroni())

    assert changed_since_plan([leader], store(patroni(standby_cluster={"host": "source"})))


def test_a_hibernated_cluster_is_left_alone():
    leader, writes, _ = decide([entry for entry in cloudnative_pg() if entry[0] != "Pod"])

    assert not writes
    assert not is_endangered(leader)


@pytest.mark.parametrize(("renewed", "kind"), [("2029", "ConfigMap"), ("2031", "Endpoints")])
def test_only_the_renewed_lock_counts_after_a_move_between_kinds(renewed, kind):
    objects = patroni()
    objects[1][2]["metadata"]["annotations"]["renewTime"] = "2030"
    objects.append(("Endpoints", *objects[0][1:]))
    objects.append(stored("Endpoints", "shop/db", annotations={"leader": "db-1", "renewTime": renewed}))

    assert decide(objects)[0].kind == kind


def test_a_fence_is_recognized_after_an_older_operator_has_reset_the_target():
    _, _, copy = decide(cloudnative_pg())
    copy.put("PostgresCluster", "shop/db", copy.value("PostgresCluster", "shop/db").replace(b"pending", b"db-1"))

    leader, _, _ = decide(copy, protects=False)

    assert leader.action == "fenced"
    assert "pg_controldata" in first_release_step([leader], IN_RUNBOOK).command


def test_storage_only_warns_and_never_hides_a_database():
    def objects(changes):
        replicas = [("LonghornReplica", f"shop/r{number}", longhorn(changes)[2]) for number in range(10)]
        return [*replicas, kubevirt(changes), *patroni(INSTANCES[changes], changes + 1)]

    snapshot = store(objects(0))
    planner = LeaderPlanner(snapshot, evidence(snapshot, live=objects(1)), CORRECTIONS)
    applications = planner.add_to(ApplicationForecast(Applications(), {})).applications
    plan = builders.plan().model_copy(update={"applications": applications})

    assert not list(check_leaders(applications.leaders))
    assert applications.effects[0].subject == "Patroni shop/db"
    assert [leader.action for leader in leaders_to_recheck(plan)] == ["kept"]
    assert [effect.subject.split()[0] for effect in effects_to_check(plan)] == ["KubeVirt", "Longhorn"]


@pytest.mark.parametrize("role", ["stopped-primary", "detached"])
@pytest.mark.parametrize(("is_current", "primary"), [(True, "db-2"), (False, None)])
def test_a_stopped_volume_does_not_replace_a_running_primary(database, role, is_current, primary):
    leader, _, copy = decide(database(), f"replica@2 primary@2 {role}@9", database("db-2", 2), is_current)

    assert leader.actual == primary
    assert read_record(copy, leader).timeline < 9


@pytest.mark.parametrize("can_park", [True, False])
def test_without_its_node_a_primary_is_awaited_only_if_its_pod_is_recreated(database, can_park):
    pods = [running("db-1", uid="newer", volumes=("pv-db-1",))]
    given = replace(forecast_input(database(), lost_nodes={"w1"}, can_park=can_park), pods_by_node={"w2": pods})
    found = evidence(given.snapshot, live=database(), pods=pods)
    planner = LeaderPlanner(given.snapshot, found, CORRECTIONS)

    forecast = planner.add_to(forecast_applications(given))

    assert bool(forecast.writes) == (can_park and database is patroni)
    assert forecast.writes or "db-1 cannot start" in forecast.applications.unknown[-1]


def test_an_election_that_is_still_stuck_is_left_alone(database):
    assert not decide(database(""), "stopped-primary@1 detached@1 detached@1", database(""), protects=False)[1]
