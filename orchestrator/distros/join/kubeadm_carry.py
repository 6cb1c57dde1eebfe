"""Turn a master's settings into those of a machine that kubeadm is about to join.

kubeadm builds from its ConfigMap alone, but applies patches before it writes a manifest (app/util/patches). Each patch
here replaces a pod's whole `spec`, so flags come with their volumes and variables, and nothing starts without them.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.flags import FlagPairs
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import is_address
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.settings.own import is_own_flag, replace_name
from orchestrator.core.settings.peers import INSTALLER_FLAGS
from orchestrator.core.settings.value import KUBELET
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.static_pods import read_static_pod

_CLUSTER_FLAG = re.compile(r"--(service-account-|api-audiences|oidc-|etcd-servers=.*,)")
"""The flags that mean the same only with the same value, even if it names the sponsor."""
_OWN_URL_FLAG = re.compile(r"--([a-z-]+-urls|etcd-servers)=")


@dataclass(frozen=True, slots=True)
class CarriedSettings:
    """The new master's settings, which may hold secrets.

    Attributes:
        files: kubeadm's configuration and patches, for `stage/kubeadm.sh`. Each line is a file's name and its JSON.
    """

    pods: tuple[StaticPod, ...] = field(repr=False)
    kubelet_flags: FlagPairs = field(repr=False)
    files: bytes = field(repr=False)


def carry_settings(new_master: NewMasterSettings, peers: Mapping[str, HostFacts]) -> CarriedSettings:
    """``peers`` are the other masters. Equal arguments give equal files, on which a resumed run relies."""
    sponsor = peers[new_master.sponsor]
    others = (facts for facts in peers.values() if facts is not sponsor)
    shared = frozenset(text for facts in others for text in setting_texts(facts.pods, facts.kubelet.flags or ()))
    renamer = Renamer(new_master.renames, shared)

    configuration = json.loads(new_master.configuration)
    flags = tuple(_kubelet_flags(sponsor, renamer))
    arguments: object = [{"name": name, "value": value} for name, value in flags]
    if configuration["apiVersion"].endswith("v1beta3"):  # it has a mapping, so a flag cannot repeat
        arguments = dict(flags)
        flags = tuple(dict(flags).items())
    configuration["nodeRegistration"]["kubeletExtraArgs"] = arguments

    files = {"kubeadm.json": configuration}
    pods = []
    for pod in sponsor.pods:
        if pod.component:
            is_etcd = pod.component is ControlPlaneComponent.ETCD
            document = carry_pod(pod, renamer, new_master.etcd_flags if is_etcd else {})
            pods.append(read_static_pod(f"/etc/kubernetes/manifests/{pod.component}.yaml", _to_json(document)))
            patch = {"op": "replace", "path": "/spec", "value": document["spec"]}
            files[f"patches/{pod.component}+json.json"] = [patch]
    lines = (f"{name} {_to_json(content)}\n" for name, content in files.items())
    return CarriedSettings(tuple(pods), flags, "".join(lines).encode())


@dataclass(frozen=True, slots=True)
class Renamer:
    """Substitutes the new machine for the sponsor. ``shared`` has every text in the other masters' settings."""

    renames: Mapping[str, str]
    shared: frozenset[str]

    def rename(self, text: str) -> str:
        if text in self.shared or _CLUSTER_FLAG.match(text):
            return text
        names = sorted(self.renames, key=lambda name: (-len(name), name))
        if not self.shared and not _OWN_URL_FLAG.match(text):
            # With no other master to compare, a word in a path may be the host's name by chance, as `etcd` is.
            names = list(filter(is_address, names))
        # Two passes, because a new name may contain an old one.
        for number, name in enumerate(names):
            text = replace_name(text, name, f"\0{number}\0")
        for number, name in enumerate(names):
            text = text.replace(f"\0{number}\0", self.renames[name])
        return text

    def rename_all(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {str(key): self.rename_all(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.rename_all(item) for item in value]
        return self.rename(value) if isinstance(value, str) else value


def is_personal_flag(name: str) -> bool:
    """Return whether a flag of kubelet cannot be translated for another machine."""
    return is_own_flag(KUBELET, name) and name != "node-ip"


def _kubelet_flags(sponsor: HostFacts, renamer: Renamer) -> Iterator[tuple[str, str]]:
    for name, value in dict.fromkeys(sponsor.kubelet.flags or ()):
        # kubeadm writes the flags into a variable without quoting them. A check reports the flag that is left out.
        needs_quotes = re.search(r"""[\s"'\\]""", value)
        if not (is_personal_flag(name) or needs_quotes or name in INSTALLER_FLAGS):
            yield name, renamer.rename(f"--{name}={value}").partition("=")[2]


def carry_pod(pod: StaticPod, renamer: Renamer, flags: Mapping[str, str]) -> Any:
    """Return the pod for the new machine, with these flags in place of its own."""
    document = renamer.rename_all(next(read_documents(pod.text)))
    if flags:
        for container in document["spec"]["containers"]:
            if isinstance(container, dict) and container.get("name") == pod.container:
                _set_flags(container, flags)
    return document


def _set_flags(container: dict[str, Any], flags: Mapping[str, str]) -> None:
    keys = [key for key in ("command", "args") if isinstance(container.get(key), list)]
    for key in keys:
        container[key] = list(_without_flags(container[key], flags))
    if keys:
        container[keys[-1]] += [f"--{name}={value}" for name, value in sorted(flags.items())]
    if isinstance(container.get("env"), list):  # etcd exits if a setting is both a flag and a variable
        variables = {f"ETCD_{name.upper().replace('-', '_')}" for name in flags}
        container["env"] = [entry for entry in container["env"] if variables.isdisjoint(_texts(entry))]


def _without_flags(words: Sequence[object], flags: Mapping[str, str]) -> Iterator[str]:
    remaining = map(str, words)
    for word in remaining:
        name, has_value, _ = word.partition("=")
        if not name.startswith("-") or name.lstrip("-") not in flags:
            yield word
        elif not has_value:
            next(remaining, None)


def setting_texts(pods: Sequence[StaticPod], kubelet_flags: FlagPairs) -> Iterator[str]:
    for pod in pods:
        if pod.component:
            yield from _texts(next(read_documents(pod.text)))
    for name, value in kubelet_flags:
        yield f"--{name}={value}"


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        yield from _texts(list(value.values()))
    elif isinstance(value, list):
        for item in value:
            yield from _texts(item)


def _to_json(document: object) -> str:
    return json.dumps(document, default=str, ensure_ascii=False)  # YAML reads an unquoted date as a date, not a string
