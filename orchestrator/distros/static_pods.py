"""Read the static pods in kubelet's manifest directory, and report problems with them.

kubelet runs every regular file whose name does not begin with a dot, whatever its suffix, even `etcd.yaml.bak`. It
follows links, and skips directories and files that are not pods. Source: Kubernetes 1.34, pkg/kubelet/config/file.go.
"""

import hashlib
import json
import posixpath
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice

from orchestrator.core.hosts.flags import MAX_FLAGS, input_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import url_ports
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import printable
from orchestrator.distros.pod import Container, ManifestError, Pod, parse_pod
from orchestrator.distros.settings import client_ports, data_directory, settings_on_host

_MAX_FILES, _MAX_CHARACTERS = 100, 100_000
"""Limits on the number and size of manifests. `lib/facts/pod_facts.sh` applies them too, but a faulty host may not."""


def manifest_texts(facts: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each manifest, by its path."""
    return _by_path(text for name, text in facts.items() if name.startswith("static_pod_"))


def _by_path(reports: Iterable[str]) -> dict[str, str]:
    texts = (report.partition("\n") for report in reports)
    return {path: text for path, _, text in islice(texts, _MAX_FILES) if len(text) <= _MAX_CHARACTERS}


def etcd_config_texts(facts: Mapping[str, str]) -> dict[str, str]:
    """Return the text of each file that may be the configuration of an etcd pod, by its path."""
    texts = (text.partition("\n") for name, text in facts.items() if name.startswith("pod_config_"))
    return {path: text for path, _, text in islice(texts, _MAX_FILES) if len(text) <= _MAX_CHARACTERS}


def with_static_pods(host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
    pods, findings = read_pods(host, facts)
    moved = _moved_pods(host, pods, facts)
    return replace(host_facts, pods=pods, faults=findings, moved_pods=moved, spare_pods=_spare_etcds(pods, facts))


def _spare_etcds(pods: Sequence[StaticPod], facts: Mapping[str, str]) -> tuple[StaticPod, ...]:
    """Return the other manifests of the etcd pod, if the open database shows which one is current.

    If no database is open, the file with the standard name stays, and the diagnosis compares the data before a start.
    """
    etcds = [pod for pod in pods if pod.component is ControlPlaneComponent.ETCD]
    if "open_data" not in facts or len({(pod.name, posixpath.dirname(pod.path)) for pod in etcds}) != 1:
        return ()
    if open_data := facts["open_data"].split():
        current = [pod for pod in etcds if posixpath.normpath(pod.data) in open_data]
    else:
        current = list(filter(_has_standard_name, etcds))
    if len({pod.containers_sha256 for pod in current}) != 1:
        return ()
    return tuple(pod for pod in etcds if pod is not max(current, key=_has_standard_name))


def _moved_pods(host: Host, in_place: Sequence[StaticPod], facts: Mapping[str, str]) -> tuple[StaticPod, ...]:
    """Return one manifest for each missing component, and those of other pods that were moved with them."""
    # A file that is in place but invalid was not moved, and must not be replaced by a copy.
    taken = {posixpath.basename(path).partition(".")[0] for path in manifest_texts(facts)}
    found = []
    for path, text in _by_path(text for name, text in facts.items() if name.startswith("moved_pod_")).items():
        with suppress(ManifestError):
            if path.isprintable() and posixpath.basename(path).partition(".")[0] not in taken:
                found.append(read_static_pod(path, text))
    found = [pod for pod in found if "force-new-cluster" not in dict(pod.flags)]  # from an earlier emergency
    present = {None, *(pod.component for pod in in_place)}
    moved = {pod.component: pod for pod in reversed(found) if pod.component not in present}
    directories = {posixpath.dirname(pod.path) for pod in moved.values()}
    others: dict[str, StaticPod] = {}
    for pod in sorted(found, key=lambda pod: pod.path):  # `kube-vip.yaml` comes before its `.bak`
        is_renamed = pod.path.startswith(host.paths.manifests) and not in_place
        was_moved = is_renamed or pod.path in facts.get("moved_along", "").split()
        if was_moved and not pod.component and posixpath.dirname(pod.path) in directories:
            others.setdefault(pod.name, pod)
    running = {pod.name for pod in in_place}
    return (*moved.values(), *(pod for name, pod in others.items() if name not in running))


def read_pods(host: Host, facts: Mapping[str, str]) -> tuple[tuple[StaticPod, ...], tuple[Finding, ...]]:
    """Return the static pods of a host and the findings about them.

    A manifest that an unfinished restore has moved out of kubelet's directory is included too, unless that directory
    has another manifest for the same component.
    """
    unread = facts.get("unread_pods", "").splitlines()[:_MAX_FILES]
    pods, findings = [], [_unread_finding(host, path) for path in unread]
    for path, text in manifest_texts(facts).items():
        try:
            pods.append(read_static_pod(path, text, etcd_config_texts(facts)))
        except ManifestError as error:
            findings.append(_ignored_finding(host, str(error)))
    pods, etcd_findings = choose_etcd(host, pods)
    if spare := _spare_etcds(pods, facts):
        pods.sort(key=lambda pod: pod in spare)
        etcd_findings = [finding for finding in etcd_findings if finding.name != Check.ETCD_AMBIGUOUS]
    findings += etcd_findings
    kubelet_path = facts.get("kubelet_pod_path")
    if kubelet_path is not None and (kubelet_path.strip() or any(pod.component for pod in pods)):
        findings.append(_wrong_directory_finding(host, kubelet_path.strip()))
    in_place = [pod for pod in pods if posixpath.dirname(pod.path) == host.paths.manifests.rstrip("/")]
    components = {pod.component for pod in in_place}
    moved_away = {
        pod.file: pod for pod in pods if pod not in in_place and pod.component and pod.component not in components
    }
    effective = (*in_place, *moved_away.values())
    return effective, (*findings, *_check_duplicates(host, effective), *_check_port_conflicts(host, effective))


def read_static_pod(path: str, text: str, files: Mapping[str, str] | None = None) -> StaticPod:
    """Summarize a manifest. ``files`` has the text of etcd's configuration files, by path. Raises ManifestError."""
    pod = parse_pod(text, path)
    summary = StaticPod(
        path=path,
        component=pod.component,
        name=pod.name,
        namespace=pod.namespace,
        images=tuple(container.image for container in pod.containers),
        files=pod.required,
        ports=frozenset(port for container in pod.containers for port in container.ports),
        containers_sha256=_containers_sha256(pod),
        text=text,
    )
    if not pod.containers:
        return summary
    main = next((container for container in pod.containers if container.component), pod.containers[0])
    if len(main.flags) > MAX_FLAGS:
        raise ManifestError(f"{path} has more than {MAX_FLAGS} flags")
    summary = replace(
        summary,
        container=main.name,
        image=main.image,
        flags=tuple((name, main.to_host_path(value)) for name, value in main.flags),
        files=tuple(dict.fromkeys((*pod.required, *_input_files(main)))),
    )
    if pod.component is ControlPlaneComponent.ETCD:
        with suppress(ManifestError):  # `read_member` reports it
            return _with_etcd_settings(summary, main, main.effective_settings(files or {}, path))
    return summary


def _containers_sha256(pod: Pod) -> str:
    parts = [(each.image, each.words, each.environment, each.volumes) for each in pod.containers]
    return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()


def _with_etcd_settings(pod: StaticPod, container: Container, settings: Mapping[str, str]) -> StaticPod:
    if not settings:
        return pod
    return replace(
        pod,
        client_ports=client_ports(settings),
        data=container.to_host_path(data_directory(settings, container.working_directory)),
        etcd_settings=settings_on_host(settings, container.to_host_path),
    )


def _input_files(container: Container) -> Iterator[str]:
    """Yield the host paths of the mounted files that the container's flags refer to.

    Yield nothing for etcd, whose files are checked separately.
    """
    if container.component is not ControlPlaneComponent.ETCD:
        yield from filter(None, map(container.mounted_host_path, input_files(container.flags)))


def _check_duplicates(host: Host, pods: Sequence[StaticPod]) -> Iterator[Finding]:
    """Block if a component has two manifests. Of two pods with one name, it is undefined which kubelet runs."""
    for component in ControlPlaneComponent:
        duplicates = sorted(
            (pod for pod in pods if pod.component is component), key=lambda pod: (not _has_standard_name(pod), pod.path)
        )
        for copy in duplicates[1:]:
            what = f"kubelet may run either of two manifests of {component}: {duplicates[0].path} and {copy.path}"
            remedy = f"keep the right one; for example: mv -n {shlex.quote(copy.path)} {_quoted_parent_directory(host)}"
            if copy.data != duplicates[0].data:
                remedy = "keep the one whose database etcd has open, because the other would open other data"
            yield block(Check.STATIC_POD_TWICE, host.name, what, remedy, can_override=copy.data == duplicates[0].data)


def _has_standard_name(pod: StaticPod) -> bool:
    """Return whether the manifest has the file name that kubeadm or Kublr gives it."""
    return pod.component is not None and pod.file in (f"{pod.component}.yaml", f"{pod.component}.manifest")


def _quoted_parent_directory(host: Host) -> str:
    return shlex.quote(posixpath.dirname(host.paths.manifests.rstrip("/")) + "/")


def _check_port_conflicts(host: Host, pods: Sequence[StaticPod]) -> Iterator[Finding]:
    """Block if another pod uses a control plane port, because a restore would wait forever for that port to close."""
    taken = {2379, 2380, 10257, 10259}.union(*(pod.ports for pod in pods if pod.component))
    for pod in pods:
        if pod.component is None and (shared := sorted(pod.ports & taken)):
            ports = ", ".join(map(str, shared))
            yield block(
                Check.STATIC_POD_PORT,
                host.name,
                f"{pod.path} runs {pod.namespace}/{pod.name} on port {ports}, which the control plane uses too",
                f"the run will not stop it; move it away during the restore: mv -n {shlex.quote(pod.path)} "
                f"{_quoted_parent_directory(host)}",
                can_override=True,
            )


def _wrong_directory_finding(host: Host, path: str) -> Finding:
    if not path:
        what = f"kubelet has no staticPodPath, so it does not run the files in {host.paths.manifests}"
        return block(
            Check.STATIC_POD_PATH, host.name, what, "set it in kubelet's configuration, or move the files away"
        )
    what = f"kubelet runs the static pods in {printable(path)}, not those in {host.paths.manifests}"
    return block(Check.STATIC_POD_PATH, host.name, what, f"set `paths.manifests: {printable(path)}` in the inventory")


def _unread_finding(host: Host, path: str) -> Finding:
    return block(
        Check.STATIC_POD_UNREAD,
        host.name,
        f"{path} was not read: it is larger than 100 kB, or the directory has more than 100 files",
        f"kubelet may run it; move it away: mv -n {shlex.quote(path)} {_quoted_parent_directory(host)}",
    )


def _ignored_finding(host: Host, error: str) -> Finding:
    return warn(
        Check.STATIC_POD_IGNORED,
        host.name,
        f"{error}: kubelet does not run it",
        f"correct the file if it belongs to the control plane, or move it out of {host.paths.manifests}",
    )


def choose_etcd(host: Host, pods: Sequence[StaticPod]) -> tuple[list[StaticPod], list[Finding]]:
    """Return the pods, and the findings about which of them is the cluster's etcd.

    A second etcd often stores Kubernetes Events. It is returned as a pod that is not a control-plane component, so a
    restore leaves it alone.
    """
    etcds = [pod for pod in pods if pod.component is ControlPlaneComponent.ETCD]
    others = _other_etcds(
        host, etcds, [*pod.flags for pod in pods if pod.component is ControlPlaneComponent.API_SERVER]
    )
    findings = [_second_etcd(host, pod) for pod in others]
    candidates = [pod for pod in etcds if pod not in others]
    if len({(pod.client_ports, pod.data) for pod in candidates}) > 1:
        files = " and ".join(f"{pod.path} (data in {pod.data or 'an unknown directory'})" for pod in candidates)
        remedy = "set `paths.data` for this host to the data directory of the right one, or move a stale file away"
        findings.append(
            block(Check.ETCD_AMBIGUOUS, host.name, f"cannot determine which is the cluster's etcd: {files}", remedy)
        )
    return [replace(pod, component=None) if pod in others else pod for pod in pods], findings


def _other_etcds(host: Host, etcds: Sequence[StaticPod], api_flags: Sequence[tuple[str, str]]) -> list[StaticPod]:
    """Return the etcd pods that are certainly not the API server's main etcd."""
    main, overrides = (
        url_ports(",".join(value for name, value in api_flags if name == flag))
        for flag in ("etcd-servers", "etcd-servers-overrides")
    )
    chosen = [pod for pod in etcds if pod.client_ports & main]
    unused = [pod for pod in etcds if pod.client_ports and pod not in chosen]
    others = unused if chosen else [pod for pod in unused if pod.client_ports & overrides]
    declared = [pod for pod in etcds if pod.data == host.paths.data and pod not in others]
    if declared:  # `paths.data` identifies the main etcd, so any etcd on other ports is a second one
        others += [pod for pod in etcds if pod not in others and not pod.client_ports & declared[0].client_ports]
    return [pod for pod in others if pod not in declared]


def _second_etcd(host: Host, pod: StaticPod) -> Finding:
    what = f"{pod.path} runs a second etcd: it is not in the snapshot, and a restore leaves its data alone"
    return warn(Check.SECOND_ETCD, host.name, what, "back it up separately, unless it holds only events")
