"""A second etcd, for Events, keeps the API servers from working."""

from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.evidence.queries import needs_evidence
from orchestrator.core.diagnosis.evidence.traces import Traces
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from tests.support.builders import PODS, altered, masters
from tests.support.observations import host_health, observations

LOCAL, REMOTE = "/events#https://127.0.0.1:2389", "/events#https://10.9.0.1:2379;https://10.9.0.2:2379"
POD = StaticPod("/etc/kubernetes/manifests/second.yaml", client_ports=frozenset({2389}))
NOT_READY = "[-]etcd-override-0 failed: reason withheld"
EXITS = "F0109 10:00:00.000000 1 instance.go:232] Error creating leases: error creating storage factory: deadline"
REFUSED = "".join(f'W0109 10:00:00.000000 1 logging.go:55] failed to connect to "10.9.0.{n}:2379"\n' for n in (1, 2))


def observe(override=LOCAL, response=NOT_READY, log="", pods=(POD,), listens=(2379, 6443), units=""):
    facts = {}
    for name, known in masters(quorum=True).items():
        api = replace(known.api, etcd_servers=("https://127.0.0.1:2379",), etcd_overrides=(override,))
        facts[name] = altered(known, api=api, pods=(*PODS, *pods), listens=frozenset(listens))
    symptoms = read_symptoms({"component_log": log, "etcd_units": units})
    return observations(
        facts,
        host_health=host_health(facts, is_api_ready=False, api_response=response),
        symptoms={(name, ControlPlaneComponent.API_SERVER): symptoms for name in facts},
    )


@pytest.mark.parametrize(
    ("situation", "place"),
    [
        ({}, POD.path),
        ({"listens": (2379, 2389)}, POD.path),
        ({"response": "[-]informer-sync failed: reason withheld"}, POD.path),
        ({"response": "", "log": EXITS}, POD.path),
        ({"pods": (), "units": "/etc/etcd.service\n/etc/etcd-events.service"}, "the unit etcd-events.service"),
        ({"pods": ()}, "whose pod or unit was not found"),
        ({"pods": (), "override": REMOTE, "response": "", "log": REFUSED + EXITS}, "on 10.9.0.1, 10.9.0.2"),
    ],
)
def test_flag_endpoint_and_place_are_named_without_unrelated_changes(situation, place):
    observed = observe(**situation)
    diagnosis = diagnose(observed)

    for text in ("--etcd-servers-overrides", situation.get("override", LOCAL), place, "needs no restore"):
        assert text in diagnosis.text
    assert diagnosis.next_step
    assert not needs_evidence(Traces(observed, diagnosis.state), diagnosis.verdict)


@pytest.mark.parametrize(
    "situation",
    [
        {"response": "[-]informer-sync failed: reason withheld", "listens": (2379, 2389)},
        {"response": f"[-]etcd failed: reason withheld {NOT_READY}"},
        {"response": "", "log": "Error: unknown flag: --bad"},
        {"response": "", "log": REFUSED.splitlines()[0], "override": REMOTE},
    ],
)
def test_second_etcd_is_not_blamed_for_another_fault(situation):
    assert "second etcd" not in diagnose(observe(**situation)).text
