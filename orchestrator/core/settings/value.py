"""A master's settings as one value, whether they come from a host, a snapshot or a manifest that is yet to run.

The value may hold secrets, because flags can. Only the results of `compare` are safe to show or store.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent, StaticPod
from orchestrator.etcd.versions import image_version

API_SERVER: str = ControlPlaneComponent.API_SERVER.value
ETCD: str = ControlPlaneComponent.ETCD.value
KUBELET = "kubelet"
MISSING = "missing"
COMPONENTS = (API_SERVER, *(controller.value for controller in CONTROLLERS), ETCD, KUBELET)


@dataclass(frozen=True, slots=True)
class ComponentSettings:
    """What a source shows of one component. What it does not show is empty, or None for the flags.

    Attributes:
        version: Three numbers, such as `1.34.3`.
        flags: Paths in the values are paths on the host. etcd's include its variables and its configuration file.
    """

    image: str = ""
    version: str = ""
    flags: FlagPairs | None = field(default=None, repr=False)

    def values(self, flag: str) -> tuple[str, ...]:
        """Return the value of each occurrence of a flag."""
        return tuple(value for name, value in self.flags or () if name == flag)


@dataclass(frozen=True, slots=True)
class MasterSettings:
    """The settings of one master.

    Attributes:
        components: By their names in ``COMPONENTS``.
        hashes: The sha256 of each file that a flag refers to, or ``MISSING``, by path. A snapshot has none.
        own_names: The master's host names and addresses, which are expected to differ from another master's.
    """

    components: Mapping[str, ComponentSettings] = field(default_factory=dict)
    hashes: Mapping[str, str] = field(default_factory=dict, repr=False)
    own_names: frozenset[str] = frozenset()

    def component(self, name: str) -> ComponentSettings:
        return self.components.get(name, ComponentSettings())


def pod_settings(pods: Iterable[StaticPod]) -> dict[str, ComponentSettings]:
    """Return the settings of the control plane's components among these pods."""
    components = {}
    for pod in pods:
        if pod.component:
            flags = pod.etcd_settings if pod.component is ControlPlaneComponent.ETCD else pod.flags
            components[pod.component.value] = ComponentSettings(pod.image, image_version(pod.image), flags)
    return components


def host_settings(facts: HostFacts) -> MasterSettings:
    """Return the settings with which a host's components start the next time. Those that run may be older."""
    components = pod_settings(facts.pods)
    if API_SERVER not in components and facts.api.flags:
        components[API_SERVER] = ComponentSettings(version=facts.api.version, flags=facts.api.flags)
    if config := facts.member.config:
        etcd = components.get(ETCD, ComponentSettings(config.image, flags=config.settings))
        components[ETCD] = replace(etcd, version=facts.member.starting_version)
    if facts.kubelet.version or facts.kubelet.flags:
        components[KUBELET] = ComponentSettings(version=facts.kubelet.version, flags=facts.kubelet.flags)
    names = {facts.host, facts.machine.hostname, facts.kubelet.certified_name, *facts.machine.own_addresses}
    return MasterSettings(components, facts.needs.hashes, frozenset(names - {""}))
