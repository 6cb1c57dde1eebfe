"""Read the configuration of etcd and of the API server from static pod manifests."""

import hashlib
import json
import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts, MemberFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.network import local_etcd_urls
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.distros.command import inline_script_words, started_executables
from orchestrator.distros.common import config_fault, missing_etcd_fault, with_port
from orchestrator.distros.pod import Container, ManifestError, Pod, parse_pod
from orchestrator.distros.settings import (
    USED_ETCD_SETTINGS,
    build_api_server_facts,
    build_etcd_config,
    certificate_path_mapper,
    data_directory,
    with_defaults,
)
from orchestrator.distros.static_pods import etcd_config_texts


@dataclass(frozen=True, slots=True)
class _DataLocation:
    """Where etcd's data is on the host.

    Attributes:
        root: The root of the data volume, where an agent looks for `restore.db` and `command`.
        data_dir: etcd's data directory, which holds `member`.
        is_guess: Whether ``data_dir`` is overridden by the only directory in the volume that holds a member.
    """

    root: str
    data_dir: str
    is_guess: bool = False
    wrong_mount: tuple[str, str] | None = None


def read_member(
    host: Host, host_facts: HostFacts, facts: Mapping[str, str], *, volume: str | None = "data"
) -> HostFacts:
    """Return ``host_facts`` with the member from etcd's manifest, or with a fault if the manifest cannot be read.

    ``facts`` is the raw output of the host's query, by fact name. ``volume`` is the name of the pod's volume that holds
    etcd's data; if None, the data is in the host directory that --data-dir maps to.
    """
    if any(fault.name == Check.ETCD_AMBIGUOUS for fault in host_facts.faults):
        return host_facts
    pods = (*host_facts.pods, *host_facts.moved_pods)
    etcd_pod = next((pod for pod in pods if pod.component is ControlPlaneComponent.ETCD), None)
    if etcd_pod is None:
        what = f"no file in {host.paths.manifests} runs etcd"
        return replace(host_facts, faults=(*host_facts.faults, missing_etcd_fault(host, host_facts, what)))
    text, paths, files = etcd_pod.text, host.paths, etcd_config_texts(facts)
    try:
        config = parse_manifest(
            text,
            path=etcd_pod.path,
            certificates=paths.certificates,
            data=paths.data,
            volume=volume,
            files=files,
            used_urls=local_etcd_urls(host_facts),
        )
    except ManifestError as error:
        remedy = "correct the file, or set `paths.data` for this host in the inventory"
        return replace(host_facts, faults=(*host_facts.faults, config_fault(host, str(error), remedy)))
    # The hash covers the manifests' file names too: a plan moves these files, so renaming one invalidates the plan.
    hashed = [
        text,
        sorted((pod.file, pod.component) for pod in host_facts.pods if pod.component),
        *sorted(files.items()),
    ]
    sha256 = hashlib.sha256(json.dumps(hashed).encode()).hexdigest()
    return replace(
        host_facts,
        faults=(*host_facts.faults, *_start_faults(host, host_facts, etcd_pod, config)),
        referenced_files=(*host_facts.referenced_files, *files),
        member=MemberFacts(config=config, manifest_sha256=sha256),
    )


def _start_faults(host: Host, facts: HostFacts, pod: StaticPod, config: EtcdConfig) -> Iterator[Finding]:
    remedy = "`check` prints the commands that correct this without starting an empty cluster"
    if pod in facts.moved_pods:
        yield config_fault(host, f"no file in {host.paths.manifests} runs etcd, but {pod.path} would", remedy)
    if config.wrong_mount:
        mount_path, data_dir = config.wrong_mount
        yield config_fault(host, f"{pod.path}: etcd's --data-dir={data_dir} is outside mountPath {mount_path}", remedy)


def parse_manifest(
    text: str,
    *,
    path: str,
    certificates: str | None = None,
    data: str | None = None,
    volume: str | None = "data",
    files: Mapping[str, str] | None = None,
    used_urls: Sequence[str] = (),
) -> EtcdConfig:
    """Parse the manifest of an etcd pod into its configuration, with paths on the host. Raises ManifestError.

    Args:
        text: The manifest.
        path: The manifest's path, for messages.
        certificates: The certificate directory from the inventory, which overrides the manifest.
        data: The data path from the inventory, which overrides the manifest.
        volume: The name of the pod's volume that holds etcd's data. If None, the data is in the host directory that
            --data-dir maps to.
        files: The text of etcd's configuration files, by path.
        used_urls: As in ``build_etcd_config``.
    """
    pod = parse_pod(text, path)
    container = pod.container(ControlPlaneComponent.ETCD, path)
    settings = _settings(container, files or {}, path)
    try:
        location = _configured_location(pod, container, settings, path, volume)
    except ManifestError:
        if data is None:
            raise
        location = _DataLocation(data, data, is_guess=bool(volume))
    if data:
        location = (
            _declared_location(data, location)
            if volume
            else replace(location, root=data, data_dir=data, is_guess=False)
        )
    config = build_etcd_config(
        settings,
        path,
        data=location.root,
        member_path=posixpath.join(location.data_dir, "member"),
        certificate=certificate_path_mapper(certificates, container.to_host_path),
        on_host=container.to_host_path,
        aliases=pod.aliases,
        image=container.image,
        owner=f"{container.context.get('runAsUser', 0)}:{container.context.get('runAsGroup', 0)}",
        used_urls=used_urls,
        published_ports=container.ports,
    )
    return replace(config, seeks_member=location.is_guess, wrong_mount=location.wrong_mount)


def _configured_location(
    pod: Pod, container: Container, settings: Mapping[str, str], path: str, volume: str | None
) -> _DataLocation:
    """Return where the manifest puts etcd's data. Raises ManifestError."""
    if volume and volume not in pod.volumes:  # Kublr's page on etcd, "Addendum: locating etcd data volume"
        raise ManifestError(f"{path}: no volume named `{volume}` with a `hostPath.path` in `spec.volumes`")
    root = posixpath.normpath(pod.volumes[volume]) if volume else ""
    if root and "data-dir" not in settings:  # a script may choose the directory when the pod starts
        return _DataLocation(root, root, is_guess=True)
    data_dir = data_directory(settings, container.working_directory)
    host_dir = container.mounted_host_path(data_dir)
    if not host_dir:
        source = pod.volumes.get(volume or "etcd-data")  # kubeadm's name
        mounts = [mount_path for mount_path, host_path in container.volumes.items() if host_path == source]
        is_literal = "data-dir" in settings and "$" not in data_dir
        if source and mounts and is_literal:
            source = posixpath.normpath(source)
            return _DataLocation(source, source, wrong_mount=(mounts[0], data_dir))
        raise ManifestError(f"{path}: etcd's --data-dir={data_dir} is not in a `hostPath` volume; set `paths.data`")
    host_dir = posixpath.normpath(host_dir)
    return _DataLocation(root or host_dir, host_dir, is_guess="data-dir" not in settings)


def _declared_location(declared: str, configured: _DataLocation) -> _DataLocation:
    """Apply `paths.data`, which may name the volume's root, etcd's directory in that volume, or another volume."""
    if declared == configured.root:
        return configured
    if configured.data_dir.startswith(f"{declared}/"):
        return _DataLocation(declared, configured.data_dir, configured.is_guess)
    if declared == configured.data_dir or declared.startswith(f"{configured.root}/"):
        return _DataLocation(configured.root, declared)
    is_nested = configured.data_dir.startswith(f"{configured.root}/")
    subdirectory = configured.data_dir.removeprefix(configured.root) if is_nested else ""
    return _DataLocation(declared, declared + subdirectory, is_guess=configured.is_guess or is_nested)


def _settings(container: Container, files: Mapping[str, str], path: str) -> dict[str, str]:
    """Return etcd's settings. Raises ManifestError if a needed setting is not known until the pod starts."""
    settings = container.effective_settings(files, path)
    for name in USED_ETCD_SETTINGS:
        if re.search(r"\$[\w({]", settings.get(name, "")):
            explanation = "set by `valueFrom` or by a script: write the literal value into the manifest"
            raise ManifestError(f"{path}: etcd's --{name} is {settings[name]}, {explanation}")
    # A script or an entry point that we cannot read may supply what the manifest omits.
    started = set(started_executables(container.words))
    command = inline_script_words(container.words) or container.words
    words = [word for word in command if not word.startswith("--")]
    words += [value for _, value in container.flags]  # only in these are known variables expanded
    is_literal = {"$", "`"}.isdisjoint("".join(words))
    is_complete = is_literal and "etcd" in started and started.isdisjoint((".", "source", "eval"))
    return with_defaults(settings) if is_complete or container.config_file else settings


def read_api(pods: Iterable[StaticPod]) -> ApiServerFacts:
    """Return the port and settings of the API server among the static pods."""
    server = next((pod for pod in pods if pod.component is ControlPlaneComponent.API_SERVER), None)
    if server is None:
        return ApiServerFacts(is_installed=False)
    return with_port(build_api_server_facts(server.flags), dict(server.flags).get("secure-port", ""))
