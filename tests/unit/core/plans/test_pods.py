"""What a plan does about pods, and what it tells the operator."""

from dataclasses import replace

import pytest

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, PodListing
from orchestrator.core.inventory.declared import Paths, PodPolicy, Restart, Volumes, VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.parking import can_park
from orchestrator.core.plans.pod_hints import PodHints
from orchestrator.core.plans.pods import complete_parking, estimate_pod_wait_s, releases_after, with_kubelet_releases
from orchestrator.core.plans.undo.pods import rollback_pod_listing
from orchestrator.core.plans.workers import workers_phase
from orchestrator.core.report.plan.parking import planned_lines, released_lines
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.runs.pod_steps import pod_steps
from orchestrator.core.runs.result import StillParked
from orchestrator.distros import KUBLR
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders

KNOWN = HostPod("11111111-a", "shop", "files", ("c1",), grace_s=90, volumes=("disk",))
NEWER = HostPod("22222222-b", "shop", "db-0", ("c2",), grace_s=60, has_identity=True)
STATELESS = HostPod("33333333-c", "shop", "web", ("c3",), grace_s=300)
POD_LISTING = PodListing({"worker-1": (KNOWN, NEWER, STATELESS)}, {"worker-1": (KNOWN.uid,), "worker-2": (NEWER.uid,)})


def with_policy(pods: PodPolicy) -> Inventory:
    inventory = builders.inventory()
    policies = inventory.policies.model_copy(update={"volumes": Volumes.PAUSE, "pods": pods})
    return inventory.model_copy(update={"policies": policies})


def phase_of(plan: Plan, name: PhaseName) -> Phase:
    phase = plan.phase(name)
    assert phase
    return phase


def test_outage_counts_only_the_pods_that_it_waits_for() -> None:
    assert estimate_pod_wait_s(with_policy(PodPolicy()), POD_LISTING) == 60
    assert estimate_pod_wait_s(with_policy(PodPolicy(grace_limit_s=20)), POD_LISTING) == 20
    assert estimate_pod_wait_s(with_policy(PodPolicy(stop_for_volumes=True)), POD_LISTING) == 90
    assert estimate_pod_wait_s(builders.inventory(restart=Restart.NONE), POD_LISTING) == 0


def test_plan_lists_the_pods_and_the_limit() -> None:
    down = phase_of(builders.plan(with_policy(PodPolicy(grace_limit_s=20)), pods=POD_LISTING), PhaseName.DOWN)
    assert "up to 20s" in down.title
    assert "if shop/db-0 may need longer" in down.note


def test_unreadable_pods_all_count_as_newer() -> None:
    plan = builders.plan(pods=replace(POD_LISTING, known_by_node=None))
    assert "every pod with a stable identity or a volume will terminate" in phase_of(plan, PhaseName.DOWN).note


def test_masters_stop_their_pods_before_docker_kills_them() -> None:
    names = [step.name for step in phase_of(builders.plan(), PhaseName.DOWN).steps if step.host == "master-2"]
    assert names.index(StepName.DOWN_WORKLOADS) < names.index("down.unit.docker")


def test_pause_names_the_pods_that_still_write() -> None:
    def question(pods: PodPolicy) -> str:
        (step,) = phase_of(builders.plan(with_policy(pods), pods=POD_LISTING), PhaseName.VOLUMES).steps
        assert step.act.kind == "pause"
        return step.act.question

    assert "write to volumes: shop/files on worker-1." in question(PodPolicy())
    assert "shop/files" not in question(PodPolicy(stop_for_volumes=True))
    assert "Nothing is known about the pods on" in question(PodPolicy(stop_for_volumes=True))


@pytest.mark.parametrize("volumes", [Volumes.PAUSE, VolumesHook(hook=("/opt/revert",), on="masters")])
def test_the_summary_names_the_pods_that_still_write(volumes) -> None:
    text = str(summary_lines(builders.plan(builders.inventory(volumes=volumes), pods=POD_LISTING)))

    assert "write to volumes: shop/files on worker-1. A run that is planned with" in text
    assert "Nothing is known about the pods on" in text
    assert "its environment" not in text


def test_policy_none_touches_only_the_workers_that_an_earlier_run_may_hold() -> None:
    plan = builders.plan(builders.inventory(restart=Restart.NONE), pods=POD_LISTING)
    assert {step.host for phase in plan.phases for step in phase.all_steps} == set(plan.masters)
    phases = with_kubelet_releases(plan.phases, releases_after(builders.plan(), plan.inventory, stops_pods=True))
    releases = pod_steps(plan.model_copy(update={"phases": phases}), StepName.API_KUBELET)
    assert [step.host for step in releases] == ["worker-1", "worker-2"]


def parked_pod_listing(inventory: Inventory, pod_listing: PodListing = POD_LISTING) -> PodListing:
    parked = ParkedPod(
        name="shop/db-0", uid="old", node="worker-2", rivals=(ReplacementPod(host="worker-1", uid=NEWER.uid),)
    )
    return replace(
        pod_listing, parking=complete_parking(Parking(pods=(parked,)), inventory, builders.masters(), pod_listing)
    )


def test_parking_keeps_the_workers_out_of_the_outage_unless_their_volumes_are_restored() -> None:
    writer = replace(NEWER, volumes=("data",))
    pod_listing = replace(POD_LISTING, by_host={"worker-1": (writer,), "worker-2": ()})
    assert estimate_pod_wait_s(builders.inventory(), parked_pod_listing(builders.inventory(), pod_listing)) == 0
    pausing = with_policy(PodPolicy())
    assert estimate_pod_wait_s(pausing, parked_pod_listing(pausing, pod_listing)) == 60


def test_the_node_of_a_parked_pod_restarts_before_a_worker_that_has_to_wait() -> None:
    inventory = builders.inventory(restart=Restart.SERVICES)
    views = {**builders.masters(), **{worker.name: HostFacts(worker.name) for worker in inventory.workers}}
    phase = workers_phase(inventory, views, KUBLR, builders.RUN, parked_pod_listing(inventory), is_bumped=True)
    assert [step.host for step in phase.steps] == ["worker-2", "worker-1"]


@pytest.mark.parametrize(("has_replaced_pods", "stopping"), [(False, {}), (True, {"worker-1": (KNOWN.uid,)})])
def test_a_rollback_stops_only_the_pods_that_the_old_data_may_lack(has_replaced_pods, stopping) -> None:
    inventory = builders.inventory()
    restore = builders.plan().model_copy(update={"parking": parked_pod_listing(inventory).parking})
    restored = HostPod("44444444-d", "shop", "db-0", ("c4",), has_identity=True)
    current = {**dict.fromkeys(restore.masters, ()), "worker-1": (KNOWN,), "worker-2": (restored,)}
    pod_listing = rollback_pod_listing(
        restore, inventory, builders.masters(), current, has_replaced_pods=has_replaced_pods
    )
    assert pod_listing.parking
    assert pod_listing.parking.stopping == {**stopping, "worker-2": (restored.uid,)}


def test_a_host_is_told_only_of_its_own_volumes_and_sidecars() -> None:
    volumes = [
        Volume(name=name, storage_class="", driver="hostPath", handle=f"/{name}", claim="") for name in ("disk", "b")
    ]
    pod_listing = replace(POD_LISTING, volumes=volumes, sidecars={"shop/db": "proxy,logs", "shop/other": "proxy"})
    inventory = builders.inventory()
    assert PodHints(parked_pod_listing(inventory, pod_listing)).for_stop(inventory.host("worker-1")) == {
        "chosen": NEWER.uid,
        "host_volumes": "disk=/disk",
        "sidecars": "shop/db=proxy,logs",
    }


PARKED = ParkedPod(name="shop/db-0", uid="old", node="worker-2")


def test_a_rollback_to_restored_data_stops_the_pods_that_only_the_hosts_knew() -> None:
    inventory = builders.inventory()
    before = Parking(unbound=(NEWER.uid,), parked_before=(PARKED,))
    parking = complete_parking(before, inventory, builders.masters(), POD_LISTING)
    restore = builders.plan().model_copy(update={"parking": parking})
    pods = {**dict.fromkeys(restore.masters, ()), **POD_LISTING.by_host}
    pod_listing = rollback_pod_listing(restore, inventory, builders.masters(), pods, has_replaced_pods=False)
    assert pod_listing.parking
    assert pod_listing.parking.stopping == {"worker-1": (NEWER.uid,), "worker-2": ()}
    assert pod_listing.parking.pods[0].rivals == (ReplacementPod(host="worker-1"), ReplacementPod(host="worker-2"))


@pytest.mark.parametrize("park", [True, False])
def test_the_inventory_can_turn_parking_off(park: bool) -> None:
    logins = ((Paths().kubeconfig, ""),)
    masters = builders.masters().items()
    views = {name: replace(view, needs=replace(view.needs, logins=logins)) for name, view in masters}
    assert can_park(with_policy(PodPolicy(park=park)), views, bump_by=1000) == park


def test_the_plan_warns_of_unscheduled_pods() -> None:
    plan = builders.plan().model_copy(update={"parking": Parking(pods=(PARKED,), unscheduled=("shop/big",))})
    assert "unscheduled pods (shop/big)" in planned_lines(plan, shows_all=False)[-1][1]


def test_the_result_advises_recreating_only_the_pods_that_were_bound() -> None:
    deleted = ParkedPod(name="shop/db-1", uid="other", node="")
    plan = builders.plan().model_copy(update={"parking": Parking(pods=(PARKED, deleted))})
    assert released_lines(plan, (), IN_RUNBOOK, is_verbose=False)[0][1].startswith("shop/db-0: recreate this pod")
    assert released_lines(plan, [StillParked(PARKED, "it waits")], IN_RUNBOOK, is_verbose=True) == ()


def test_rollback_stops_a_restored_pod_whose_logs_were_left_before_the_restore() -> None:
    inventory = builders.inventory()
    before = PodListing({"worker-1": (replace(KNOWN, containers=()),)}, {})
    parking = complete_parking(Parking(), inventory, builders.masters(), before)
    restore = builders.plan().model_copy(update={"parking": parking})

    pod_listing = rollback_pod_listing(
        restore, inventory, builders.masters(), {"worker-1": (KNOWN,)}, has_replaced_pods=False
    )

    assert pod_listing.parking.stopping["worker-1"] == (KNOWN.uid,)
