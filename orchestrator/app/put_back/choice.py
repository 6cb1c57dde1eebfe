"""Gather what `core.plans.put_back_files` needs in order to choose each master's files."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.adapters.certificates import read_certificate
from orchestrator.app.put_back.host_files import ComparedHost, compare_hosts
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import Archive
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.diagnosis.state import ClusterState, Data, ServiceKind, SourceKind
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.missing_files import NO_HASH
from orchestrator.core.plans.put_back_files import ArchivedFiles, Damage, FileChoice, FileChooser
from orchestrator.distros.encryption_file import has_encryption_keys
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.static_pods import read_static_pod


@dataclass(frozen=True, slots=True)
class ChosenFiles:
    """One master's files. ``faulty`` has the paths whose return would repair it."""

    compared: ComparedHost
    choices: Mapping[str, FileChoice]
    faulty: frozenset[str]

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
        for compared in await compare_hosts(self.cluster, archive, archive.files):
            host = compared.host
            chooser = FileChooser(
                self._read_archived(archive, compared),
                compared.found,
                self.facts_by_host[host.name],
                host.paths.manifests,
                self._damage(host.name),
                {name: self._intact_files(name) for name in self.facts_by_host if name != host.name},
            )
            choices = chooser.choose(reverts_all=reverts_all)
            chosen[host.name] = ChosenFiles(compared, choices, frozenset(chooser.faulty_paths))
        return chosen

    def _read_archived(self, archive: Archive, compared: ComparedHost) -> ArchivedFiles:
        tree = FileTree(compared.files)
        pods = {}
        expired = set()
        shared = set(archive.about.shared_files)
        shared.update(path for facts in self.facts_by_host.values() for path in facts.api.shared_files)
        for file in compared.files:
            certificate = read_certificate(tree, file.path, self.state.now_s)
            if certificate and certificate.state == "expired":
                expired.add(file.path)
            if has_encryption_keys(file):
                shared.add(file.path)
            if is_manifest(file.path, compared.host.paths.manifests):
                with suppress(ManifestError):
                    pods[file.path] = read_static_pod(file.path, tree.text(file.path), tree.texts())
        return ArchivedFiles(compared.files, pods, frozenset(expired), frozenset(shared))

    def _damage(self, host: str) -> Damage:
        state = self.state
        fault = next((fault for fault in state.file_faults if fault.host == host), None)
        if fault is None:  # kube-vip and haproxy are static pods too
            faults = (service.fault for service in state.services if service.kind is ServiceKind.ENDPOINT)
            return Damage(needs_pods=any(faults))
        return Damage(frozenset(fault.paths), fault.lacks_manifest, True, self._current_data(host))

    def _current_data(self, host: str) -> str:
        if self.facts_by_host[host].volume.members_on_disk:
            return ""
        copies = [source for source in self.state.sources if source.kind is SourceKind.COPY and source.host == host]
        in_use = [copy for copy in copies if copy.is_stranded or copy.is_ours]
        newest = max(in_use, key=lambda copy: copy.written_s, default=None)
        return newest.address.partition(":")[2] if newest else ""

    def _intact_files(self, host: str) -> dict[str, str]:
        facts = self.facts_by_host[host]
        if any(member.host == host and member.data is Data.FOREIGN for member in self.state.members):
            return {}
        unusable = set(self._damage(host).paths)
        if facts.member.trust.encryption is None and any(
            facts.api.encryption in each.paths for each in self.state.file_faults
        ):
            unusable.add(facts.api.encryption)  # its API server has only not read the broken file yet
        hashes = {**facts.member.trust.files, **facts.needs.hashes}
        return {path: digest for path, digest in hashes.items() if digest != NO_HASH and path not in unusable}


def is_manifest(path: str, manifests: str) -> bool:
    directory, name = posixpath.split(path)
    return directory == manifests.rstrip("/") and not name.startswith(".")
