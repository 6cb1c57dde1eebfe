"""The faults of what a cluster needs besides etcd."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.assembly import assemble_state
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, Renewal, Reply, mirror_name, read_api_trial
from orchestrator.core.diagnosis.observations.host_health import read_host_health
from orchestrator.core.diagnosis.observations.self_reports import PodReport
from orchestrator.core.diagnosis.observations.symptoms import FileReading, Symptoms, WalFiles, read_symptoms
from orchestrator.core.diagnosis.queries import idle_member_queries, members_to_read, service_queries
from orchestrator.core.diagnosis.state import ServiceKind
from orchestrator.core.diagnosis.verdict import Remedy, decide
from orchestrator.core.hosts.kubelet import CONTROLLERS
from tests.support.builders import PODS, altered, inventory, masters
from tests.support.observations import ENDPOINT, NOW_S, TRIAL, host_health, observations

DENIED = Reply("pods", 400, 'admission webhook "policy.example.com" denied the request: no owner')
UNFIT = Reply("pods", 500, "Internal error occurred: add operation does not apply: doc is missing path")
FILLING = Reply("secrets", 429, "storage is (re)initializing")


def services(everywhere=None, **on_second):
    """Return the services of master-2 that are not known to work."""
    facts = masters(quorum=True)
    found = host_health(facts, **everywhere or {})
    found["master-2"] = replace(found["master-2"], **on_second)
    state = assemble_state(observations(facts, host_health=found))
    return {part.kind: part for part in state.services if part.host == "master-2" and not part.works}


def faults(everywhere=None, **on_second):
    return [kind for kind, part in services(everywhere, **on_second).items() if part.fault]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"writes": (DENIED, *TRIAL.writes)}, {}),
        ({"writes": (replace(DENIED, status=500), *TRIAL.writes)}, {}),
        ({"writes": (Reply("pods", 403, 'User "viewer" cannot create resource "pods"'),)}, {}),
        ({"writes": (UNFIT, *TRIAL.writes)}, {}),
        ({"writes": (DENIED,)}, {"writes": None}),
        ({"writes": (*TRIAL.writes, Reply("pods", 500, "failed calling webhook"))}, {"writes": False}),
        ({"writes": (Reply("pods", 0),)}, {"writes": False}),
        ({"reads": (FILLING, *TRIAL.reads, Reply("workloads", 404))}, {}),
        ({"reads": (FILLING,)}, {"reads": None}),
        ({"reads": (*TRIAL.reads, Reply("pods", 403))}, {"reads": None}),
        ({"reads": (replace(FILLING, message=f"{FILLING.message}: no key"),)}, {"reads": False}),
        ({"login": Reply("nodes", 401)}, {"reads": False}),
        ({"stored": Renewal(100, 1000), "cached": Renewal(98, 998)}, {}),
        ({"stored": Renewal(100, 1000), "cached": Renewal(102, 1002)}, {}),
        ({"stored": Renewal(100, 1000), "cached": Renewal(50, 900)}, {"reads": False}),
        ({"stored": Renewal(100, 1000), "cached": Renewal(900, 995)}, {"reads": False}),
        ({"node": "Ready,SchedulingDisabled"}, {}),
        ({"node": "NotReady"}, {"node": False}),
        ({"node": ""}, {"node": False}),
    ],
)
def test_ready_api_server_must_also_work(changes, expected):
    found = services(api=replace(TRIAL, **changes))
    assert {kind: part.works for kind, part in found.items()} == expected


def test_without_credentials_nothing_is_confirmed_or_blamed():
    assert list(services(api=ApiTrial())) == ["reads", "writes", "node", "pods", "api-services"]
    assert not faults(api=ApiTrial())


def test_webhook_that_denies_everything_is_blamed_instead_of_the_controllers():
    assert faults({"leases": dict.fromkeys(CONTROLLERS, False)}, api=replace(TRIAL, writes=(DENIED,))) == ["writes"]


def test_error_does_not_quote_the_stored_object():
    line = """500 /api/v1/secrets?limit=500 {"message":"Object 'Kind' is missing in 'hunter2'"}"""
    assert read_api_trial({"api_reads": line}).reads == (Reply("secrets", 500, "Object 'Kind' is missing"),)


def test_lease_of_another_master_does_not_hide_a_controller():
    assert faults(processes={"kube-apiserver", "kube-controller-manager"}) == ["scheduler"]


def test_controller_without_election_only_has_to_run():
    unelected = {"leases": dict.fromkeys(CONTROLLERS, False), "unelected": set(CONTROLLERS)}
    assert not services(unelected, processes={"kube-apiserver", *CONTROLLERS})
    assert faults(unelected, processes={"kube-apiserver", "kube-controller-manager"}) == ["scheduler"]


def test_error_of_the_client_is_quoted_unless_a_proxy_may_explain_it():
    printed = {"api_node": "000 /api/v1/nodes ", "api_client_error": "no subject name matches cp.lab"}
    assert "cp.lab" in services(api=read_api_trial(printed))[ServiceKind.READS].fault.summary
    assert not faults({"api": read_api_trial(printed)})
    assert faults({"api": read_api_trial(printed | {"endpoint_distrusted": "yes"})}) == ["reads"]


def ago(age_s):
    return datetime.fromtimestamp(NOW_S - age_s, UTC).isoformat()


@pytest.mark.parametrize(
    ("ready", "since_s", "event_age_s", "event_uid", "ending"),
    [
        ("False", 900, 200, "own", 'is not Ready: "Liveness probe failed: 401"'),
        ("False", 20, 5, "own", 'is not Ready: "Liveness probe failed: 401"'),
        ("False", 100, 200, "own", "is not Ready"),
        ("False", 20, 5, "of the previous manifest", None),
        ("True", 30, 5, "own", '"Liveness probe failed: 401"'),
        ("True", 30, 60, "own", None),
    ],
)
def test_pod_is_evaluated_as_kubelet_reports_it(ready, since_s, event_age_s, event_uid, ending):
    name = mirror_name(inventory().host("master-2"), PODS[0])
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": ago(since_s)}
    pod = {
        "metadata": {"name": name, "annotations": {"kubernetes.io/config.mirror": "own"}},
        "status": {"conditions": [condition], "containerStatuses": [{"restartCount": 2}]},
    }
    event = {
        "involvedObject": {"uid": event_uid},
        "message": "Liveness probe failed: 401",
        "count": 9,
        "lastTimestamp": ago(event_age_s),
    }
    printed = {
        "api_pods": f"200 /pods {json.dumps({'items': [pod]})}",
        "api_pod_events": f"200 /events {json.dumps({'items': [event]})}",
        "api_pods_read_at": str(NOW_S),
    }
    trial = replace(TRIAL, pods=read_api_trial(printed).pods)
    if ending:
        assert services(api=trial)[ServiceKind.PODS].fault.summary.endswith(ending)
        assert faults(api=replace(trial, node="NotReady")) == ["node"]
    else:
        assert not services(api=trial)


@pytest.mark.parametrize(
    ("error", "blamed"),
    [("leaderelection lost", ["pods"]), ("unknown flag: --a", ["controller-manager", "scheduler", "pods"])],
)
def test_controllers_beside_an_unready_server_are_blamed_only_for_their_own_faults(error, blamed):
    facts = masters(1, quorum=True)
    unready = PodReport(mirror_name(inventory().host("master-1"), PODS[0]), unready_s=900)
    found = observations(
        facts, host_health=host_health(facts, api=replace(TRIAL, pods=(unready,)), processes={"kube-apiserver"})
    )
    symptoms = read_symptoms({"component_log": f"Error: {error}"})
    answers = dict.fromkeys(service_queries(found, assemble_state(found)), symptoms)
    assert [part.kind for part in assemble_state(replace(found, symptoms=answers)).services if part.fault] == blamed


def test_unavailable_api_service_is_a_fault():
    rows = [{"cells": ["v1.apps", "Local", "True"]}, {"cells": ["v1.a.io", "ops/a", "False (MissingEndpoints)"]}]
    apis = read_api_trial({"api_services": f"200 /apis {json.dumps({'rows': rows})}"}).unavailable_apis
    fault = services(api=replace(TRIAL, unavailable_apis=apis))[ServiceKind.API_SERVICES].fault
    assert (
        fault.summary == "the APIService v1.a.io is not available (MissingEndpoints), so namespaces cannot be deleted"
    )


@pytest.mark.parametrize(("since_s", "blamed"), [(10, []), (60, ["api-services"])])
def test_api_service_gets_time_to_start(since_s, blamed):
    status = {"conditions": [{"lastTransitionTime": ago(since_s)}]}
    table = {"rows": [{"cells": ["v1.a.io", "ops/a", "False (MissingEndpoints)"], "object": {"status": status}}]}
    trial = read_api_trial({"api_services": f"200 /apis {json.dumps(table)}", "api_pods_read_at": str(NOW_S)})
    assert faults(api=replace(TRIAL, unavailable_apis=trial.unavailable_apis)) == blamed


def test_endpoint_is_dead_only_if_no_master_reaches_it():
    silent = replace(ENDPOINT, answers=False)
    assert not services(endpoints=(silent,))
    assert faults({"endpoints": (silent,)}) == ["endpoint"]
    local = replace(ENDPOINT, url="https://127.0.0.1:8443")
    assert faults({"endpoints": (local,)}, endpoints=(replace(local, answers=False),)) == ["endpoint"]


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize(("wal_index", "new_revisions", "skips"), [(7, 0, True), (500, 0, False), (7, 1, False)])
def test_members_that_skip_writes_are_backed_up_and_restored(count, wal_index, new_revisions, skips):
    facts = masters(count, quorum=True)
    assert not idle_member_queries(observations(facts))
    idle = observations(facts, host_health=host_health(facts, leases=dict.fromkeys(CONTROLLERS, False)))
    symptoms = Symptoms(has_database=True, database_born_s=2000, wal=WalFiles(True, 2000, 2000))
    idle = replace(idle, symptoms=dict.fromkeys(idle_member_queries(idle), symptoms))
    assert members_to_read(idle, assemble_state(idle)) == list(facts)
    revision = facts["master-1"].member.revision + new_revisions
    read = replace(symptoms, reading=FileReading(applied_index=500, wal_index=wal_index, revision=revision))

    diagnosis = diagnose(replace(idle, symptoms=dict.fromkeys(idle.symptoms, read), snapshot="backup.db"))

    assert (diagnosis.verdict.step is Remedy.BACK_UP) is skips
    if skips:
        assert "healthy" not in diagnosis.text
        assert not any(service.fault for service in diagnosis.state.services)
        assert decide(replace(diagnosis.state, has_fresh_backup=True)).restore.overrides == ("quorum-healthy",)


@pytest.mark.parametrize(("lag_s", "hosts"), [(0, []), (3600, ["master-1"])])
def test_slow_check_reads_a_healthy_member_only_if_its_database_lags(lag_s, hosts):
    facts = masters(1, quorum=True)
    idle = observations(facts, host_health=host_health(facts, leases=dict.fromkeys(CONTROLLERS, False)))
    late_s = NOW_S + 7200
    printed = {"database_exists": "yes", "database_written": f"{late_s - lag_s}\n", "wal_span": f"7-9.wal 0 {late_s}"}
    idle = replace(idle, symptoms=dict.fromkeys(idle_member_queries(idle), read_symptoms(printed)))
    assert members_to_read(idle, assemble_state(idle)) == hosts


def test_member_that_its_disk_keeps_from_serving_has_one_cause():
    (facts,) = masters(1, quorum=True).values()
    stalled = {facts.host: altered(facts, live=replace(facts.member.live, has_quorum=False))}
    state = assemble_state(observations(stalled, host_health=host_health(stalled, sync_s=2.5)))
    assert [part.fault for part in state.services if part.fault] == [state.members[0].fault]


def test_slow_disk_is_blamed_instead_of_the_api_server():
    sync_s = read_host_health({"sync_times": "9000 10 50000\n9002 12 55000\n"}).sync_s
    assert faults(sync_s=sync_s, is_api_ready=False) == ["disk"]
    assert "takes 2.5 s" in services(sync_s=sync_s)[ServiceKind.DISK].fault.summary


@pytest.mark.parametrize("later", ["120 90 225040", "101 91 225600", "100 90 225000", "3 0 9", ""])
def test_disk_that_was_slow_is_not_blamed(later):
    assert not services(sync_s=read_host_health({"sync_times": f"100 90 225000\n{later}"}).sync_s)


def test_kubelet_that_keeps_failing_beside_running_pods_has_its_log_quoted():
    facts = masters(quorum=True)
    facts["master-2"] = altered(facts["master-2"], units={"kublr-kubelet.service": "activating"})
    found = observations(facts)
    log = 'E1229 01:33:03.1 7 run.go:72] "command failed" err="running with swap on is not supported"'
    answers = dict.fromkeys(service_queries(found, assemble_state(found)), read_symptoms({"kubelet_log": log}))
    (fault,) = (part.fault for part in assemble_state(replace(found, symptoms=answers)).services if part.fault)
    assert fault.quote == "running with swap on is not supported"


def test_structured_message_is_not_quoted_twice():
    log = 'E1229 01:40:31.1 1 controllermanager.go:340] "leaderelection lost"'
    assert read_symptoms({"component_log": log}).log.error_messages == ("leaderelection lost",)


def test_failed_watch_is_quoted_by_its_error():
    log = 'E1229 01:45:01.1 1 reflector.go:205] "Failed to watch" err="Unauthorized" logger="UnhandledError" type="x"'
    assert read_symptoms({"component_log": log}).log.error_messages == ("Unauthorized",)
