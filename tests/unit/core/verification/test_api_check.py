"""The check that the API servers serve the restored cluster, and its report."""

import json
import re
from collections.abc import Mapping

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.app.runs.served import api_error
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import Applications, Effect, EffectKind
from orchestrator.core.model.cost import Cost, ResourceCount
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.report.plan.applications import effects_to_check
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.api_check import (
    ApiCheckResult,
    evaluate_api_servers,
    may_be_transient,
    server_failures,
)
from orchestrator.core.verification.api_queries import (
    SELF_MANAGED_RESOURCES,
    ApiServerResponses,
    api_server_queries,
    read_api_responses,
)
from orchestrator.core.verification.evidence import Evidence, ResourceEvidence, StaleKind, StaleObject
from orchestrator.etcd.details import Bump
from orchestrator.kubernetes.registry import api_resource
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.screens import Printed

REVISION = builders.REVISION
HOSTS = ("master-1", "master-2", "master-3")
NODES = dict.fromkeys((*HOSTS, "worker-1", "worker-2"), "Ready")
COUNTS = {"configmaps": 60, "deployments": 3, "widgets.example.com": 2, "pods": 40, "masterleases": 3, "odd": 1}
LEADERS: dict[str, int | None] = {"kube-controller-manager": REVISION + 50, "kube-scheduler": REVISION + 51}
NO_NODES = '{"columnDefinitions": [{"name": "Name"}, {"name": "Status"}], "rows": []}\n200'
VERIFIED_HASH = VerifiedHash("1", REVISION, 2)


def plan() -> Plan:
    rows = tuple(ResourceCount(resource=name, snapshot=number, live=None) for name, number in COUNTS.items())
    return builders.plan().model_copy(update={"cost": Cost(counts=rows)})


def api_responses(host: str, **changed: object) -> ApiServerResponses:
    counts = {"/configmaps": 60, "apps/deployments": 3, "example.com/widgets": 2}
    healthy = ApiServerResponses(
        host=host, readyz="ok", counts=dict(counts), renewed=tuple(NODES), nodes=dict(NODES), leaders=dict(LEADERS)
    )
    return healthy.model_copy(update=changed)


def check_api(
    first: Mapping[str, object], others: Mapping[str, object] | None = None, *, now: int | None = None
) -> ApiCheckResult:
    """Check a cluster in which ``first`` overrides the first API server's responses and ``others`` the rest."""
    responses = [api_responses(HOSTS[0], **first), *(api_responses(host, **(others or {})) for host in HOSTS[1:])]
    evidence = None
    if now is not None:
        row = ResourceEvidence(resource="configmaps", before=None, snapshot=60, now=now)
        evidence = Evidence(revision=REVISION, snapshot_keys=1, resources=(row,))
    return evaluate_api_servers(plan(), responses, VERIFIED_HASH, evidence)


def failure_messages(result: ApiCheckResult) -> list[str]:
    return [str(failure) for failure in result.failures]


def counts(number: int | None) -> dict[str, object]:
    return {"counts": {"/configmaps": number, "apps/deployments": 3, "example.com/widgets": 2}}


def test_node_of_a_host_that_was_reached_is_never_to_be_deleted() -> None:
    reached = plan().model_copy(update={"host_keys": {"master-1": "SHA256:key"}})
    nodes = NODES | {"master-1": "NotReady", "worker-2": "NotReady"}
    responses = [api_responses(host, nodes=nodes) for host in HOSTS]
    master, worker = evaluate_api_servers(reached, responses, VERIFIED_HASH, None).failures
    assert master.remedy.startswith("on master-1, run `systemctl start ")
    assert "delete" not in master.remedy
    assert "delete" in worker.remedy


# --- Verdict ------------------------------------------------------------------------------------------


def test_healthy_cluster_passes() -> None:
    result = check_api({})
    assert result.failures == ()
    assert api_error(result, IN_RUNBOOK) is None
    assert (result.counted, result.uncounted) == (3, ("odd",))


IDLE_SCHEDULER = {"leaders": LEADERS | {"kube-scheduler": REVISION - 1}}
NODE_DOWN = {"nodes": NODES | {"worker-2": "NotReady"}, "renewed": tuple(NODES)[:-1]}
NO_RENEWAL = {"renewed": tuple(NODES)[:-1]}


@pytest.mark.parametrize(
    ("first", "others", "fault"),
    [
        ({"readyz": ""}, {}, "master-1: its API server is not ready: no response"),
        ({"readyz": "etcd failed"}, {}, "master-1: its API server is not ready: etcd failed"),
        ({"fault": "no list of nodes (HTTP 500)"}, {}, "master-1: its API server does not respond: no list of nodes"),
        ({"renewed": ()}, {}, "master-1: its watch does not deliver the lease renewals of master-1, master-2"),
        (NO_RENEWAL, {}, "master-1: its watch does not deliver the lease renewals of worker-2"),
        (NO_RENEWAL, NO_RENEWAL, "node worker-2 does not renew its lease"),
        (NODE_DOWN, NODE_DOWN, "node worker-2 is NotReady"),
        ({"nodes": NODES | {"worker-2": "NotReady"}}, {}, "node worker-2 is NotReady"),
        (IDLE_SCHEDULER, IDLE_SCHEDULER, "kube-scheduler has not renewed its lease since etcd started"),
        (counts(64), {}, "master-1: its API server has 64 configmaps, the snapshot 60"),
        (counts(59), {}, "master-1: its API server has 59 configmaps, the snapshot 60"),
    ],
)
def test_single_failure_is_reported_with_remedy(
    first: dict[str, object], others: dict[str, object], fault: str
) -> None:
    result = check_api(first, others)
    (message,) = failure_messages(result)
    assert message.startswith(fault)
    (failure,) = result.failures
    assert failure.remedy
    error = api_error(result, IN_RUNBOOK)
    assert error is not None
    assert error.exit_code == 20
    assert error.message == f"etcd's data is verified, but the Kubernetes API check failed: {message}"
    assert error.next_step is not None
    assert render_after()(error.next_step).startswith("kubectl ")


@pytest.mark.parametrize(
    ("number", "now", "passes"), [(62, 63, True), (62, 61, False), (58, 57, True), (64, 63, False)]
)
def test_count_may_lie_between_snapshot_and_current_etcd(number: int, now: int, passes: bool) -> None:
    assert (check_api(counts(number), now=now).failures == ()) is passes


@pytest.mark.parametrize(
    "harmless",
    [
        {"nodes": NODES | {"worker-1": "Ready,SchedulingDisabled"}},
        {"leaders": {"kube-controller-manager": None, "kube-scheduler": None}},
        {"unasked": "there is no /etc/kubernetes/admin.conf"},
        {"readyz": "", "unasked": "the query failed: connection lost"},
        counts(None),
    ],
)
def test_harmless_conditions_are_not_failures(harmless: dict[str, object]) -> None:
    assert failure_messages(check_api(harmless, harmless)) == []


@pytest.mark.parametrize(("bump", "is_warned"), [(None, True), (Bump(amount=1000, revision=2000, hash_kv=1), False)])
def test_an_unlisted_node_needs_a_reboot_unless_the_revision_is_bumped(bump, is_warned):
    responses = [api_responses(host, nodes=NODES | {"new": "Ready"}, renewed=(*NODES, "new")) for host in HOSTS]

    result = evaluate_api_servers(plan().model_copy(update={"bump": bump}), responses, VERIFIED_HASH, None)

    assert any(re.match("reboot .*: new;", warning) for warning in result.warnings) is is_warned


@pytest.mark.parametrize(("node", "is_awaited"), [("kept", True), ("later", True), ("left", False), ("sick", False)])
def test_a_silent_node_that_has_joined_or_left_is_a_warning(node, is_awaited):
    responses = [api_responses(host, nodes=NODES | {node: "Unknown"}) for host in HOSTS]
    snapshot = plan().snapshot.model_copy(update={"nodes": (*NODES, "kept", "left")})
    placement = Placement(deferred_nodes=("kept", "sick"), unready_nodes=("sick",), left_nodes=("left",))
    run_plan = plan().model_copy(update={"placement": placement, "snapshot": snapshot})

    result = evaluate_api_servers(run_plan, responses, VERIFIED_HASH, None)

    assert result.failures == ()
    assert [f": {node};" in warning for warning in result.warnings] == [True]
    assert bool(server_failures(run_plan, responses)) is is_awaited


def test_a_deleted_node_that_has_returned_is_not_to_be_deleted():
    left = Effect(kind=EffectKind.NODE_LEFT, subject="Node master-3", what="delete it")
    run_plan = plan().model_copy(update={"applications": Applications(effects=(left,))})

    assert effects_to_check(run_plan) == (left,)
    assert effects_to_check(run_plan, check_api({})) == ()


def test_node_of_left_out_master_may_be_down() -> None:
    down = [api_responses(host, nodes=NODES | {"master-3": "NotReady"}) for host in HOSTS[:2]]
    run_plan = plan()
    assert failure_messages(evaluate_api_servers(run_plan, down, VERIFIED_HASH, None)) == ["node master-3 is NotReady"]
    run_plan = run_plan.model_copy(update={"inventory": run_plan.inventory.leave_out(["master-3"])})
    assert evaluate_api_servers(run_plan, down, VERIFIED_HASH, None).failures == ()


# --- Queries ------------------------------------------------------------------------------------------


def test_every_api_server_is_queried_for_snapshot_resources() -> None:
    queries = api_server_queries(plan())
    assert tuple(queries) == HOSTS
    values = queries["master-1"].values
    assert values["resources"] == ("/configmaps", "apps/deployments", "example.com/widgets")
    assert values["kubeconfig"] == "/etc/kubernetes/admin.conf"
    assert str(values["addresses"]).split()[0] == "127.0.0.1"


def test_rollback_counts_nothing_and_worker_restart_queries_nothing() -> None:
    run_plan = plan().model_copy(update={"kind": PlanKind.ROLLBACK, "snapshot": None})
    assert {query.values["resources"] for query in api_server_queries(run_plan).values()} == {()}
    assert api_server_queries(plan().model_copy(update={"kind": PlanKind.WORKERS})) == {}


@pytest.mark.parametrize(
    ("resource", "path"),
    [
        ("nodes", "/nodes"),
        ("ingress", "networking.k8s.io/ingresses"),
        ("controllers", "/replicationcontrollers"),
        ("customresourcedefinitions.apiextensions.k8s.io", "apiextensions.k8s.io/customresourcedefinitions"),
        ("masterleases", ""),
        ("other keys", ""),
    ],
)
def test_api_resource_path(resource: str, path: str) -> None:
    assert api_resource(resource) == path


def test_self_managed_resources_are_known() -> None:
    assert [name for name in SELF_MANAGED_RESOURCES if not api_resource(name)] == []


# --- Responses ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "nodes", ["", "{}\n200", "no JSON\n200", "{}\n500", '{"columnDefinitions": [], "rows": []}\n200']
)
def test_unreadable_node_list_is_a_failure(nodes: str) -> None:
    mark = "0b0b0b0b-0000-4000-8000-000000000000"
    output = f"\n{mark} readyz\nok\n{mark}\n\n{mark} nodes\n{nodes}\n{mark}\n"
    assert read_api_responses("master-1", output).fault.startswith("no list of nodes (HTTP ")


def test_empty_output_gives_empty_responses() -> None:
    assert read_api_responses("master-1", "") == ApiServerResponses(host="master-1")


# --- Report -------------------------------------------------------------------------------------------


def result_text(printed: Printed, result: ApiCheckResult) -> str:
    return printed(
        print_result,
        CompletedRun(
            plan(),
            RunResult(verified_hash=VERIFIED_HASH),
            20.0,
            render=render_after(),
            served=result,
            kubectl=IN_RUNBOOK,
        ),
        width=200,
    )


def test_result_states_what_is_verified(printed: Printed) -> None:
    text = result_text(printed, check_api({}))
    assert "API servers  verified: 3 of 3 ready, watches working, " in text
    assert "controllers running, 5 Nodes Ready\n" in text
    assert "not counted  odd: they are in etcd, but no API serves them" in text


def test_result_states_what_was_not_checked_and_why(printed: Printed) -> None:
    no_kubeconfig = {"unasked": "there is no /etc/kubernetes/admin.conf"}
    text = result_text(printed, check_api(no_kubeconfig, no_kubeconfig))
    assert "API servers  3 of 3 ready; only their readiness (/readyz) was checked\n" in text
    assert "The other checks passed" in text
    assert "master-1, master-2, master-3: there is no /etc/kubernetes/admin.conf" in text


def test_result_reports_api_failure_and_etcd_verification(printed: Printed) -> None:
    text = result_text(printed, check_api({"renewed": ()}))
    assert "restored: the snapshot's data was verified on every etcd member" in text
    assert "API servers  3 of 3 ready, with 1 error to fix; etcd's data is verified\n" in text
    assert "The other checks passed" not in text
    assert "API error    master-1: its watch does not deliver" in text
    assert "restart this API server" in text
    assert text.endswith("next: kubectl get leases --all-namespaces\n")


def test_json_has_responses_and_failures() -> None:
    output = CompletedRun(plan(), RunResult(verified_hash=VERIFIED_HASH), 1.0, None, check_api(counts(64))).document()
    document = json.loads(output.model_dump_json())["api"]
    assert [response["host"] for response in document["answers"]] == list(HOSTS)
    assert document["failures"][0]["what"] == "its API server has 64 configmaps, the snapshot 60"
    assert CompletedRun(plan(), RunResult(), 1.0).document().api is None


def test_only_404_means_that_a_resource_is_not_served():
    output = facts_text({"readyz": "ok", "nodes": NO_NODES, "counts": "/secrets 500 0 no key\n/odd 404 0\n/pods 403 0"})
    errors = read_api_responses("m1", output).errors
    assert errors == {"/secrets": "HTTP 500 no key", "/pods": "HTTP 403"}
    result = check_api({"errors": errors})
    assert failure_messages(result) == [
        "master-1: the user of its kubeconfig may not list pods (HTTP 403)",
        "master-1: its API server cannot list secrets: HTTP 500 no key",
    ]
    assert result.unchecked == ()


def test_refused_credentials_fail_verification():
    result = check_api({"unasked": "it may not list nodes", "forbidden": "it may not list nodes"})
    assert failure_messages(result) == ["master-1: it may not list nodes (HTTP 403)"]
    assert result.unchecked == ()


def test_partial_check_is_not_reported_as_verified(printed):
    no_leases = {"leaders": {}}
    assert "API servers  partly checked: " in result_text(printed, check_api(no_leases, no_leases))


def test_nodes_of_lost_masters_are_not_counted_as_ready():
    responses = [api_responses(HOSTS[0], renewed=(HOSTS[0], "worker-1", "worker-2"))]
    result = evaluate_api_servers(leave_out(plan(), HOSTS[1:]), responses, VERIFIED_HASH, None)
    assert (result.failures, result.ready_nodes) == ((), 3)


def test_count_mismatch_and_stale_lease_may_be_transient():
    lease = StaleObject(kind=StaleKind.API_SERVER, name="10.0.0.9", host="master-1", command="etcdctl del")
    dead = evaluate_api_servers(
        plan(), [api_responses(HOSTS[0])], VERIFIED_HASH, Evidence(revision=REVISION, snapshot_keys=1, stale=(lease,))
    )
    assert "still sends clients to 10.0.0.9" in failure_messages(dead)[0]
    assert [
        may_be_transient(plan(), result, VERIFIED_HASH)
        for result in (dead, check_api(counts(61)), check_api(IDLE_SCHEDULER, IDLE_SCHEDULER))
    ] == [1, 1, 0]


def test_resource_missing_on_one_api_server_is_a_failure():
    assert failure_messages(check_api(counts(None))) == ["master-1: its API server does not serve configmaps"]
