from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.services import ready_endpoints, services_after_rollback
from orchestrator.core.applications.writes import new_values
from orchestrator.core.model.applications import EffectKind
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.etcd import wire
from orchestrator.kubernetes.outlines import patch_object, true_conditions
from tests.unit.core.applications.objects import forecast_input, running, store, stored, workload

OLDER = ("web-5d-bbbbb", "web-5d-ccccc")
NEWER = running("web-7f-ddddd")


def service(owner="Deployment web"):
    status = {"conditions": [{"type": kind, "status": "True"} for kind in ("Initialized", "Ready")]}
    pods = [stored("Pod", f"shop/{name}", {"nodeName": "w1"}, status, owner=owner) for name in OLDER]
    targets = [{"kind": "Pod", "name": name, "uid": f"shop/{name}"} for name in OLDER]
    endpoints = [{"targetRef": target, "nodeName": "w1", "conditions": {"ready": True}} for target in targets]
    document = {"metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "endpoints": endpoints}
    return [workload("Deployment", "web", 2), *pods, ("EndpointSlice", "shop/web-x", document)]


def restore(objects, pods, can_park=True):
    """Return the Services that lose all endpoints, and the pods that stay ready in the copy."""
    given = forecast_input(objects, pods=pods, can_park=can_park)
    forecast = forecast_applications(given)
    copy = given.snapshot.with_changes(new_values(ordered_writes(None, (), forecast.parking), given.snapshot, None))
    ready = [name for name, pod in copy.items("Pod") if "Ready" in true_conditions(pod)]
    assert [endpoint.pod for endpoint in ready_endpoints(copy)["shop/web"]] == ready
    lost = [effect.subject for effect in forecast.applications.effects if effect.kind is EffectKind.SERVICE_DOWN]
    return lost, len(ready)


def test_a_rolled_out_service_loses_all_endpoints():
    assert restore(service(), [NEWER]) == (["Service shop/web"], 0)


def test_a_surviving_replica_gets_all_requests():
    assert restore(service(), [NEWER, running(OLDER[1])]) == ([], 1)


def test_pods_on_an_unreachable_host_stay_ready():
    assert restore(service(), None) == ([], 2)


def test_stateful_pods_are_never_marked():
    assert restore(service("StatefulSet db"), []) == ([], 2)


def test_without_parking_the_objects_are_unchanged():
    assert restore(service(), [NEWER], can_park=False) == (["Service shop/web"], 2)


def test_marking_an_endpoint_keeps_its_address():
    def endpoint_slice(is_ready):
        endpoint = wire.encode((2, bytes((8, is_ready))), (1, b"10.88.1.7"))
        return b"k8s\0" + wire.encode((2, wire.encode((2, endpoint))))

    patch = {"endpoints": {"0": {"conditions": {"ready": False}}}}

    assert patch_object("EndpointSlice", endpoint_slice(True), patch) == endpoint_slice(False)


def test_a_rollback_compares_the_live_endpoints_with_the_pods_before_the_restore():
    def loses_all(*known):
        services = services_after_rollback(store(service()), {"w1": [f"shop/{name}" for name in known]}, {})
        return [changed.loses_all for changed in services]

    assert loses_all() == [True]
    assert loses_all(OLDER[0]) == [False]
    assert loses_all(*OLDER) == []
