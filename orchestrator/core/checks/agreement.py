"""Check that the masters of a cluster have the same settings."""

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, on_hosts, warn
from orchestrator.core.model.settings import Aspect, Difference
from orchestrator.core.settings.peers import compare_peers, describe_between
from orchestrator.core.settings.value import API_SERVER, MasterSettings, host_settings
from orchestrator.core.text import MAX_NAMED, and_more, join_names


def check_agreement(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report how each host differs from the most typical host of its role."""
    examined = [host for host in inventory.hosts_to_stop if host.name in facts_by_host]
    for role in (Role.MASTER, Role.API):
        settings = {host.name: host_settings(facts_by_host[host.name]) for host in examined if host.role is role}
        if settings:
            yield from _check_peers(settings)


def _check_peers(settings: Mapping[str, MasterSettings]) -> Iterator[Finding]:
    def typicality(host: str) -> tuple[int, int]:
        """Count the components first, because an empty machine has no settings that could differ."""
        equals = sum(not _differences(settings[host], other) for other in settings.values())
        return len(settings[host].components), equals

    typical = max(settings, key=typicality)
    hosts_by_differences: dict[tuple[Difference, ...], list[str]] = {}
    for host, own in settings.items():
        if differences := _differences(own, settings[typical]):
            hosts_by_differences.setdefault(differences, []).append(host)
    for differences, hosts in hosts_by_differences.items():
        what = describe_between(differences[:MAX_NAMED], join_names(hosts), typical)
        if omitted := differences[MAX_NAMED:]:
            what += f"; {and_more(len(omitted))}"
        yield on_hosts(warn(Check.SETTINGS_DIFFER, "", what, "make them equal, unless that is intended"), hosts)


def _differences(first: MasterSettings, second: MasterSettings) -> tuple[Difference, ...]:
    """List a file once, although several flags may name it."""
    distinct: dict[object, Difference] = {}
    for difference in compare_peers(first, second).differences:
        is_file = difference.aspect is Aspect.FILE
        distinct.setdefault((difference.first, difference.second) if is_file else difference, difference)
    return tuple(distinct.values())


def check_configured_version(configured: str, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Warn of API servers that do not have the version in `kubeadm-config`, which a new master would get."""
    versions = {host: host_settings(facts).component(API_SERVER).version for host, facts in facts_by_host.items()}
    others = {host: version for host, version in versions.items() if version not in ("", configured)}
    if configured and others:
        what = f"{API_SERVER} is {join_names(sorted(set(others.values())))}, but {configured} in kubeadm-config"
        remedy = "finish the upgrade, or correct kubernetesVersion in that ConfigMap"
        yield on_hosts(warn(Check.SETTINGS_DIFFER, "", what, remedy), list(others))
