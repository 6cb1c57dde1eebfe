"""What kubelet runs from its folder of manifests, and what is wrong there. Pure.

kubelet runs every regular file whose name does not begin with a dot, whatever its suffix: `etcd.yaml.bak` too. It
follows links, and skips folders and what is not a pod. Source: Kubernetes 1.34, pkg/kubelet/config/file.go.
"""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice

from orchestrator.core.hosts.static_pods import Part, StaticPod
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import printable
from orchestrator.distros.etcd_choice import choose_etcd
from orchestrator.distros.host_files import READ
from orchestrator.distros.pod import Container, ManifestError, Pod, parse_pod
from orchestrator.distros.settings import client_ports, data_directory

FACTS = {"lib/kubelet_facts.sh": "kubelet_pod_path", "lib/pod_facts.sh": "pod_config_* static_pod_* unread_pods"}
_FILES_MAX, _CHARACTERS_MAX = 100, 100_000
"""What that script prints at most. A host may not keep to it."""
_FLAGS_MAX = 500
"""kube-apiserver knows about 200."""


def manifests(facts: Mapping[str, str]) -> dict[str, str]:
    """The text of each manifest by its path."""
    texts = (text.partition("\n") for name, text in facts.items() if name.startswith("static_pod_"))
    return {path: text for path, _, text in islice(texts, _FILES_MAX) if len(text) <= _CHARACTERS_MAX}


def configurations(facts: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each file that may be the configuration of an etcd pod, by its path."""
    texts = (text.partition("\n") for name, text in facts.items() if name.startswith("pod_config_"))
    return {path: text for path, _, text in islice(texts, _FILES_MAX) if len(text) <= _CHARACTERS_MAX}


def read_pods(host: Host, facts: Mapping[str, str]) -> tuple[tuple[StaticPod, ...], tuple[Finding, ...]]:
    """The static pods of a host, and what is wrong with them. A file that an open run has moved away counts if no
    file in kubelet's folder runs the same part."""
    unread = facts.get("unread_pods", "").splitlines()[:_FILES_MAX]
    pods, findings = [], [_too_many(host, path) for path in unread]
    for path, text in manifests(facts).items():
        try:
            pods.append(_static_pod(path, parse_pod(text, path), configurations(facts)))
        except ManifestError as error:
            findings.append(_ignored(host, str(error)))
    pods, about_etcd = choose_etcd(host, pods)
    findings += about_etcd
    kubelet_path = facts.get("kubelet_pod_path")
    if kubelet_path is not None and (kubelet_path.strip() or any(pod.part for pod in pods)):
        findings.append(_other_directory(host, kubelet_path.strip()))
    here = [pod for pod in pods if posixpath.dirname(pod.path) == host.paths.manifests.rstrip("/")]
    parts = {pod.part for pod in here}
    away = {pod.file: pod for pod in pods if pod not in here and pod.part and pod.part not in parts}
    found = (*here, *away.values())
    return found, (*findings, *_twice(host, found), *_in_the_way(host, found))


def _static_pod(path: str, pod: Pod, files: Mapping[str, str]) -> StaticPod:
    """Raises ManifestError."""
    own = [container for container in pod.containers if container.part] or list(pod.containers)
    if own and len(own[0].flags) > _FLAGS_MAX:
        raise ManifestError(f"{path} has more than {_FLAGS_MAX} flags")
    settings: dict[str, str] = {}
    if pod.part is Part.ETCD:
        with suppress(ManifestError):  # `read_member` reports it
            settings = own[0].effective_settings(files, path)
    return StaticPod(
        client_ports=client_ports(settings),
        data=own[0].on_host(data_directory(settings, own[0].working_directory)) if settings else "",
        path=path,
        part=pod.part,
        name=pod.name,
        namespace=pod.namespace,
        images=tuple(container.image for container in pod.containers),
        flags=tuple((name, own[0].on_host(value)) for name, value in own[0].flags) if own else (),
        files=tuple(dict.fromkeys((*pod.required, *(_read_files(own[0]) if own else ())))),
        ports=frozenset(port for container in pod.containers for port in container.ports),
    )


def _read_files(container: Container) -> Iterator[str]:
    """The host's paths of the files that its flags name, if a volume has them. etcd's have checks of their own."""
    for name, value in container.flags if container.part is not Part.ETCD else ():
        if value.startswith("/") and name.endswith(READ) and (found := container.mounted(value)):
            yield found


def _twice(host: Host, pods: Sequence[StaticPod]) -> Iterator[Finding]:
    """Two files for one part: kubelet runs both, so a copy of etcd's manifest starts a second etcd on the same data."""
    for part in Part:
        same = sorted((pod for pod in pods if pod.part is part), key=lambda pod: (not _is_usual(pod), pod.path))
        for copy in same[1:]:
            yield block(
                "static-pod-twice",
                host.name,
                f"kubelet runs two pods of {part}: {same[0].path} and {copy.path}",
                f"keep the right one; for example: mv -n {shlex.quote(copy.path)} {_away(host)}",
                can_override=True,
            )


def _is_usual(pod: StaticPod) -> bool:
    """Whether the file has the name that kubeadm or Kublr gives it."""
    return pod.part is not None and pod.file in (f"{pod.part}.yaml", f"{pod.part}.manifest")


def _away(host: Host) -> str:
    return shlex.quote(posixpath.dirname(host.paths.manifests.rstrip("/")) + "/")


def _in_the_way(host: Host, pods: Sequence[StaticPod]) -> Iterator[Finding]:
    """Pods that use the control plane's ports and are not part of it: the run would wait until these ports close."""
    taken = {2379, 2380, 10257, 10259}.union(*(pod.ports for pod in pods if pod.part))
    for pod in pods:
        if pod.part is None and (shared := sorted(pod.ports & taken)):
            ports = ", ".join(map(str, shared))
            yield block(
                "static-pod-port",
                host.name,
                f"{pod.path} runs {pod.namespace}/{pod.name} on port {ports}, which the control plane uses too",
                f"the run does not stop it; for the time of the restore: mv -n {shlex.quote(pod.path)} {_away(host)}",
                can_override=True,
            )


def _other_directory(host: Host, path: str) -> Finding:
    if not path:
        what = f"kubelet has no staticPodPath, so it does not run the files in {host.paths.manifests}"
        return block("static-pod-path", host.name, what, "set it in kubelet's configuration, or move the files away")
    what = f"kubelet runs the static pods in {printable(path)}, not those in {host.paths.manifests}"
    return block("static-pod-path", host.name, what, f"set `paths.manifests: {printable(path)}` in the inventory")


def _too_many(host: Host, path: str) -> Finding:
    return block(
        "static-pod-unread",
        host.name,
        f"{path} was not read: it is larger than 100 kB, or the folder has more than 100 files",
        f"kubelet may run it; move it away: mv -n {shlex.quote(path)} {_away(host)}",
    )


def _ignored(host: Host, error: str) -> Finding:
    return warn(
        "static-pod-ignored",
        host.name,
        f"{error}: kubelet does not run it",
        f"correct the file if it belongs to the control plane, or move it out of {host.paths.manifests}",
    )
