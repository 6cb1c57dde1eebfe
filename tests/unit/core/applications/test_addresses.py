from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.adapters.screen.result_tables import print_result
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.writes import new_values
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.report.plan.recreation import recreation_advice
from orchestrator.core.report.runs.result import CompletedRun
from tests.support import builders
from tests.unit.core.applications.objects import forecast_input, running, stored, workload
from tests.unit.core.report.sample_run import good_result

OLD, NEW = "10.88.1.7", "10.88.1.9"


def restore(pod, addresses, **changes):
    """Return the forecast, and what the copy has: the pod's address, its endpoint's, and whether that is ready."""
    status = {"podIP": OLD, "podIPs": [{"ip": OLD}]}
    target = {"kind": "Pod", "name": "db-0", "uid": "shop/db-0"}
    endpoint = {"addresses": [OLD], "targetRef": target, "conditions": {"ready": True}}
    objects = [
        workload("StatefulSet", "db", 1),
        stored("Pod", "shop/db-0", {"nodeName": "w1"}, status, owner="StatefulSet db"),
        ("EndpointSlice", "shop/db-x", {"metadata": {}, "endpoints": [endpoint]}),
    ]
    given = forecast_input(objects, pods=[replace(running(pod), addresses=addresses)], **{"can_park": True, **changes})
    forecast = forecast_applications(given)
    copy = given.snapshot.with_changes(new_values(forecast.parking.addresses, given.snapshot, None))
    (endpoint,) = copy.get("EndpointSlice", "shop/db-x", "EndpointSliceAddresses").endpoints
    address = copy.get("Pod", "shop/db-0", "PodAddresses").status.podIP
    return forecast.applications, (address, *endpoint.addresses, endpoint.conditions.ready)


@pytest.mark.parametrize(
    ("pod", "addresses", "expected"),
    [
        pytest.param("db-0", (NEW, "fd00::1"), (NEW, NEW, True), id="rebooted"),
        pytest.param("db-0", (NEW, OLD), (OLD, OLD, True), id="second network"),
        pytest.param("db-0", (NEW, "192.0.2.1"), (OLD, OLD, False), id="ambiguous"),
        pytest.param("db-0", (), (OLD, OLD, True), id="unknown"),
        pytest.param("other", (OLD,), (OLD, OLD, False), id="taken"),
        pytest.param("other", (NEW,), (OLD, OLD, True), id="free"),
    ],
)
def test_requests_never_go_to_another_pod(pod, addresses, expected):
    applications, copied = restore(pod, addresses)
    assert copied == expected
    assert not list(recreation_advice(applications, IN_RUNBOOK))


def test_without_parking_the_objects_are_unchanged():
    assert restore("db-0", (NEW,), can_park=False)[1] == (OLD, OLD, True)


def test_address_that_calico_forgets_needs_a_new_pod():
    applications, _ = restore("db-0", (NEW,), changed_resources=["ipamblocks.crd.projectcalico.org"])
    assert "until you recreate db-0" in applications.ready[0].doubt
    ((_, command),) = recreation_advice(applications, IN_RUNBOOK)
    assert command.startswith("for pod in pod/db-0; do until kubectl -n shop get statefulset/db ")


def test_the_result_prints_the_loop_on_one_line_at_every_width(printed):
    applications, _ = restore("db-0", (NEW,), changed_resources=["ipamblocks.crd.projectcalico.org"])
    ((_, command),) = recreation_advice(applications, IN_RUNBOOK)
    plan = builders.plan().model_copy(update={"applications": applications})
    run = CompletedRun(plan, good_result(), 60, render=render_after(), kubectl=IN_RUNBOOK)

    for width in range(40, 200, 9):
        assert command in printed(print_result, run, width=width)


def test_pod_on_a_worker_that_the_run_reboots_needs_no_command():
    calico = ["ipamblocks.crd.projectcalico.org"]
    applications, _ = restore("db-0", (NEW,), changed_resources=calico, rebooted_nodes=["w1"])
    assert not list(recreation_advice(applications, IN_RUNBOOK))


def test_pod_between_two_crashes_gets_its_sandboxs_address():
    crashed = replace(running("db-0"), containers=(), addresses=(NEW,))
    assert restore("db-0", (), pods_by_node={"w1": [crashed]})[1][0] == NEW
