"""The members and API servers that static pods run, from their manifests. Pure."""

from __future__ import annotations

import hashlib
import json
import posixpath
import re
from collections.abc import Iterable, Mapping
from dataclasses import replace

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts, MemberFacts
from orchestrator.core.hosts.static_pods import Part, StaticPod
from orchestrator.core.inventory.inventory import Host
from orchestrator.distros.common import fault, with_port
from orchestrator.distros.pod import Container, ManifestError, Pod, parse_pod
from orchestrator.distros.settings import READ, api_server, certificates_in, data_directory, etcd_config
from orchestrator.distros.static_pods import configurations, manifests


def read_member(host: Host, view: HostFacts, facts: Mapping[str, str], *, volume: str | None = "data") -> HostFacts:
    """The view with the member that a static pod runs. What cannot be read is among the view's faults. ``volume`` is as
    for ``parse_manifest``."""
    if any(fault.name == "etcd-ambiguous" for fault in view.faults):
        return view
    found = next((pod for pod in view.pods if pod.part is Part.ETCD), None)
    if found is None:
        what = f"no file in {host.paths.manifests} runs etcd"
        return replace(view, faults=(*view.faults, fault(host, what)))
    text, paths, files = manifests(facts)[found.path], host.paths, configurations(facts)
    try:
        config = parse_manifest(
            text, path=found.path, certificates=paths.certificates, data=paths.data, volume=volume, files=files
        )
    except ManifestError as error:
        remedy = "correct the file, or set `paths.data` for this host in the inventory"
        return replace(view, faults=(*view.faults, fault(host, str(error), remedy)))
    # A plan names the files that it moves: it is valid only while these are the same.
    bound = [text, sorted((pod.file, pod.part) for pod in view.pods if pod.part), *sorted(files.items())]
    sha256 = hashlib.sha256(json.dumps(bound).encode()).hexdigest()
    return replace(view, named=(*view.named, *files), member=MemberFacts(config=config, manifest_sha256=sha256))


def parse_manifest(
    text: str,
    *,
    path: str,
    certificates: str | None = None,
    data: str | None = None,
    volume: str | None = "data",
    files: Mapping[str, str] | None = None,
) -> EtcdConfig:
    """Parse the etcd pod's manifest -> its configuration, with paths of the host.

    ``path`` is the manifest's, for messages. ``certificates`` and ``data`` are the inventory's own values; they
    override the paths of the manifest. ``volume`` is the name of the data volume; without a name the data volume is
    the folder that --data-dir maps to. ``files`` has configuration files by path. Raises ManifestError.
    """
    pod = parse_pod(text, path)
    container = pod.container(Part.ETCD, path)
    settings = _settings(container, files or {}, path)
    root, member_path = _data(pod, container, settings, path, volume) if data is None else (data, f"{data}/member")
    config = etcd_config(
        settings,
        path,
        data=posixpath.normpath(root),
        member_path=posixpath.normpath(member_path),
        certificate=certificates_in(certificates, container.on_host),
        on_host=container.on_host,
        aliases=pod.aliases,
        image=container.image,
        owner=f"{container.context.get('runAsUser', 0)}:{container.context.get('runAsGroup', 0)}",
    )
    return replace(config, seeks_member=data is None and "data-dir" not in settings)


def _data(
    pod: Pod, container: Container, settings: Mapping[str, str], path: str, volume: str | None
) -> tuple[str, str]:
    """Return the data volume and the member's folder, as paths of the host. Raises ManifestError."""
    if volume and volume not in pod.volumes:  # vendor's page, "Addendum: locating etcd data volume"
        raise ManifestError(f"{path}: no volume named `{volume}` with a `hostPath.path` in `spec.volumes`")
    if volume and "data-dir" not in settings:  # a script may choose the folder when the pod starts
        return pod.volumes[volume], f"{pod.volumes[volume]}/member"
    inside = data_directory(settings, container.working_directory)
    found = container.mounted(inside)
    if not found:
        raise ManifestError(f"{path}: etcd's --data-dir={inside} is in no volume with a `hostPath`; set `paths.data`")
    return pod.volumes[volume] if volume else found, f"{found}/member"


def _settings(container: Container, files: Mapping[str, str], path: str) -> dict[str, str]:
    """Return etcd's settings. Raises ManifestError if one that is needed is only known when the pod starts."""
    settings = container.effective_settings(files, path)
    for name in READ:
        if re.search(r"\$[\w({]", settings.get(name, "")):
            why = "set by `valueFrom` or by a script: write the value itself there"
            raise ManifestError(f"{path}: etcd's --{name} is {settings[name]}, {why}")
    return settings


def read_api(pods: Iterable[StaticPod]) -> ApiServerFacts:
    """The API server among the static pods: its port, and the settings that all masters must share."""
    server = next((pod for pod in pods if pod.part is Part.API_SERVER), None)
    if server is None:
        return ApiServerFacts(is_installed=False)
    return with_port(api_server(server.flags), dict(server.flags).get("secure-port", ""))
