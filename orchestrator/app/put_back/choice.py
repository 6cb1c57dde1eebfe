"""Gather what `core.plans.put_back_files` needs in order to choose each master's files."""

import posixpath
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from orchestrator.adapters.certificates import read_certificate
from orchestrator.app.put_back.host_files import ComparedHost, compare_hosts
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import Archive
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.diagnosis.state import ClusterState, Data, ServiceKind, SourceKind
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.missing_files import NO_HASH
from orchestrator.core.plans.put_back_files import ArchivedFiles, Damage, FileChoice, FileChooser, choose_current_data
from orchestrator.core.plans.steps import query_script
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.static_pods import read_static_pod
from orchestrator.errors import RefusedError, suggest_command

_DATA_TIME = re.compile(r"^([0-9]{1,12}) (/.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ChosenFiles:
    """One master's files. ``faulty`` has the paths whose return would repair it."""

    compared: ComparedHost
    choices: Mapping[str, FileChoice]
    faulty: frozenset[str]

    @property
    def has_writes(self) -> bool:
        return any(choice.is_written for choice in self.choices.values())

    @property
    def repairs_fault(self) -> bool:
        return any(choice.is_written and path in self.faulty for path, choice in self.choices.items())


@dataclass(frozen=True, slots=True)
class DamagedCluster:
    """The hosts' current facts, and what the diagnosis makes of them."""

    cluster: Cluster
    facts_by_host: Mapping[str, HostFacts]
    state: ClusterState

    async def choose_files(self, archive: Archive, *, reverts_all: bool = False) -> dict[str, ChosenFiles]:
        chosen = {}
        faulty = {fault.host: fault.paths for fault in self.state.file_faults}
        for compared in await compare_hosts(self.cluster, archive, archive.files, faulty):
            host = compared.host
            archived = self._read_archived(archive, compared)
            current_data = await self._find_current_data(host.name, archived)
            chooser = FileChooser(
                archived,
                compared.found,
                self.facts_by_host[host.name],
                host.paths.manifests,
                replace(self._damage(host.name), current_data=current_data),
                {name: self._intact_files(name) for name in self.facts_by_host if name != host.name},
            )
            choices = chooser.choose(reverts_all=reverts_all)
            chosen[host.name] = ChosenFiles(compared, choices, frozenset(chooser.faulty_paths))
        return chosen

    def _read_archived(self, archive: Archive, compared: ComparedHost) -> ArchivedFiles:
        tree = FileTree(compared.files)
        pods = {}
        certificates = set()
        expired = set()
        shared = set(archive.about.shared_files)
        shared.update(path for facts in self.facts_by_host.values() for path in facts.api.shared_files)
        for file in compared.files:
            certificate = read_certificate(tree, file.path, self.state.now_s)
            if certificate and certificate.state != "unread":
                certificates.add(file.path)
            if certificate and certificate.state == "expired":
                expired.add(file.path)
            if has_encryption_keys(file):
                shared.add(file.path)
            if is_manifest(file.path, compared.host.paths.manifests):
                with suppress(ManifestError):
                    pods[file.path] = read_static_pod(file.path, tree.text(file.path), tree.texts())
        return ArchivedFiles(compared.files, pods, frozenset(expired), frozenset(shared), frozenset(certificates))

    def _damage(self, host: str) -> Damage:
        state = self.state
        fault = next((fault for fault in state.file_faults if fault.host == host), None)
        if fault is None:  # kube-vip and haproxy are static pods too
            faults = (service.fault for service in state.services if service.kind is ServiceKind.ENDPOINT)
            return Damage(needs_pods=any(faults))
        return Damage(frozenset(fault.paths), fault.lacks_manifest, needs_pods=True)

    async def _find_current_data(self, host: str, archived: ArchivedFiles) -> str:
        """Return the member directory that was in use, if the master's settings no longer lead to any data."""
        pod = next((pod for pod in archived.pods.values() if pod.component is ControlPlaneComponent.ETCD), None)
        if pod is None or not pod.data or self.facts_by_host[host].volume.members_on_disk:
            return ""
        usual = {facts.member.config.data for facts in self.facts_by_host.values() if facts.member.config}
        copies = [source for source in self.state.sources if source.kind is SourceKind.COPY and source.host == host]
        ours = [copy.address.partition(":")[2] for copy in copies if copy.is_stranded or copy.is_ours]
        moved = map(posixpath.dirname, ours)
        script = query_script("observe/data_times.sh", {"directories": tuple(sorted({pod.data, *usual, *moved}))})
        output = await self.cluster.query(host, script)
        if output.exit_code != 0:
            raise RefusedError(f"{host}: cannot look for etcd's data: {output.reason}", suggest_command("check"))
        written_s = {path: int(time) for time, path in _DATA_TIME.findall(output.text)}
        return choose_current_data(written_s, pod.data, usual)

    def _fails_beside_etcd(self, host: str) -> bool:
        """Return whether the host's API server fails, although etcd works."""
        servers = [service for service in self.state.own_services if service.kind is ServiceKind.API_SERVER]
        return any(server.fault for server in servers if server.host == host)

    def _intact_files(self, host: str) -> dict[str, str]:
        facts = self.facts_by_host[host]
        if any(member.host == host and member.data is Data.FOREIGN for member in self.state.members):
            return {}
        unusable = set(self._damage(host).paths)
        is_broken_elsewhere = any(facts.api.encryption in fault.paths for fault in self.state.file_faults)
        if self._fails_beside_etcd(host):  # its keys may be the reason
            unusable.add(facts.api.encryption)
        elif facts.member.trust.encryption is None and is_broken_elsewhere:
            unusable.add(facts.api.encryption)  # its API server has only not read the broken file yet
        hashes = {**facts.member.trust.files, **facts.needs.hashes}
        return {path: digest for path, digest in hashes.items() if digest != NO_HASH and path not in unusable}


def is_manifest(path: str, manifests: str) -> bool:
    directory, name = posixpath.split(path)
    return directory == manifests.rstrip("/") and not name.startswith(".")
