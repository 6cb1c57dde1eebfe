"""Compare the settings of a joining master with those of its peers."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.model.settings import Difference
from orchestrator.core.settings.compare import Comparison, compare
from orchestrator.core.settings.describe import describe_difference, describe_uncompared
from orchestrator.core.settings.value import KUBELET, MasterSettings, host_settings

INSTALLER_FLAGS = frozenset(
    (
        *("config", "kubeconfig", "bootstrap-kubeconfig"),
        *("container-runtime", "container-runtime-endpoint", "network-plugin", "pod-infra-container-image"),
    )
)
"""The flags that kubelet gets from its unit and from kubeadm (app/phases/kubelet/flags.go).

They depend on the machine's runtime and on the version of kubeadm that joined it, so old and new masters differ.
"""


def compare_peers(first: MasterSettings, second: MasterSettings) -> Comparison:
    return compare(_without_installer_flags(first), _without_installer_flags(second))


def _without_installer_flags(settings: MasterSettings) -> MasterSettings:
    kubelet = settings.component(KUBELET)
    if kubelet.flags is None:
        return settings
    # A flag appears twice if it was carried over to a machine that has it in /etc/default/kubelet.
    flags = tuple((name, value) for name, value in dict.fromkeys(kubelet.flags) if name not in INSTALLER_FLAGS)
    return replace(settings, components={**settings.components, KUBELET: replace(kubelet, flags=flags)})


def describe_between(differences: Iterable[Difference], first_host: str, second_host: str) -> str:
    return "; ".join(describe_difference(one, f"on {first_host}", f"on {second_host}") for one in differences)


def evaluate_new_master(new_master: NewMasterSettings, facts_by_host: Mapping[str, HostFacts]) -> tuple[bool, str]:
    """Return whether a joined machine has the planned settings, and words that complete "its settings are"."""
    hosts = (new_master.sponsor, new_master.host)
    unreachable = [host for host in hosts if host not in facts_by_host]
    if unreachable:
        return False, f"not compared: {unreachable[0]} does not respond"
    comparison = compare_peers(*(host_settings(facts_by_host[host]) for host in hosts))
    accepted = {(one.component, one.aspect, one.flag) for one in new_master.accepted}
    if unplanned := [one for one in comparison.differences if (one.component, one.aspect, one.flag) not in accepted]:
        return False, f"not equal: {describe_between(unplanned, *hosts)}"
    verdict = f"equal to those of {new_master.sponsor}"
    if comparison.differences:
        verdict += f", except that {describe_between(comparison.differences, *hosts)}"
    if comparison.uncompared:
        verdict += f"; not compared: {describe_uncompared(comparison.uncompared)}"
    return True, verdict
