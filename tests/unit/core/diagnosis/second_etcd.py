"""Build the observations of API servers that have a second etcd."""

from dataclasses import replace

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
