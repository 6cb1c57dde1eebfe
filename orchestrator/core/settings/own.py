"""What is expected to differ between the masters of a cluster: their names, addresses and own certificates.

Source: the command line references of Kubernetes and etcd, and kubeadm's app/phases/{controlplane,etcd,kubelet}.
"""

import re
from collections.abc import Iterator

from orchestrator.core.hosts.flags import names_input_file
from orchestrator.core.settings.value import API_SERVER, ETCD, KUBELET, MasterSettings

_OWN_FLAGS = {
    # etcd reads its `initial-cluster` flags only when it has no data. They list the members from when it joined.
    ETCD: ("name", "initial-cluster", "initial-cluster-state", "initial-cluster-token"),
    # kubelet reads labels and taints only when it creates its Node. Its root cgroup must exist on the machine.
    KUBELET: ("hostname-override", "node-ip", "provider-id", "node-labels", "register-with-taints", "cgroup-root"),
}
_OWN_FILE_FLAG = re.compile(
    r"(peer-|tls-|proxy-)?(client-|private-)?(cert|key)-file|etcd-(cert|key)file|kubelet-client-.*|tls-sni-cert-key"
    r"|.*kubeconfig|config-file"
)
_NAMING_FLAGS = ((API_SERVER, "advertise-address"), (ETCD, "name"), (KUBELET, "hostname-override"))
_ADDRESS_FLAGS = (
    (API_SERVER, "bind-address"),
    (ETCD, "listen-client-urls"),
    (ETCD, "listen-peer-urls"),
    (ETCD, "advertise-client-urls"),
    (ETCD, "initial-advertise-peer-urls"),
    (KUBELET, "node-ip"),
)
_SHARED_NAMES = frozenset(("", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::"))  # noqa: S104 - only compared with
_URL_HOST = re.compile(r"//(?:\[([^\]]*)\]|([^:/,]*))")
_PLACEHOLDER = "\0"


def is_own_flag(component: str, flag: str) -> bool:
    """Return whether a master may have any value for this flag, or none."""
    return flag in _OWN_FLAGS.get(component, ())


def is_literal_flag(flag: str) -> bool:
    """Return whether the value must be the same text on all masters, even if it is a host name. Tokens embed it."""
    return flag in ("service-account-issuer", "api-audiences", "oidc-issuer-url")


def names_own_file(component: str, flag: str) -> bool:
    """Return whether each master has its own content in the flag's file, as it has in a serving certificate."""
    return component == KUBELET or _OWN_FILE_FLAG.fullmatch(flag) is not None


def own_files(settings: MasterSettings) -> set[str]:
    """Return the paths of a master's own certificates, keys and kubeconfigs."""
    flags = [pair for component in settings.components.values() for pair in component.flags or ()]
    return {value for flag, value in flags if names_input_file(flag, value) and _OWN_FILE_FLAG.fullmatch(flag)}


def identifying_flags(settings: MasterSettings) -> Iterator[tuple[str, str, str]]:
    """Yield the component, name and value of each flag that must not refer to another master."""
    for component, flag in (*_NAMING_FLAGS, *_ADDRESS_FLAGS):
        for value in settings.component(component).values(flag):
            yield component, flag, value


def own_names(settings: MasterSettings) -> list[str]:
    """Return a master's names and addresses, the longest first. They include those that it advertises behind NAT."""
    names = set(settings.own_names)
    for component, flag in _NAMING_FLAGS:
        names.update(settings.component(component).values(flag))
    for urls in settings.component(ETCD).values("initial-advertise-peer-urls"):
        names.update(bracketed or plain for bracketed, plain in _URL_HOST.findall(urls))
    return sorted(names - _SHARED_NAMES, key=lambda name: (-len(name), name))


def replace_name(text: str, name: str, replacement: str) -> str:
    """Replace a host's name or address, but not the `10.0.0.1` in `10.0.0.12`."""
    if name not in text:
        return text
    return re.sub(rf"(?<![0-9A-Za-z]){re.escape(name)}(?![0-9A-Za-z])", lambda _: replacement, text)


def without_names(text: str, names: list[str]) -> str:
    """Return a flag's value with one placeholder for any of these names."""
    for name in names:
        text = replace_name(text, name, _PLACEHOLDER)
    return text
