"""Fetch the manifests from when a snapshot was taken, to plan `--with-settings` and again to copy them to the hosts."""

import posixpath
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import assert_never, override

from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_settings import SettingsReader, decrypt_settings
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.archives import Archive, open_archive
from orchestrator.core.backups.locations import parse_location
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.model.settings import ManifestChange, Origin
from orchestrator.core.settings.describe import describe_origin
from orchestrator.core.settings.old_manifests import Candidate
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.text import printable
from orchestrator.distros.old_manifests import derivable_manifests
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.static_pods import manifest_texts, read_static_pod
from orchestrator.errors import UnreachableError, UsageError, suggest_command
from orchestrator.ports import PushSource


async def read_manifests(cluster: Cluster, host: str, directories: str) -> dict[str, str]:
    """Return the files, by path, in the directories whose paths start with ``directories``. The newest come first."""
    output = await cluster.query(host, Script(file="observe/manifests.sh", values={"directories": directories}))
    if output.exit_code != 0:
        reason = printable(output.reason)
        raise UnreachableError(f"{host}: cannot read {directories}: {reason}", suggest_command("check"))
    return manifest_texts(parse_facts(output.text))


async def kubeadm_backups(cluster: Cluster, host: Host) -> list[Candidate]:
    """Return the manifests that upgrades have replaced (kubeadm, app/phases/upgrade/staticpods.go)."""
    directories = posixpath.join(posixpath.dirname(host.paths.manifests), "tmp", "kubeadm-backup-manifests")
    return _candidates(await read_manifests(cluster, host.name, directories), Origin.KUBEADM)


def archived_manifests(archive: Archive, host: Host) -> list[Candidate]:
    directory = host.paths.manifests.rstrip("/")
    files = [file for file in archive.files.get(host.name, ()) if posixpath.dirname(file.path) == directory]
    texts = {file.path: file.content.decode(errors="replace") for file in files}
    return _candidates(texts, Origin.ARCHIVE, archive.address)


def _candidates(texts: Mapping[str, str], origin: Origin, source: str = "") -> list[Candidate]:
    candidates = []
    for path, text in texts.items():
        with suppress(ManifestError):
            candidates.append(Candidate(read_static_pod(path, text), origin, source or path))
    return candidates


class PlannedManifests:
    """Finds the text of a plan's manifests again. ``snapshot`` is a local copy of the plan's snapshot."""

    def __init__(self, plan: Plan, session: Session, snapshot: Path | None, identity: Path | None) -> None:
        self._plan = plan
        self._session = session
        self._snapshot = snapshot
        self._identity = identity
        self._settings: SnapshotSettings | None = None
        self._texts: dict[str, str] = {}

    async def text(self, change: ManifestChange) -> str:
        """Return the manifest. Raises OrchestratorError if its source is gone or has changed."""
        if change.sha256 not in self._texts:
            candidates = await self._read_source(change)
            self._texts |= {candidate.sha256: candidate.pod.text for candidate in candidates}
        if change.sha256 not in self._texts:
            subject = printable(f"the old {change.file} of {change.host}, {describe_origin(change)}")
            raise UsageError(f"{subject}, is gone or has changed: discard this plan, and create a new one")
        return self._texts[change.sha256]

    async def _read_source(self, change: ManifestChange) -> Iterable[Candidate]:
        cluster = await self._session.cluster()
        host = cluster.inventory.host(change.host)
        match change.origin:
            case Origin.KUBEADM:
                return await kubeadm_backups(cluster, host)
            case Origin.ARCHIVE:
                return archived_manifests(await open_archive(change.source, self._identity, cluster), host)
            case Origin.MIRROR_POD:
                return await self._derive(cluster, host)
            case _:
                assert_never(change.origin)

    async def _derive(self, cluster: Cluster, host: Host) -> Iterable[Candidate]:
        if self._settings is None:
            self._settings = await self._read_settings(cluster)
        # This also finds the manifests that a run has moved aside or replaced.
        texts = await read_manifests(cluster, host.name, host.paths.manifests.rstrip("/"))
        bases = [candidate.pod for candidate in _candidates(texts, Origin.MIRROR_POD)]
        mirrors = self._settings.pods.get(self._plan.inventory.host(host.name).node, ())
        return [Candidate(pod, Origin.MIRROR_POD) for mirror in mirrors for pod in derivable_manifests(mirror, bases)]

    async def _read_settings(self, cluster: Cluster) -> SnapshotSettings:
        path = self._snapshot
        if path is None:
            request = SnapshotRequest(parse_location(self._plan.snapshot_address), self._identity)
            try:
                path = (await load_snapshot(request, self._session)).path
            except UsageError as error:
                raise UsageError(f"{error.message}; put it there, or pass a copy with `resume --snapshot`") from error
        reader = SettingsReader()
        open_snapshot(path, reader, allow_unhashed=True)
        await decrypt_settings(reader, cluster)
        return reader.result()


@dataclass
class OldSettingsRun(RunExtension):
    _manifests: PlannedManifests | None = None

    @override
    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        change = self.plan.pushed_manifest(push)
        if change is None:
            return None
        async with self.lock:
            self._manifests = self._manifests or PlannedManifests(self.plan, session, self.snapshot, self.identity)
            return BytesSource((await self._manifests.text(change)).encode())
