"""What a missing policy means."""

from itertools import product

import pytest

from orchestrator.adapters.config.drafts import load_draft
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.declared import Policies, Restart, Volumes
from orchestrator.core.inventory.draft import Draft, DraftHost
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.inventory.values import Login
from orchestrator.core.plans.worker_policy import with_defaults_of, with_worker_defaults
from orchestrator.core.plans.workers import with_rollback_restart
from orchestrator.distros import DISTROS, KUBEADM
from tests.support import builders


def written(policies="{}", *, workers=60, distribution="kubeadm", runtime="containerd"):
    hosts = ", ".join(f"w{number}" for number in range(workers))
    text = (
        f"{{format: 1, cluster: c, distribution: {distribution}, masters: [m], workers: [{hosts}], "
        f"policies: {policies}, defaults: {{units: {{runtime: {runtime}}}}}}}"
    )
    return parse_inventory(read_yaml(text), "i.yml", DISTROS)


def planned(inventory, *, lowers_revision=False):
    reachable = [host.name for host in inventory.hosts]
    return with_worker_defaults(inventory, DISTROS[inventory.distribution], reachable, lowers_revision=lowers_revision)


def restarts(inventory):
    policy = inventory.policies.workers
    return policy.restart, policy.batch, policy.max_failures


@pytest.mark.parametrize(("distribution", "workers"), list(product(DISTROS, (0, 19, 20, 50))))
def test_missing_policies_mean_what_init_writes(distribution, workers):
    hosts = tuple(DraftHost(f"w{number}", f"w{number}") for number in range(workers))
    draft = Draft("c", distribution, Login("", "", None), "", (DraftHost("m", "m"),), workers=hosts)
    bare = written(workers=workers, distribution=distribution)
    assert planned(bare).policies.model_dump() == load_draft(draft, "init").policies.model_dump()


@pytest.mark.parametrize(
    ("policy", "lowers_revision", "expected"),
    [
        ("{}", False, ("if-needed", "10%", 1)),
        ("{}", True, ("pods", 1, 0)),
        ("{batch: 3}", True, ("pods", 3, 0)),
        ("{restart: services}", True, ("services", "10%", 1)),
        ("{restart: pods}", False, ("pods", 1, 0)),
        ("{restart: reboot, max_failures: 2}", False, ("reboot", 1, 2)),
    ],
)
def test_defaults_fill_only_the_missing_keys(policy, lowers_revision, expected):
    assert restarts(planned(written(f"{{workers: {policy}}}"), lowers_revision=lowers_revision)) == expected


def test_whatever_stops_pods_stays_at_one_worker():
    assert restarts(with_rollback_restart(planned(written()))) == ("pods", 1, 0)
    assert restarts(planned(written().with_restart(Restart.REBOOT))) == ("reboot", 1, 0)
    assert restarts(planned(written(distribution="kublr", runtime="docker"))) == ("services", 1, 0)
    services = written("{workers: {restart: services}}", distribution="kublr")
    assert restarts(planned(services, lowers_revision=True)) == ("services", 1, 0)


@pytest.mark.parametrize(
    ("policies", "stops"),
    [
        ("{volumes: pause}", True),
        ("{volumes: {hook: [/put], 'on': laptop}, pods: {park: true}}", True),
        ("{volumes: pause, pods: {stop_for_volumes: false}}", False),
        ("{volumes: none}", False),
    ],
)
def test_pods_stop_while_volumes_are_restored(policies, stops):
    assert written(policies, workers=1).policies.pods.stop_for_volumes is stops


def test_stored_policies_get_no_new_default():
    assert not Policies.model_validate({"volumes": "pause"}).pods.stop_for_volumes
    assert Policies.model_validate({"volumes": None}).volumes is Volumes.NONE


def test_only_an_earlier_release_s_run_keeps_the_old_defaults():
    rebooting = builders.plan()
    current = written("{volumes: pause}")
    earlier = with_defaults_of(rebooting.model_copy(update={"tool_version": "0.12.0"}), current, KUBEADM)
    assert restarts(earlier) == ("reboot", 1, 0)
    assert not earlier.policies.pods.stop_for_volumes

    edited = with_defaults_of(rebooting.model_copy(update={"tool_version": "0.13.0"}), current, KUBEADM)
    assert restarts(edited) == ("pods", 1, 0)  # the operator has deleted `restart: reboot`, and the plan has no bump
