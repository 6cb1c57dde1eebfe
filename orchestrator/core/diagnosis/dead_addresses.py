"""Find the addresses of former API servers that the Service `kubernetes` still lists."""

from collections.abc import Iterator

from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, Defect, Weight
from orchestrator.core.hosts.etcdctl import etcdctl_advice, etcdctl_command, has_etcdctl, how_to_get_etcdctl
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked, warn
from orchestrator.core.text import join_names


def find_dead_addresses(observations: Observations) -> Iterator[Defect]:
    """Yield the defect, if there is one. Its repair is harmless: an API server that runs writes its key again."""
    own = {*facts.machine.own_addresses for facts in observations.api_servers}
    for host, lasting in _lasting_by_host(observations).items():
        if not lasting:
            continue
        dead = [address for address in lasting if address not in own]
        if not dead:
            continue
        directory = f"{observations.etcd_prefix}/masterleases"
        what = (
            f"the Service `kubernetes` lists {join_names(dead)}, which no API server renews: its key in "
            f"etcd's {directory} never expires, so some connections from pods to the API fail"
        )
        facts = observations.facts[host]
        remedy = "delete the key, and the Service will be updated within 10 s"
        if not has_etcdctl(facts):
            remedy = f"{how_to_get_etcdctl(facts)}; then {remedy}"
        commands = tuple(etcdctl_command(facts, "del", f"{directory}/{address}") for address in dead)
        finding = warn(Check.MASTER_LEASE, host, what, f"{remedy}: as root, `{' && '.join(commands)}`")
        cause = Cause(what, remedy, commands)
        yield Defect(finding, (host,), cause, Weight.HARMFUL, breaks_etcd=False, breaks_kubernetes=False)


def check_master_leases(observations: Observations) -> Iterator[Finding]:
    for defect in find_dead_addresses(observations):
        yield defect.finding
    for host, lasting in _lasting_by_host(observations).items():
        if lasting is None:
            what = "whether the Service `kubernetes` lists a former master: etcd did not return the keys"
            directory = f"{observations.etcd_prefix}/masterleases/"
            advice = etcdctl_advice([observations.facts[host]], "get", "--prefix", "--keys-only", directory)
            yield unchecked(Check.MASTER_LEASE, "", what, f"to see the addresses, {advice}")


def _lasting_by_host(observations: Observations) -> dict[str, tuple[str, ...] | None]:
    if not any(map(_uses_leases, observations.api_servers)):
        return {}
    return {
        host: host_health.master_leases.lasting
        for host, host_health in observations.host_health.items()
        if host_health.master_leases
    }


def _uses_leases(facts: HostFacts) -> bool:
    flags = dict(facts.api.flags) | facts.pod_flags(ControlPlaneComponent.API_SERVER)
    return flags.get("endpoint-reconciler-type", "lease") == "lease"
