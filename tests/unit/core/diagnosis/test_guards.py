"""The conditions that keep `check` from advising a step that loses data."""

from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.misplaced import find_misplacements
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.verdict import Remedy, decide
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import warn
from tests.support.builders import DATA, altered, etcd_of, inventory, masters
from tests.support.observations import NOW_S, observations
from tests.unit.core.diagnosis.model import World
from tests.unit.core.diagnosis.observed import observe
from tests.unit.core.diagnosis.outages import decision

SERVING = masters(1, quorum=True)["master-1"]
STOPPED = masters(1)["master-1"]
WITH_COPY = EarlierData(copies=(DataCopy("/old/member", NOW_S - 100, True),))


def commands(master, cluster=None, **changes):
    found = find_misplacements(observations({"master-1": master}, cluster, **changes))
    return "\n".join(command for misplacement in found for command in misplacement.cause.commands)


@pytest.mark.parametrize(
    ("component", "stops"), [(ControlPlaneComponent.ETCD, True), (ControlPlaneComponent.SCHEDULER, False)]
)
def test_serving_master_stops_kubelet_only_for_the_manifest_of_etcd(component, stops):
    advised = commands(altered(SERVING, moved_pods=(StaticPod("/root/pod.yaml", component),)))
    assert "mv -n /root/pod.yaml" in advised
    assert ("systemctl stop" in advised) is stops


def test_data_is_not_moved_to_a_path_from_the_inventory():
    host = inventory().masters[0].model_copy(update={"paths": Paths(data=DATA)})
    cluster = inventory().model_copy(update={"hosts": (host,)})
    assert not commands(altered(SERVING, open_member="/old/member"), cluster)


def test_unused_data_is_set_aside_before_the_current_data_returns():
    advised = commands(altered(SERVING, open_member="/old/member"))
    assert advised.index(f"mv -T {DATA}/member {DATA}/member.unused-") < advised.index("mv -T /old/member")


def test_directory_is_not_created_in_place_of_an_unmounted_disk():
    master = altered(STOPPED, data_disk=None, parent_disk=STOPPED.volume.data_disk)
    assert "install -d" in commands(master, earlier={"master-1": WITH_COPY})
    assert not commands(master, earlier={"master-1": replace(WITH_COPY, unmounted="/mnt/master-pd")})


@pytest.mark.parametrize(
    "change",
    [{"config": replace(etcd_of(SERVING), wrong_mount=("/a", "/b"))}, {"members_on_disk": ()}],
    ids=["in its container", "in deleted files"],
)
def test_data_that_a_restart_would_lose_is_backed_up_first(change):
    state = decision({"master-1": altered(SERVING, **change)}).state
    assert decide(state).step is Remedy.BACK_UP
    assert decide(replace(state, has_fresh_backup=True)).step is not Remedy.BACK_UP


@pytest.mark.parametrize("kind", ["well", "stopped"])
def test_master_that_a_cancelled_join_still_holds_is_joined_again(kind):
    found = observe(World(("well", "well", kind), frozenset()))
    held = {**found.facts, "master-3": altered(found.facts["master-3"], hold="20261122t040000z-aaaa")}
    assert diagnose(replace(found, facts=held)).next_step.command == "join"


def test_certificate_for_an_old_address_is_renewed_before_a_join():
    finding = warn(Check.CERTIFICATE_NAMES, "master-3", "it is valid for another address", "")
    diagnosis = diagnose(observe(World(("well", "well", "damaged"), frozenset())), [finding])
    assert diagnosis.verdict.cause.summary == finding.what
